"""Random commands on hashes, lists, sets and sorted sets for scripts/compare-redis."""

from redis_string_commands import DECIMALS, NUMBERS, SAME_SLOT, VALUES, Draws

KEYS_BY_TYPE = {kind: [b"{k}%s%d" % (letter, number) for number in range(1, count + 1)]
                for kind, letter, count in [("hash", b"h", 2), ("list", b"l", 2), ("set", b"s", 3), ("zset", b"z", 3)]}
KEYS = [key for keys in KEYS_BY_TYPE.values() for key in keys]
# Ranges by member are defined only if all scores are equal. No other command writes to these keys.
LEX_KEY, LEX_STRING_KEY = b"{k}lex", b"{k}text"
LONG = b"L" * 600
WORDS = [b"a", b"b", b"c", b"d", b"1", b"2", b"3", b"10", b"-5", b"", b"007", b"n\x00\xff\r\n", b"x" * 70, LONG + b"1", LONG + b"2"]
NUMERALS = [b"1", b"2", b"3", b"4", b"10", b"-5", b"100", b"2.5", b"1e2"]
SCORES = [b"0", b"1", b"2", b"3", b"-1", b"1.5", b"-2.25", b"10"] * 4 + [
    b"inf", b"-inf", b"+inf", b"-0", b"0.1", b"1e100", b"1e-7", b"1e17", b"123456789.125", b"9007199254740993", b"0x10"]
# 1e400 is left out because it makes a later SORT fail in Redis 7.4.
BAD_SCORES = [b"nan", b"abc", b"", b" 1", b"1 ", b"(1"]
BAD_INTEGERS = [b"abc", b"", b"1.5", b"+1", b"01", b"9223372036854775808"]
MATCHES = [b"*", b"a", b"[a-c]", b"1*", b"*1", b"?", b"nothing"]
GROWN_COUNT_MAX = 3_500
# Each gets a hash, a list, a set and a sorted set as keys, then two members.
SCRIPTS = [
    b"redis.call('HSET', KEYS[1], ARGV[1], ARGV[2]) return {redis.call('HGET', KEYS[1], ARGV[1]), redis.call('HLEN', KEYS[1])}",
    b"for i = 1, 6 do redis.call('RPUSH', KEYS[2], ARGV[1] .. i) end return redis.call('LRANGE', KEYS[2], -8, -1)",
    b"redis.call('SCARD', KEYS[3]) local v = redis.call('LPOP', KEYS[2]) return v and redis.call('SADD', KEYS[3], v)",
    b"redis.call('LLEN', KEYS[2]) local due = redis.call('ZRANGEBYSCORE', KEYS[4], '-inf', 2, 'LIMIT', 0, 5) "
    b"for _, m in ipairs(due) do redis.call('ZREM', KEYS[4], m) redis.call('LPUSH', KEYS[2], m) end return due",
    b"redis.call('DEL', KEYS[3]) redis.call('SADD', KEYS[3], ARGV[1], ARGV[2]) redis.call('EXPIRE', KEYS[3], 1000) "
    b"return {redis.call('TYPE', KEYS[3]), redis.call('SCARD', KEYS[3]), redis.call('PERSIST', KEYS[3])}",
    b"local m = redis.call('SMEMBERS', KEYS[3]) table.sort(m, function(a, b) return #a < #b end) return {#m, m[1] and #m[1]}",
    b"redis.call('ZADD', KEYS[4], #ARGV[1] / 4, ARGV[2]) return redis.call('ZRANK', KEYS[4], ARGV[2])",
    b"redis.call('LPUSH', KEYS[2], ARGV[1]) redis.call('RENAME', KEYS[2], KEYS[1]) return redis.call('LINDEX', KEYS[1], 0)",
]


class CollectionCommands(Draws):
    """`tables` maps each type to its commands. Only options that the Redis `version` knows are drawn."""

    def __init__(self, random, version, is_valkey=False):
        super().__init__(random)
        self.version = version
        self.is_valkey = is_valkey
        # Numeric members let SORT succeed.
        self.members = self.pick([WORDS, WORDS, NUMERALS])
        self.is_grown = False
        self.tables = {"hash": self.hashes(), "list": self.lists(), "set": self.sets(), "zset": self.sorted_sets()}
        for kind in ("list", "set", "zset"):
            self.tables[kind] |= {"SORT": lambda kind=kind: self.sort(kind), "SORT_RO": lambda kind=kind: self.sort(kind, 0.03)}
        if is_valkey:
            # Valkey parses scores more strictly, so only its own option is compared.
            self.tables["zset"] = {"ZADD": lambda: self.key("zset") + [b"1.5"] + self.member()} | {
                name: self.tables["zset"][name] for name in ("ZREM", "ZSCAN")}

    def key(self, kind):
        return self.word(KEYS_BY_TYPE[kind][:1] + KEYS_BY_TYPE[kind], KEYS + SAME_SLOT)

    def member(self):
        if self.is_grown and self.random.random() < 0.6:
            return [self.grown_member(self.random.randrange(GROWN_COUNT_MAX))]
        return [self.pick(self.members)]

    def grown_member(self, number):
        if self.members is NUMERALS or number % 97:
            return b"%d" % number
        return LONG * (9 if number % 5 == 0 else 1) + b"%d" % number

    def integer(self, usual, extremes=()):
        if self.is_grown and self.random.random() < 0.4:
            return [b"%d" % self.random.randint(-GROWN_COUNT_MAX if min(usual) < 0 else 0, GROWN_COUNT_MAX)]
        return self.word([b"%d" % number for number in usual], BAD_INTEGERS + list(extremes))

    def index(self):
        return self.integer([0, 0, 1, 2, 3, 5, 100, -1, -1, -2, -3, -100], NUMBERS[16:18])

    def count(self):
        return self.integer([0, 1, 1, 2, 2, 3, 10], [b"-1", NUMBERS[16]])

    def signed_count(self):
        return self.integer([0, 1, 2, 3, 20, -1, -2, -20])

    def counted(self, key, most=3):
        """Keys with their number before them. A wrong number never turns an option into a key of another slot."""
        keys = self.several(key, most)
        return self.word([b"%d" % len(keys)], [b"0", b"-1", b"1", b"100", b"abc"]) + keys

    def limit(self):
        return [b"LIMIT"] + self.integer([0, 0, 1, 2, 5, -1]) + self.integer([0, 1, 2, 3, 100, -1])

    def scan(self, kind, more=()):
        return self.key(kind) + self.word([b"0"], [b"abc", b"1.5"]) + self.options(
            [lambda: [b"MATCH", self.pick(MATCHES)], lambda: [b"COUNT"] + self.word([b"3", b"50", b"1000"], [b"0", b"-1", b"abc"]), *more])

    def sort(self, kind, store_chance=0.25):
        by = self.maybe(lambda: [b"BY", self.pick([b"nosort", b"{k}*", b"{k}h*->1", b"{k}h*->a", b"{k}none*"])], 0.4)
        alpha = self.maybe(lambda: [b"ALPHA"], 0.2 if self.members is NUMERALS else 0.7)
        gets = self.options([lambda: [b"GET", self.pick([b"#", b"{k}*", b"{k}h*->2", b"{k}h*->", b"{k}l*", b"{k}a"])]], 0.3)
        # With BY and ALPHA, Redis leaves the order of equal weights open. The stored lists would then differ.
        has_ties = by and alpha and b"*" in by[1]
        store = self.maybe(lambda: [b"STORE"] + self.key("list"), 0 if has_ties else store_chance)
        return self.key(kind) + by + self.maybe(self.limit, 0.3) + gets + self.maybe(lambda: self.word([b"ASC", b"DESC"])) + alpha + store

    def hashes(self):
        pick, word, several, maybe, member = self.pick, self.word, self.several, self.maybe, self.member

        def key(): return self.key("hash")
        def value(): return [pick(VALUES + NUMBERS[:8] * 2 + NUMBERS[16:18] + [b"w" * 3_000])]
        def one(): return key() + member()
        def pairs(): return key() + several(lambda: member() + value(), 4)
        def rule(): return maybe(lambda: word([b"NX", b"XX", b"GT", b"LT"]))
        def fields(): return word([b"FIELDS"]) + self.counted(member)
        def after(units): return pick([self.unique_time(units)] * 6 + [word([b"0"], [b"-1", b"abc", NUMBERS[16]])])
        def at(zeros): return word([b"4102444800" + zeros, b"4102444801" + zeros, b"4102444802" + zeros, b"1"], [b"-1", b"abc", NUMBERS[16]])

        table = {
            "HSET": pairs, "HMSET": pairs, "HSETNX": lambda: one() + value(), "HGET": one, "HEXISTS": one, "HSTRLEN": one,
            "HMGET": lambda: key() + several(member, 4), "HDEL": lambda: key() + several(member, 3),
            "HGETALL": key, "HKEYS": key, "HVALS": key, "HLEN": key,
            "HINCRBY": lambda: one() + word(NUMBERS[:8] + NUMBERS[16:18], NUMBERS),
            "HINCRBYFLOAT": lambda: key() + [b"decimal", pick(DECIMALS)],
            "HSCAN": lambda: self.scan("hash", [b"NOVALUES"] if self.version >= (7, 4) else []),
            "HRANDFIELD": lambda: key() + maybe(lambda: self.signed_count() + maybe(lambda: word([b"WITHVALUES"])), 0.8),
        }
        if self.version >= (7, 4):
            table |= {"HEXPIRE": lambda: key() + after(1) + rule() + fields(), "HPEXPIRE": lambda: key() + after(1_000) + rule() + fields(),
                      "HEXPIREAT": lambda: key() + at(b"") + rule() + fields(), "HPEXPIREAT": lambda: key() + at(b"000") + rule() + fields()}
            table |= {name: lambda: key() + fields() for name in ("HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME", "HPERSIST")}
        if self.version >= (8, 8):
            times = [lambda: [b"EX"] + after(1), lambda: [b"PX"] + after(1_000), lambda: [b"EXAT"] + at(b""), lambda: [b"PXAT"] + at(b"000")]

            def filled():
                words = several(lambda: member() + value(), 3)
                return word([b"FIELDS"]) + word([b"%d" % (len(words) // 2)], [b"0", b"1", b"100", b"abc"]) + words

            def around(part, choices): return key() + self.options(times + choices, 0.7) + part() + self.options(times + choices, 0.1)
            table |= {"HGETDEL": lambda: key() + fields(), "HGETEX": lambda: around(fields, [b"PERSIST"] * 2),
                      "HSETEX": lambda: around(filled, [b"KEEPTTL", b"FNX", b"FXX"])}
        return table

    def lists(self):
        word, maybe, member, index, count = self.word, self.maybe, self.member, self.index, self.count

        def key(): return self.key("list")
        def push(): return key() + self.several(member, 5)
        def pop(): return key() + maybe(count)
        def side(): return word([b"LEFT", b"RIGHT", b"left"])

        return {
            "RPUSH": push, "LPUSH": push, "LPUSHX": push, "RPUSHX": push, "LPOP": pop, "RPOP": pop, "LLEN": key,
            "LRANGE": lambda: key() + index() + index(), "LTRIM": lambda: key() + index() + index(),
            # Redis 7.4 cuts the index of LSET to 32 bits.
            "LINDEX": lambda: key() + index(), "LSET": lambda: key() + self.integer([0, 1, 2, 5, -1, -2, -100]) + member(),
            "LREM": lambda: key() + self.signed_count() + member(),
            "LPOS": lambda: key() + member() + self.options(
                [lambda: [b"RANK"] + self.signed_count(), lambda: [b"COUNT"] + count(), lambda: [b"MAXLEN"] + count()], 0.8),
            "LINSERT": lambda: key() + word([b"BEFORE", b"AFTER"]) + member() + member(),
            "LMOVE": lambda: key() + key() + side() + side(), "RPOPLPUSH": lambda: key() + key(),
            "LMPOP": lambda: self.counted(key) + side() + maybe(lambda: word([b"COUNT"]) + count()),
        }

    def sets(self):
        several, maybe, member = self.several, self.maybe, self.member

        def key(): return self.key("set")
        def members(): return key() + several(member, 5)
        def keys(): return several(key, 3)

        return {
            "SADD": members, "SREM": members, "SMISMEMBER": members, "SMEMBERS": key, "SCARD": key,
            "SISMEMBER": lambda: key() + member(), "SMOVE": lambda: key() + key() + member(), "SSCAN": lambda: self.scan("set"),
            "SPOP": lambda: key() + maybe(self.count), "SRANDMEMBER": lambda: key() + maybe(self.signed_count, 0.8),
            "SINTER": keys, "SUNION": keys, "SDIFF": keys,
            "SINTERSTORE": lambda: key() + keys(), "SUNIONSTORE": lambda: key() + keys(), "SDIFFSTORE": lambda: key() + keys(),
            "SINTERCARD": lambda: self.counted(key) + maybe(lambda: self.word([b"LIMIT"]) + self.count()),
        }

    def score(self):
        if self.is_grown and self.random.random() < 0.5:
            return [b"%g" % (self.random.randrange(-2_000, 2_000) / 4)]
        return self.word(SCORES, BAD_SCORES)

    def sorted_sets(self):
        pick, word, several, maybe = self.pick, self.word, self.several, self.maybe
        member, index, count, score = self.member, self.index, self.count, self.score

        def key(): return self.key("zset")
        def lex_key(): return word([LEX_KEY], [LEX_STRING_KEY, b"{k}none"])
        def source(): return pick([key(), key(), key(), self.key("set"), [LEX_KEY]])
        def score_bound(usual): return pick([[usual], [pick([b"", b"("]) + score()[0]], score()])
        def lex_bound(usual): return word([usual, b"[" + member()[0], b"(" + member()[0]], [b"a", b"", b"+", b"-", b"+a"])
        def scores(step=1): return (score_bound(b"-inf") + score_bound(b"+inf"))[::step]
        def lexes(step=1): return (lex_bound(b"-") + lex_bound(b"+"))[::step]
        def with_scores(chance=0.5): return maybe(lambda: word([b"WITHSCORES"]), chance)
        def limit(chance=0.4): return maybe(self.limit, chance)
        def rank(): return key() + member() + maybe(lambda: word([b"WITHSCORE"]), 0.4 if self.version >= (7, 2) else 0)

        def add():
            if self.random.random() < 0.2:
                return [LEX_KEY] + several(lambda: [b"0"] + member(), 6)
            flags = self.options([b"NX", b"XX", b"GT", b"LT", b"CH", b"CH", b"INCR"], 0.4)
            return key() + flags + several(lambda: score() + member(), 1 if b"INCR" in flags and self.random.random() < 0.9 else 4)

        def any_range():
            reverse = maybe(lambda: [b"REV"], 0.4)
            step = -1 if reverse else 1
            return pick([lambda: key() + index() + index() + limit(0.05), lambda: key() + scores(step) + [b"BYSCORE"] + limit(),
                         lambda: lex_key() + lexes(step) + [b"BYLEX"] + limit()])() + reverse

        def combined(option_chance=0.5):
            keys = self.counted(source)
            weights = [b"1", b"2", b"0", b"-1", b"0.5", b"inf"]
            return keys + self.options([lambda: [b"WEIGHTS"] + [word(weights, BAD_SCORES)[0] for _ in keys[1:]],
                                        lambda: [b"AGGREGATE"] + word([b"SUM", b"MIN", b"MAX"])], option_chance)

        return {
            "ZADD": add, "ZINCRBY": lambda: key() + score() + member(), "ZREM": lambda: pick([key(), lex_key()]) + several(member, 3),
            "ZSCORE": lambda: key() + member(), "ZMSCORE": lambda: key() + several(member, 4), "ZCARD": key,
            "ZCOUNT": lambda: key() + scores(), "ZLEXCOUNT": lambda: lex_key() + lexes(), "ZRANK": rank, "ZREVRANK": rank,
            "ZRANGE": lambda: any_range() + with_scores(), "ZRANGESTORE": lambda: key() + any_range() + with_scores(0.03),
            "ZREVRANGE": lambda: key() + index() + index() + with_scores(),
            "ZRANGEBYSCORE": lambda: key() + scores() + with_scores() + limit(),
            "ZREVRANGEBYSCORE": lambda: key() + scores(-1) + limit() + with_scores(),
            "ZRANGEBYLEX": lambda: lex_key() + lexes() + limit(), "ZREVRANGEBYLEX": lambda: lex_key() + lexes(-1) + limit(),
            "ZREMRANGEBYSCORE": lambda: key() + scores(), "ZREMRANGEBYRANK": lambda: key() + index() + index(),
            "ZREMRANGEBYLEX": lambda: lex_key() + lexes(),
            "ZPOPMIN": lambda: key() + maybe(count), "ZPOPMAX": lambda: key() + maybe(count),
            "ZMPOP": lambda: self.counted(key) + word([b"MIN", b"MAX"]) + maybe(lambda: word([b"COUNT"]) + count()),
            "ZRANDMEMBER": lambda: key() + maybe(lambda: self.signed_count() + with_scores(), 0.8), "ZSCAN": lambda: self.scan("zset", [b"NOSCORES"] * self.is_valkey),
            "ZINTER": lambda: combined() + with_scores(), "ZUNION": lambda: combined() + with_scores(),
            "ZDIFF": lambda: combined(0.03) + with_scores(), "ZDIFFSTORE": lambda: key() + combined(0.03),
            "ZINTERSTORE": lambda: key() + combined(), "ZUNIONSTORE": lambda: key() + combined(),
            "ZINTERCARD": lambda: self.counted(source) + maybe(lambda: word([b"LIMIT"]) + count()),
        }

    def script(self):
        keys = [self.key(kind)[0] for kind in KEYS_BY_TYPE]
        return [b"EVAL", self.pick(SCRIPTS), b"4", *keys] + self.member() + self.member()

    def growth(self, kind):
        """Commands that add a few thousand elements to one key. Some members and values are long."""
        self.is_grown = True
        key = self.pick(KEYS_BY_TYPE[kind][:2] + ([LEX_KEY] if kind == "zset" else []))
        numbers = self.random.sample(range(GROWN_COUNT_MAX), self.random.randint(1_100, 3_000))
        # Together the longest values exceed 1 MiB, so that a reply with all of them comes in parts.
        has_long_values = self.members is not NUMERALS and self.random.random() < 0.3

        def long_value(number): return b"%d." % number * 14_000 if has_long_values and number % 60 == 1 else None

        def element(number):
            member = self.grown_member(number)
            if kind == "hash":
                return [member, long_value(number) or b"%d" % (number * 7)]
            if kind == "zset":
                return [b"0" if key == LEX_KEY else b"%g" % (self.random.randrange(-2_000, 2_000) / 4), member]
            return [long_value(number) or self.pick([member] * 9 + [self.pick(self.members)])]

        name = {"hash": b"HSET", "list": self.pick([b"LPUSH", b"RPUSH"]), "set": b"SADD", "zset": b"ZADD"}[kind]
        step = self.pick([100, 700, 3_000])
        return [[name, key] + [word for number in numbers[start:start + step] for word in element(number)]
                for start in range(0, len(numbers), step)]

"""Random string, bit and generic commands for scripts/compare-redis."""

from redis_comparison import DATABASES

KEYS = [b"{k}a", b"{k}b", b"{k}c", b"{k}\x00\xff", b"{k}*?[x]", b"other", b"third"]
SAME_SLOT = KEYS[:5]
NUMBERS = [b"0", b"1", b"-1", b"2", b"7", b"-3", b"100", b"-100", b"+1", b"01", b"-0", b" 1", b"1 ", b"", b"1.5", b"abc",
           b"9223372036854775807", b"-9223372036854775808", b"9223372036854775808", b"18446744073709551616", b"1e3", b"1\x00"]
# Redis's binary arithmetic adds these exactly, so its sums equal this store's decimal ones.
DECIMALS = [b"0", b"1.5", b"-1.5", b"0.25", b"3.0e3", b".5", b"5.", b"+1", b"1 ", b"", b"abc", b"1,5", b"--1", b"1E2"]
VALUES = [b"", b"v", b"hello world", b"10", b"-1", b"3.0", b"\x00\xff\r\n", b"x" * 44, b"y" * 45, b"007", b"z" * 300]
PATTERNS = [b"*", b"{k}*", b"*a", b"{k}?", b"{k}[a-c]", b"{k}[^a]", b"{k}[c-a]", b"[", b"\\{k}a", b"{k}\\", b"", b"**", b"{k}[", b"{k}[]",
            b"{k}\\*\\?\\[x\\]", b"{k}[a-", b"*\xff"]
# Of two keys and two arguments.
SCRIPTS = [
    b"return redis.call('GET', KEYS[1])", b"return redis.call('SET', KEYS[1], ARGV[1])", b"return redis.call('INCRBY', KEYS[1], ARGV[1])",
    b"return redis.pcall('INCRBY', KEYS[1], ARGV[1])", b"return {redis.pcall('DECRBY', KEYS[1], ARGV[1]), 1}",
    b"if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) else return 0 end",
    b"local v = redis.call('GET', KEYS[1]) if v then redis.call('APPEND', KEYS[2], v) end return {#KEYS, redis.call('STRLEN', KEYS[2]), v}",
    b"return {redis.call('EXISTS', KEYS[1], KEYS[2]), redis.call('TYPE', KEYS[1]), redis.call('MGET', KEYS[1], KEYS[2])}",
    b"redis.call('SET', KEYS[1], ARGV[1], 'EX', 100) return redis.call('TTL', KEYS[1])",
    b"redis.call('MSET', KEYS[1], ARGV[1], KEYS[2], ARGV[2]) return redis.call('GETRANGE', KEYS[1], 0, 3)",
    b"redis.call('SET', KEYS[1], ARGV[1]) return redis.call('INCRBY', KEYS[2], ARGV[2])", b"redis.call('DEL', KEYS[1]) error('stop')",
    b"redis.call('SETRANGE', KEYS[1], 3, ARGV[1]) return redis.call('GETSET', KEYS[1], 'x')",
    b"return {tonumber(ARGV[1]), ARGV[1] .. ARGV[2], #ARGV[1], ARGV[1] == ARGV[2], ARGV[1] < ARGV[2]}",
    b"return {ARGV[1]:upper(), ARGV[1]:sub(2, -2), ARGV[1]:reverse(), ARGV[1]:byte()}", b"return ARGV[1] + ARGV[2]", b"return -ARGV[1]",
    b"return {ARGV[1]:find(ARGV[2], 1, true)}", b"return {ARGV[1]:gsub('%w', '<%0>')}", b"return {ARGV[1]:match('^(%-?%d+)(.*)$')}",
    b"return string.format('%q|%s|%5s|%-5s|', ARGV[1], ARGV[2], #ARGV[1], #ARGV[2])", b"return tostring(tonumber(ARGV[1]))",
    b"local t = {} for k, v in ipairs(ARGV) do t[k] = v .. k end return t", b"return {pcall(error, ARGV[1])}", b"error(ARGV[1])", b"return nope",
    b"return redis.error_reply(ARGV[1])", b"return redis.status_reply(ARGV[1])", b"return redis.call(ARGV[1])", b"return redis.sha1hex(ARGV[1])",
    b"return math.floor(#ARGV[1] / 3) % 5 * 2 ^ 2", b"local a = ARGV return a.x.y", b"return {KEYS[1], {ARGV[1], {ARGV[2]}}, false, 5.7}",
    b"return 1 +", b"if x then", b"return redis.call('SET', KEYS[1], #ARGV[1] / 4)",
]
# The digests of the values "v" and "", and two that match nothing. With GET, Redis answers a malformed digest twice.
DIGESTS = [b"f7042be43fb80714", b"F7042BE43FB80714", b"2d06800538d394c2", b"0" * 16, b"z" * 16]
BIT_RANGES = [b"0", b"1", b"2", b"7", b"8", b"9", b"30", b"1000", b"-1", b"-2", b"-9", b"-1000"]
BIT_TYPES = [b"u1", b"u4", b"u8", b"u63", b"i1", b"i5", b"i8", b"i16", b"i64"]


class Draws:
    """Draws parts of commands. Each method returns a list of words, which are valid more often than not."""

    def __init__(self, random):
        self.random = random
        self.pick = random.choice

    def word(self, valid, invalid=(b"FOO",)):
        return [self.pick(invalid if self.random.random() < 0.04 else valid)]

    def several(self, part, most):
        return [word for _ in range(self.random.randint(1, most)) for word in part()]

    def maybe(self, part, chance=0.5):
        return part() if self.random.random() < chance else []

    def options(self, choices, chance=0.5):
        words = []
        while self.random.random() < chance:
            choice = self.pick(choices)
            words += choice() if callable(choice) else [choice]
            chance *= 0.7
        return words

    def unique_time(self, units_per_second):
        """A time to live that is far from all others, so that GT and LT do not depend on when a command arrives."""
        return [b"%d" % ((self.random.randrange(1_000_000) * 1_000 + 500) * units_per_second)]


class StringCommands(Draws):
    """The tables map a command's name to a function that draws its arguments. `more_keys` must have the tag {k}."""

    def __init__(self, random, version, more_keys, is_valkey=False):
        super().__init__(random)
        pick, word, several, maybe, options = self.pick, self.word, self.several, self.maybe, self.options
        keys, same_slot = KEYS + list(more_keys), SAME_SLOT + list(more_keys)
        # Older versions look at the key before they check the range of BITCOUNT and BITPOS.
        checks_ranges_first = version >= (7, 4)

        def key(): return [pick(keys)]
        def near(): return [pick(same_slot)]
        def value(): return [pick(VALUES + NUMBERS)]
        # In Redis's Lua, a zero byte ends a string that is formatted or converted to a number.
        def text(): return [pick([one for one in VALUES + NUMBERS if b"\x00" not in one])]
        def number(): return [pick(NUMBERS)]
        def offset(): return [pick(NUMBERS[:8] * 2 + NUMBERS)]
        def pair(): return key() + value()
        def seconds(): return [pick([b"1000", b"10000", b"100000", b"0", b"-1"] + NUMBERS[8:])]
        def milliseconds(): return [pick([b"1000000", b"10000000", b"0", b"-1"] + NUMBERS[8:])]
        def moment(): return [pick([b"4102444800", b"4102444801", b"1", b"0", b"-5", b"abc"])]
        def moment_milliseconds(): return [pick([b"4102444800000", b"4102444800001", b"1", b"0", b"-5", b"abc"])]
        def database(): return word(DATABASES, [b"16", b"-1", b"abc"])
        def bit(): return word([b"0", b"1"], [b"2", b"-1", b"abc"])
        def bit_offset(): return word([b"0", b"1", b"7", b"8", b"13", b"100", b"5000"], [b"-1", b"4294967296", b"abc"])
        def bit_index(): return word(BIT_RANGES, NUMBERS[8:] if checks_ranges_first else BIT_RANGES)
        def unit(): return maybe(lambda: word([b"BIT", b"BYTE", b"bit"], [b"FOO" if checks_ranges_first else b"BIT"]))
        def field(): return word(BIT_TYPES, [b"u64", b"i65", b"i0", b"x8"]) + pick([bit_offset(), [b"#0"], [b"#3"]])
        def amount(): return word(NUMBERS[:8] + NUMBERS[16:18], NUMBERS)
        # Redis overflows on the least 64-bit number, and then saturates a signed field at the wrong end.
        def bits(): return word(NUMBERS[:8] + [NUMBERS[16], b"-4611686018427387904"], NUMBERS[:16])

        def expire(time, units_per_second):
            if self.random.random() < 0.3:
                return key() + self.unique_time(units_per_second) + options(rules, 0.9)
            return key() + time() + options([b"NX", b"FOO"], 0.3)

        times = [lambda: [b"EX"] + seconds(), lambda: [b"PX"] + milliseconds(), lambda: [b"EXAT"] + moment(),
                 lambda: [b"PXAT"] + moment_milliseconds()]
        rules = [b"NX", b"XX", b"GT", b"LT", b"FOO"]
        fields = [lambda: [b"GET"] + field(), lambda: [b"SET"] + field() + bits(), lambda: [b"INCRBY"] + field() + amount(),
                  lambda: [b"OVERFLOW"] + word([b"WRAP", b"SAT", b"FAIL"])]
        self.strings = {
            "APPEND": pair, "DECR": key, "INCR": key, "DECRBY": lambda: key() + number(), "INCRBY": lambda: key() + number(),
            "GET": key, "GETDEL": key, "GETSET": pair, "STRLEN": key, "SETNX": pair,
            "GETEX": lambda: key() + options(times + [b"PERSIST", b"KEEPTTL", b"EX"]),
            "GETRANGE": lambda: key() + offset() + offset(), "SUBSTR": lambda: key() + offset() + offset(),
            "INCRBYFLOAT": lambda: [b"decimal", pick(DECIMALS)],
            "MGET": lambda: several(key, 4), "MSET": lambda: several(pair, 3),
            "SET": lambda: pair() + options(times + [b"NX", b"XX", b"GET", b"KEEPTTL", b"FOO", b"EX"]),
            "SETEX": lambda: key() + seconds() + value(), "PSETEX": lambda: key() + milliseconds() + value(),
            "SETRANGE": lambda: key() + [pick([b"0", b"1", b"5", b"1000", b"-1", b"abc", b""])] + value(),
            "ECHO": value, "PING": lambda: options([b"x"]), "OBJECT": lambda: [b"FOO"] + key(), "UNWATCH": lambda: [],
        }

        def common(): return [pick(VALUES[:3])]
        def comparison(digests): return pick([word([b"IFEQ", b"IFNE"]) + common(), [pick([b"IFDEQ", b"ifdne"]), pick(digests)]])
        def counted(words): return word([b"%d" % (len(words) // 2)], [b"0", b"-1", b"100", b"abc"]) + words
        plain = self.strings["SET"]
        if version >= (8, 8):
            self.strings |= {
                "DIGEST": key, "DELEX": lambda: key() + maybe(lambda: comparison(DIGESTS + [b"f7"]), 0.9),
                "SET": lambda: pick([plain(), key() + common() + options(
                    times + [b"NX", b"XX", b"GET", b"KEEPTTL"] + [lambda: comparison(DIGESTS)] * 9, 1)]),
                "MSETEX": lambda: counted(several(lambda: key() + common(), 3)) + options(times + [b"NX", b"XX", b"KEEPTTL", b"GET"], 0.8),
            }
        if is_valkey:
            self.strings |= {
                "DELIFEQ": lambda: key() + common(),
                "SET": lambda: key() + common() + maybe(lambda: [b"IFEQ"] + common()) + options(times + [b"GET", b"KEEPTTL"]),
            }
        self.generic = {
            "TYPE": key, "PERSIST": key, "TTL": key, "PTTL": key, "EXPIRETIME": key, "PEXPIRETIME": key,
            "DEL": lambda: several(key, 3), "UNLINK": lambda: several(key, 3),
            "EXISTS": lambda: several(key, 3), "TOUCH": lambda: several(key, 3),
            "EXPIRE": lambda: expire(seconds, 1), "PEXPIRE": lambda: expire(milliseconds, 1_000),
            "EXPIREAT": lambda: key() + moment() + options(rules), "PEXPIREAT": lambda: key() + moment_milliseconds() + options(rules),
            "RENAME": lambda: near() + near(), "RENAMENX": lambda: near() + near(),
            "COPY": lambda: near() + near() + options([b"REPLACE", b"REPLACE", b"FOO", lambda: [b"DB", b"0"]]),
        }
        self.databases = {
            "SELECT": database, "MOVE": lambda: key() + database(),
            "COPY": lambda: near() + near() + [b"DB"] + database() + maybe(lambda: [b"REPLACE"]),
        }
        self.bits = {
            "SETBIT": lambda: near() + bit_offset() + bit(), "GETBIT": lambda: near() + bit_offset(),
            "BITCOUNT": lambda: near() + maybe(lambda: bit_index() + bit_index() + unit(), 0.7),
            "BITPOS": lambda: near() + bit() + maybe(lambda: bit_index() + maybe(lambda: bit_index() + unit(), 0.7), 0.7),
            "BITOP": lambda: word([b"AND", b"OR", b"XOR", b"NOT"]) + near() + several(near, 3),
            "BITFIELD": lambda: near() + several(lambda: pick(fields)(), 4),
            "BITFIELD_RO": lambda: near() + several(lambda: pick(fields[:1] * 12 + fields)(), 3),
            "LCS": lambda: near() + near() + options(
                [b"LEN", b"IDX", b"IDX", b"WITHMATCHLEN", lambda: [b"MINMATCHLEN"] + offset(), b"FOO"], 0.8),
        }
        # These are never drawn for a transaction or a script.
        self.alone = {
            "KEYS": lambda: [pick(PATTERNS)], "DBSIZE": lambda: [], "MSETNX": lambda: several(lambda: near() + value(), 3),
            "SCAN": lambda: [b"0", b"COUNT", b"1000"] + options(
                [lambda: [b"MATCH", pick(PATTERNS)], lambda: [b"TYPE", pick([b"string", b"hash", b"list", b"set", b"zset", b"stream"])], b"FOO"]),
            "EVAL": lambda: [pick(SCRIPTS), b"2"] + near() + near() + text() + text(),
            "FLUSHALL": lambda: [], "FLUSHDB": lambda: [],
            "OBJECT": lambda: [b"ENCODING"] + key(), "MEMORY": lambda: [b"USAGE"] + key(),
        }

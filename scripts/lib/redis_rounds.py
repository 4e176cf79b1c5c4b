"""The rounds of scripts/compare-redis. A round starts without keys, and is a list of bursts of pipelined commands."""

import redis_collection_commands
import redis_geo_commands
import redis_hyperloglog_commands
import redis_stream_commands
from redis_collection_commands import KEYS, LEX_STRING_KEY, CollectionCommands
from redis_comparison import ENDS_BURST, EXCHANGE, FORWARDING_SCRIPTS, LET_EXPIRE
from redis_string_commands import SAME_SLOT, StringCommands

KEYS_BY_TYPE = redis_collection_commands.KEYS_BY_TYPE | {
    "hyperloglog": redis_hyperloglog_commands.KEYS, "geo": redis_geo_commands.KEYS, "stream": redis_stream_commands.KEYS}
# The subjects that can be left out: the types, databases other than 0, and keys of several slots in one request.
SUBJECTS = [*KEYS_BY_TYPE, "databases", "slots"]
# These change a key in Redis exactly if they change it here. "Absent before and after" is a known difference of WATCH.
WATCHED = {"hash": ["HSET", "HDEL", "HGET"], "list": ["LPUSH", "RPOP", "LLEN"], "set": ["SADD", "SREM"], "zset": ["ZADD", "ZREM"],
           "hyperloglog": ["PFADD", "PFMERGE"], "geo": ["GEOADD", "GEOPOS"], "stream": ["XADD", "XDEL", "XLEN"]}
# With a wrong number of arguments, these reply differently in Redis 7.0 and 7.4.
CHANGED_SINCE_7_0 = {"BITCOUNT", "BITPOS", "ZRANK", "ZREVRANK"}


class Round:
    """Draws one round, which concentrates on strings or on one or two types so that its commands meet each other's data."""

    def __init__(self, random, version, without=(), is_valkey=False):
        self.random = random
        self.version = version
        kinds = [kind for kind in KEYS_BY_TYPE if kind not in without and (kind == "zset" or not is_valkey)]
        self.kinds = [] if random.random() < 0.2 else random.sample(kinds, min(len(kinds), random.choice([1, 1, 2])))
        self.spans_slots = random.random() < 0.5 and "slots" not in without
        self.uses_databases = random.random() < 0.3 and "databases" not in without
        self.strings = StringCommands(random, version, [key for kind in self.kinds for key in KEYS_BY_TYPE[kind]], is_valkey)
        self.collections = CollectionCommands(random, version, is_valkey)
        self.hyperloglogs = redis_hyperloglog_commands.HyperLogLogCommands(random)
        self.tables = self.collections.tables | {
            "hyperloglog": self.hyperloglogs.table, "geo": redis_geo_commands.GeoCommands(random).table,
            "stream": redis_stream_commands.StreamCommands(random, version).table}

    def bursts(self):
        bursts = self.tagged_bursts()
        if not self.spans_slots:
            return bursts
        # Without their common tag, the keys fall into different slots.
        return [[[word.replace(b"{k}", b"k:") for word in words] for words in burst] for burst in bursts]

    def tagged_bursts(self):
        if not self.kinds:
            return [self.burst() for _ in range(20)]
        bursts = [[[b"SET", LEX_STRING_KEY, b"v"]] + [self.addition() for _ in range(4)]]
        if self.random.random() < 0.08:
            bursts += [[command] for kind in self.kinds * 2 if kind in self.collections.tables
                       for command in self.collections.growth(kind)]
        return bursts + [self.burst() for _ in range(40)]

    def addition(self):
        """The first command of each type's table adds elements."""
        table = self.tables[self.random.choice(self.kinds)]
        return self.command(table, next(iter(table)))

    def command(self, table, name=None):
        name = name or self.random.choice(list(table))
        words = table[name]()
        if self.version < (7, 4) and name in CHANGED_SINCE_7_0:
            return [name.encode()] + words
        if words and self.random.random() < 0.03:
            words = words[:-1]
        elif self.random.random() < 0.02:
            words = words + [b"{k}more"]
        return [name.lower().encode() if self.random.random() < 0.2 else name.encode()] + words

    def typed(self):
        """A command that the round concentrates on. All its keys have the tag {k}."""
        if not self.kinds:
            return self.command(self.strings.bits)
        if self.random.random() < 0.25:
            return self.addition()
        return self.command(self.tables[self.random.choice(self.kinds)])

    def any_command(self):
        if self.uses_databases and self.random.random() < 0.12:
            return self.command(self.strings.databases)
        weights = [84, 9, 5, 2] if self.kinds else [25, 30, 45, 0]
        table = self.random.choices([None, self.strings.generic, self.strings.strings, self.strings.bits], weights)[0]
        return self.command(table) if table else self.typed()

    def transaction(self):
        queued = []
        for _ in range(self.random.randint(0, 5)):
            queued.append(self.any_command())
            if queued[-1][0].upper() in ENDS_BURST:
                break
        return [[b"MULTI"], *queued, [b"EXEC" if self.random.random() < 0.9 else b"DISCARD"]]

    def watched(self):
        kind = self.random.choice(self.kinds)
        key = self.collections.several(lambda: self.collections.word(KEYS_BY_TYPE[kind], SAME_SLOT), 2)
        change = self.command(self.tables[kind], self.random.choice(WATCHED[kind]))
        return [[b"WATCH"] + key, change, [b"MULTI"], [b"EXISTS", *key, SAME_SLOT[0]], [b"EXEC"]]

    def special(self):
        """A burst that is more than a series of independent commands."""
        draw, keys = self.random.random(), KEYS_BY_TYPE[self.kinds[0]]
        if draw < 0.3:
            return self.watched()
        if draw < 0.6:
            return [[EXCHANGE, self.random.choice(keys * 3 + SAME_SLOT), self.random.choice(keys * 3 + KEYS)]]
        if draw < 0.7 and "hash" in self.kinds and self.version >= (7, 4):
            return [[LET_EXPIRE] + self.collections.key("hash") + self.collections.several(self.collections.member, 4)]
        if draw < 0.9 and "hyperloglog" in self.kinds:
            return self.hyperloglogs.count_of_one()
        return [self.collections.script()]

    def burst(self):
        if self.kinds and self.random.random() < 0.1:
            return self.special()
        commands = []
        for _ in range(self.random.choice([1, 1, 2, 5, 12])):
            draw = self.random.random()
            if draw < 0.06:
                drawn = self.transaction()
                last = drawn[-2]
            elif draw < 0.12:
                last = self.typed()
                drawn = [[b"EVAL", self.random.choice(FORWARDING_SCRIPTS), b"1", SAME_SLOT[0], *last]]
            else:
                last = self.command(self.strings.alone) if draw < (0.15 if self.kinds else 0.24) else self.any_command()
                drawn = [last]
            commands += drawn
            if last[0].upper() in ENDS_BURST:
                break
        return commands

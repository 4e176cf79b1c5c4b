"""The rounds of `scripts/compare-redis --long-strings`: string and bit commands where a string changes its form."""

from collections.abc import Callable
from random import Random

from redis_comparison import EXCHANGE, FORWARDING_SCRIPTS

Command = list[bytes]
Table = list[Callable[[], Command]]

PAGE = 8 << 10
MAP = 1_024 * PAGE
LENGTH_MAX = 512 << 20
# An edited string moves into pages; a whole one does; it travels in parts; it is too long for a row; it is sparse.
SIZES = [16 << 10, 1 << 20, 4 << 20, 16 << 20, LENGTH_MAX]
BURSTS = 16
# A transaction or a script must stay within limits.atomic_bytes, so a string must not grow without bound.
LONG_APPENDS_MAX = 2
FIELD_TYPES = [b"u1", b"u8", b"i5", b"i16", b"u63", b"i64"]
SCRIPT = b"""redis.call('SET', KEYS[2], (redis.call('GET', KEYS[1]) or '') .. ARGV[1])
return {redis.call('SETBIT', KEYS[2], 9, 1), redis.call('STRLEN', KEYS[2]), redis.call('GETRANGE', KEYS[2], -9, -1)}"""


def words(*parts: bytes | str | int) -> Command:
    return [part if isinstance(part, bytes) else str(part).encode() for part in parts]


class LongStringRound:
    """Draws one round on strings of about `size` bytes."""

    def __init__(self, random: Random, size: int, may_span_slots: bool) -> None:
        self.random, self.size, self.is_sparse = random, size, size == LENGTH_MAX
        prefix = b"k:" if may_span_slots and random.random() < 0.4 else b"{k}"
        # Redis needs 512 MiB for each sparse string.
        self.keys = [prefix + name for name in ([b"a", b"b"] if self.is_sparse else [b"a", b"b", b"c"])]
        # Commands cluster around a few offsets, so that they meet each other's bytes.
        self.places = [0, PAGE, size, random.randrange(size), random.randrange(size // PAGE) * PAGE]
        self.places += [MAP, random.randrange(size // MAP) * MAP] if size > MAP else []
        self.long_appends = 0

    def bursts(self) -> list[list[Command]]:
        if not self.is_sparse:
            return [[words("SET", key, self.long_value())] for key in self.keys[:2]] + self.drawn_bursts()
        # The comparison ends with a GET of every key, so read the written places instead, and delete the keys.
        ends = [words("GETRANGE", key, max(0, place - 4 * PAGE), place + 4 * PAGE)
                for key in self.keys for place in self.places]
        ends += [words(name, key) for name in ("STRLEN", "BITCOUNT", "DEL") for key in self.keys]
        return [[words("SETBIT", self.keys[0], 2**32 - 1, 1)], *self.drawn_bursts(), ends]

    def drawn_bursts(self) -> list[list[Command]]:
        return [self.burst() for _ in range(BURSTS)]

    def burst(self) -> list[Command]:
        draw, random = self.random.random(), self.random
        if draw < 0.1 and not self.is_sparse:
            return [random.choice([words(EXCHANGE, self.key(), self.key()),
                                   words("EVAL", SCRIPT, 2, self.key(), self.key(), self.short_value())])]
        commands = [random.choice(self.partial_commands())() for _ in range(random.randint(1, 5))]
        if random.random() < (0.25 if self.is_sparse else 0.6):
            commands.insert(random.randint(0, len(commands)), random.choice(self.whole_commands())())
        if draw < 0.35:
            return [[b"MULTI"], *commands, [b"EXEC" if random.random() < 0.9 else b"DISCARD"]]
        if draw < 0.55:
            return [words("EVAL", random.choice(FORWARDING_SCRIPTS), 1, self.keys[0], *one) for one in commands]
        return commands

    def partial_commands(self) -> Table:
        """The commands that touch a few pages."""
        key, pick = self.key, self.random.choice
        table: Table = [
            lambda: words("SETBIT", key(), self.bit_offset(), pick([0, 1, 1])),
            lambda: words("GETBIT", key(), self.bit_offset()),
            lambda: words("BITFIELD", key(), *self.field(), *self.field(), *self.field()),
            lambda: words("BITFIELD_RO", key(), "GET", pick(FIELD_TYPES), self.bit_offset()),
            lambda: words("BITCOUNT", key(), *self.range_with_unit()),
            lambda: words("BITPOS", key(), pick([0, 1]), *self.range_with_unit()),
            lambda: words("GETRANGE", key(), *self.short_range(1)),
            self.set_range,
            lambda: pick([words(pick(["STRLEN", "TYPE", "PERSIST", "PEXPIRETIME"]), key()),
                          words("PEXPIREAT", key(), 4_102_444_800_000), words("LPUSH", self.keys[0] + b"list", "x"),
                          words("BITCOUNT", self.keys[0] + b"list"), words("DEL", self.keys[0] + b"list")]),
        ]
        # At 512 MiB, both servers refuse an APPEND, but in different words.
        return table if self.is_sparse else [*table, lambda: words("APPEND", key(), self.short_value())]

    def whole_commands(self) -> Table:
        """The commands that can touch all of a string."""
        key, pick, value = self.key, self.random.choice, self.long_value
        table: Table = [
            lambda: words("BITCOUNT", key()),
            lambda: words("BITPOS", key(), pick([0, 1]), *pick([[], [self.offset()]])),
            lambda: words("BITOP", pick(["AND", "OR", "XOR"]), key(), key(), key()),
            lambda: words("COPY", *self.random.sample(self.keys, 2), *pick([[], ["REPLACE"]])),
            lambda: words(pick(["RENAME", "RENAMENX"]), key(), key()),
        ]
        return table if self.is_sparse else [
            *table,
            lambda: words("BITOP", "NOT", key(), key()),
            lambda: words(pick(["GET", "GET", "GETDEL", "GETEX", "INCR", "DEL"]), key()),
            lambda: words("MGET", key(), key()),
            lambda: words("GETRANGE", key(), pick([0, 1, PAGE + 1]), pick([-1, -2, self.size])),
            lambda: words("SET", key(), value(), *pick([[], ["NX"], ["XX"], ["GET"], ["KEEPTTL"]])),
            lambda: words(pick(["GETSET", "SETNX"]), key(), pick([value, self.short_value])()),
            lambda: words("MSET", key(), value(), key(), self.short_value()),
            lambda: words("SETRANGE", key(), pick([0, 1, PAGE + 1]), value()),
            self.long_append,
        ]

    def key(self) -> bytes:
        return self.random.choice(self.keys)

    def near(self, place: int) -> int:
        distance = self.random.choice([0, 0, 1, 1, 2, 7, PAGE, self.random.randrange(PAGE)])
        return max(0, place + self.random.choice([-distance, distance]))

    def offset(self) -> int:
        return min(self.near(self.random.choice(self.places)), LENGTH_MAX - 1)

    def bit_offset(self) -> int:
        return 8 * self.offset() + self.random.choice([0, 3, 7])

    def short_range(self, units_per_byte: int) -> list[int]:
        count = self.random.choice([0, 1, 9, 100, 3 * PAGE * units_per_byte])
        if self.random.random() < 0.25:
            return [-count - 2, self.random.choice([-1, -2])]
        start = self.offset() * units_per_byte + self.random.randrange(units_per_byte)
        return [start, start + count]

    def range_with_unit(self) -> Command:
        unit, units_per_byte = self.random.choice([("BYTE", 1), ("BIT", 8)])
        return words(*self.short_range(units_per_byte), unit)

    def field(self) -> Command:
        pick = self.random.choice
        place = words(pick(FIELD_TYPES), self.bit_offset())
        change = words("OVERFLOW", pick(["WRAP", "SAT", "FAIL"]), pick(["SET", "INCRBY"]))
        return pick([[b"GET", *place], change + place + words(pick([0, 1, -1, 100, 2**62]))])

    def set_range(self) -> Command:
        value = self.short_value()
        return words("SETRANGE", self.key(), min(self.offset(), LENGTH_MAX - len(value)), value)

    def long_append(self) -> Command:
        self.long_appends += 1
        value = self.long_value() if self.long_appends <= LONG_APPENDS_MAX else self.short_value()
        return words("APPEND", self.key(), value)

    def short_value(self) -> bytes:
        return self.value(self.random.choice([0, 1, 2, 9, 300, PAGE, 2 * PAGE + 1]))

    def long_value(self) -> bytes:
        return self.value(self.near(self.size))

    def value(self, length: int) -> bytes:
        """Runs of zeros, ones and random bytes; zeros are not stored, and BITPOS skips both of the first two."""
        cuts = sorted(min(length, self.near(self.random.choice([*self.places, length]))) for _ in range(3))
        runs: list[Callable[[int], bytes]] = [bytes, lambda count: b"\xff" * count, self.random.randbytes]
        bounds = zip([0, *cuts], [*cuts, length], strict=True)
        return b"".join(self.random.choice(runs)(end - start) for start, end in bounds)

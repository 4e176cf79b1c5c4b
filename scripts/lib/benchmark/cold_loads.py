"""The commands of the loads on more data than memory."""

import itertools
import random
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from benchmark.loads import Commands

KEY_BYTES = 16
# A prime, so that its multiples visit every key once.
STRIDE = 2_654_435_761
POOL_BYTES = 32_000_000
# kv frees space after ten seconds without writes.
RECLAIM_SECONDS = 13


class Source:
    """Makes the same keys and values for each server. A value starts with its name, and the rest is from a pool."""

    def __init__(self, is_compressible: bool = True) -> None:
        """Compressible values shrink to about half."""
        self.chance = random.Random(1)
        copies = 2 if is_compressible else 1
        self.pool = b"".join(self.chance.randbytes(100 // copies) * copies for _ in range(POOL_BYTES // 100))

    def value(self, name: bytes, size: int) -> bytes:
        start = int(self.chance.random() * (POOL_BYTES - size)) // 100 * 100
        return name + self.pool[start:start + size - len(name)]

    def picks(self, count: int, among: int) -> Iterator[bytes]:
        return (key(int(self.chance.random() * among)) for _ in range(count))

    def sets(self, names: Iterable[bytes], size: int) -> Commands:
        """With one small key in a request, the syncs would hide the cost of the storage engine."""
        together = max(1, (64 << 10) // size)
        pairs = ((name, self.value(name, size)) for name in names)
        return batches([b"MSET" if together > 1 else b"SET"], pairs, together)


def key(number: int) -> bytes:
    return b"key:%012d" % number


def shuffled(count: int) -> Iterator[bytes]:
    return (key(number * STRIDE % count) for number in range(count))


def batches(head: list[bytes], parts: Iterator[tuple[bytes, bytes]] | Iterator[tuple[bytes]], size: int) -> Commands:
    while batch := list(itertools.islice(parts, size)):
        yield [*head, *itertools.chain.from_iterable(batch)]


@dataclass(frozen=True)
class Step:
    """One load. A step without a name only prepares data."""

    name: str
    commands: Commands
    # The number of keys or elements that the commands read or write.
    count: int = 0
    connections: int = 32
    # The step ends once the server has not written for this long; 0 if the step only reads.
    quiet_seconds: int = 2


def strings(size: int, source: Source, data_bytes: int) -> Iterator[Step]:
    keys, connections = max(6, data_bytes // (KEY_BYTES + size)), min(32, (8 << 20) // size)
    yield Step("load", source.sets(shuffled(keys), size), keys, connections)
    yield Step("overwrite", source.sets(source.picks(keys // 2, keys), size), keys // 2, connections, RECLAIM_SECONDS)
    gets = min(20_000, keys // 3)
    yield Step("GET", ([b"GET", name] for name in source.picks(gets, keys)), gets, connections, 0)


def updates(source: Source, data_bytes: int) -> Iterator[Step]:
    """Small hashes, and counters that are scattered among strings."""

    def records() -> Commands:
        for name in shuffled(keys):
            yield [b"HSET", name, *(word for field in range(6) for word in (b"f%d" % field, source.value(name, 300)))]
            yield [b"MSET", name + b":n", b"1", name + b":text", source.value(name, 2_100)]

    keys, count = data_bytes // 4_000, 10_000
    yield Step("", records())
    yield Step("INCR", ([b"INCR", name + b":n"] for name in source.picks(count, keys)), count)
    yield Step("HSET", ([b"HSET", name, b"f3", source.value(name, 300)] for name in source.picks(count, keys)), count)


def huge_hash(source: Source, data_bytes: int) -> Iterator[Step]:
    def stores(names: Iterator[bytes], together: int) -> Commands:
        return batches([b"HSET", b"hash"], ((name, source.value(name, 400)) for name in names), together)

    fields, count = data_bytes // 416, 20_000
    yield Step("", stores(shuffled(fields), 500), connections=8)
    yield Step("HSET", stores(source.picks(count, fields), 1), count)
    yield Step("HGET", ([b"HGET", b"hash", name] for name in source.picks(count, fields)), count, quiet_seconds=0)


def huge_sorted_set(source: Source, data_bytes: int) -> Iterator[Step]:
    def stores(names: Iterator[bytes], together: int) -> Commands:
        pairs = ((b"%d" % source.chance.getrandbits(30), member(name)) for name in names)
        return batches([b"ZADD", b"sorted"], pairs, together)

    def member(name: bytes) -> bytes:
        start = int(name[4:]) * 200 % (POOL_BYTES - 200)
        return name + source.pool[start:start + 184]

    # Both servers store each member twice.
    members, count = data_bytes // 2 // 208, 15_000
    yield Step("", stores(shuffled(members), 500), connections=8)
    yield Step("ZADD", stores(source.picks(count, members), 1), count)


def queue(source: Source, data_bytes: int) -> Iterator[Step]:
    """Jobs join and leave a long backlog."""
    jobs, count = (source.value(key(number), 4_000) for number in itertools.count()), 40_000
    yield Step("", batches([b"RPUSH", b"queue"], zip(itertools.islice(jobs, data_bytes // 4_000)), 50), connections=8)
    churn = ([b"LPOP", b"queue"] if number % 2 else [b"RPUSH", b"queue", next(jobs)] for number in range(count))
    yield Step("RPUSH and LPOP", churn, count, quiet_seconds=RECLAIM_SECONDS)


STRING_SIZES = {"200B": 200, "4KiB": 4 << 10, "100KiB": 100 << 10, "2MiB": 2 << 20}
WORKLOADS: dict[str, Callable[[Source, int], Iterator[Step]]] = {
    **{name: partial(strings, size) for name, size in STRING_SIZES.items()},
    "updates": updates,
    "huge-hash": huge_hash,
    "huge-zset": huge_sorted_set,
    "backlog": queue,
}

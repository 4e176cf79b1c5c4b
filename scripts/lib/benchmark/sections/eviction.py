"""Measure eviction on three nodes: the hit rate next to Redis, and the size of a cache under steady writes."""

import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor

from benchmark.figure import COUNT, RATE, RATIO, Figure
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Testbed, expect, target_of, wait_until
from redis_server import Client

POLICIES = ("allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-ttl")
ZIPF_EXPONENT = 0.99
PIPELINE = 100
WRITERS = 4
LIMIT_BYTES = 1 << 30


def info(client: Client, section: bytes) -> dict[str, str]:
    lines = client.call(b"INFO", section).decode().splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def configure(client: Client, *words: object) -> None:
    expect(client.call(b"CONFIG", b"SET", *(str(word).encode() for word in words)), "+OK", "CONFIG SET")


def store(client: Client, keys: list[bytes], value: bytes) -> None:
    for start in range(0, len(keys), PIPELINE):
        for reply in client.ask([[b"SET", key, value, b"EX", b"86400"] for key in keys[start:start + PIPELINE]]):
            expect(reply, "+OK", "SET")


def used_bytes(client: Client) -> int:
    """The size that a server compares with `maxmemory`."""
    memory = info(client, b"memory")
    if "maxmemory_general" in memory:
        return int(memory["maxmemory_general"].partition("used=")[2] or 0)
    return int(memory["used_memory"])


def hit_rate(client: Client, policy: str, sample: list[bytes], requests: list[bytes]) -> tuple[float, int]:
    """Gives the server room for the keys of `sample`, and returns its hit rate and its final number of keys."""
    value = b"v" * 1_000
    configure(client, "maxmemory", 0, "maxmemory-policy", policy)
    client.call(b"FLUSHALL")
    store(client, sample, value)
    # kv's size follows the writes within half a second.
    time.sleep(1)
    wait_until(lambda: used_bytes(client) > len(sample) * len(value), "the size of the keys", 30)
    configure(client, "maxmemory", used_bytes(client))
    client.call(b"FLUSHALL")
    misses = []
    for start in range(0, len(requests), PIPELINE):
        keys = requests[start:start + PIPELINE]
        replies = client.ask([[b"GET", key] for key in keys])
        missed = [key for key, reply in zip(keys, replies, strict=True) if reply != value]
        store(client, missed, value)
        misses.append(len(missed))
    # The first half of the requests only warms the cache.
    counted = misses[len(misses) // 2:]
    return 1 - sum(counted) / (len(counted) * PIPELINE), int(client.call(b"DBSIZE")[1:])


def hits(bed: Testbed, plan: Plan) -> Figures:
    count, chance = plan.count(200_000, quick=20_000, least=2_000), random.Random(1)
    keys = [b"key:%012d" % number for number in range(count)]
    chance.shuffle(keys)
    weights = list(itertools.accumulate(1 / rank**ZIPF_EXPONENT for rank in range(1, count + 1)))
    requests = chance.choices(keys, cum_weights=weights, k=5 * count)
    clients = bed.client(target_of(bed.cluster()).leader), bed.client(bed.redis(is_synced=False)().leader)
    for policy in plan.only:
        (ours, our_keys), (peer, peer_keys) = (hit_rate(one, policy, keys[:count // 10], requests) for one in clients)
        detail = f"{ours:.3f} with {our_keys:,} keys, Redis {peer:.3f} with {peer_keys:,}"
        yield Figure(f"eviction/hits:{policy}", policy, ours / peer, RATIO, detail, ours=ours, peer=peer)


class Writer:
    """Writes new keys with values that cannot be compressed, and counts the replies."""

    def __init__(self, client: Client, number: int, value_bytes: int) -> None:
        self.client, self.chance, self.value_bytes = client, random.Random(number), value_bytes
        self.written = self.refused = 0

    def write(self, count: int) -> None:
        size = self.value_bytes
        while self.written + self.refused < count:
            values = self.chance.randbytes(PIPELINE * size)
            replies = self.client.ask([
                [b"SET", b"%016x" % self.chance.getrandbits(64), values[start:start + size]]
                for start in range(0, len(values), size)
            ])
            self.written += replies.count("+OK")
            self.refused += len(replies) - replies.count("+OK")


def steady(bed: Testbed, plan: Plan) -> Figures:
    limit, value_bytes = plan.count(LIMIT_BYTES, quick=LIMIT_BYTES // 16), 4_096
    target = target_of(bed.cluster())
    nodes = [bed.client(port) for port in target.ports]
    configure(nodes[0], "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
    writers = [Writer(bed.client(target.leader), number, value_bytes) for number in range(WRITERS)]
    live, tables, started = 0, 0, time.monotonic()
    with ThreadPoolExecutor(WRITERS) as pool:
        runs = [pool.submit(writer.write, 10 * limit // value_bytes // WRITERS) for writer in writers]
        while not all(run.done() for run in runs):
            # Every key is written once, so the live keys can be counted without kv's own estimate.
            evicted = int(info(nodes[0], b"stats")["evicted_keys"])
            live = max(live, (sum(writer.written for writer in writers) - evicted) * (16 + value_bytes))
            tables = max(tables, *(int(info(node, b"persistence")["table_bytes"]) for node in nodes))
            time.sleep(0.2)
        for run in runs:
            run.result()
    rate = sum(writer.written for writer in writers) / (time.monotonic() - started)
    yield Figure("eviction/live", "live data at most, relative to the limit", live / limit, RATIO)
    yield Figure("eviction/tables", "tables of one node at most, relative to the limit", tables / limit, RATIO)
    yield Figure("eviction/refused", "refused writes", sum(writer.refused for writer in writers), COUNT)
    yield Figure("eviction/rate", "writes of 4 KiB", rate, RATE)


MEASUREMENTS = [
    Measurement("hits", "The hit rate on Zipfian keys with room for a tenth, relative to Redis", hits,
                "kvnode redis-server", workloads=POLICIES),
    Measurement("cache", "A cache of 1 GiB while ten times as much is written", steady, "kvnode",
                disk_bytes=lambda plan: 12 * plan.count(LIMIT_BYTES, quick=LIMIT_BYTES // 16)),
]

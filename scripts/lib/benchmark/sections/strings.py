"""Measure long strings on three nodes: the cost and space of bitmaps, and values of 100 MiB next to small reads."""

import contextlib
import random
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from benchmark.figure import COUNT, RATIO, Figure
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import QUIET, Target, Testbed, connect, expect, target_of, term_sum
from local_cluster import ClusterError
from process_usage import peak_resident_bytes, processor_seconds
from redis_server import Client, encoded

MIB = 1 << 20
SHORT_BITS = 10_000
SCATTERED_BITS = 1_000
CLIENTS = 10
# Together, the clients' values are about as large as this limit, so a node that holds them whole exceeds it.
MEMORY_LIMIT = 1_024 * MIB
PIECE_BYTES = 256 << 10
PROBE_PAUSE_SECONDS = 0.01
SMALL_KEY, SMALL_VALUE = b"small", b"value"


class Bitmap:
    """A string of random bits, and a copy of it that predicts each reply."""

    def __init__(self, client: Client, target: Target, bits: int) -> None:
        self.client, self.pids, self.key, self.chance = client, target.pids, b"bits:%d" % bits, random.Random(bits)
        self.copy = bytearray(self.chance.randbytes(bits // 8))
        expect(client.call(b"SET", self.key, bytes(self.copy)), "+OK", "SET")
        # The first change may convert the string.
        self.flip()

    def flip(self) -> None:
        offset = self.chance.randrange(8 * len(self.copy))
        mask = 0x80 >> offset % 8
        old = int(self.copy[offset // 8] & mask != 0)
        self.copy[offset // 8] ^= mask
        expect(self.client.call(b"SETBIT", self.key, b"%d" % offset, b"%d" % (1 - old)), f":{old}", "SETBIT")

    def microseconds_per_flip(self, seconds: float) -> float:
        """The processor time of all servers together."""
        before, deadline, count = sum(map(processor_seconds, self.pids)), time.monotonic() + seconds, 0
        while time.monotonic() < deadline:
            self.flip()
            count += 1
        return float(1e6 * (sum(map(processor_seconds, self.pids)) - before) / count)


def setbit(bed: Testbed, plan: Plan) -> Figures:
    long_bits = plan.count(100_000_000, least=2 * SHORT_BITS)
    targets = target_of(bed.cluster()), bed.redis()()
    bitmaps = [Bitmap(bed.client(one.leader), one, bits) for one in targets for bits in (SHORT_BITS, long_bits)]
    rounds = [[bitmap.microseconds_per_flip(plan.seconds) for bitmap in bitmaps] for _ in range(plan.rounds)]
    short, long, peer_short, peer_long = (median(times) for times in zip(*rounds, strict=True))
    title = f"SETBIT in {long_bits:,} bits, relative to {SHORT_BITS:,} bits"
    yield Figure("strings/setbit", title, long / short, RATIO, f"{long:,.0f} µs and {short:,.0f} µs", long, short)
    detail = f"{peer_long:,.0f} µs and {peer_short:,.0f} µs"
    yield Figure("strings/setbit-redis", "the same in Redis", peer_long / peer_short, RATIO, detail)


def scattered(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster()
    client = bed.client(target_of(cluster).leader)
    offsets = [2**32 - 1, *random.Random(1).sample(range(2**32 - 1), SCATTERED_BITS - 1)]
    for offset in offsets:
        expect(client.call(b"SETBIT", b"bits", b"%d" % offset, b"1"), ":0", "SETBIT")
    expect(client.call(b"BITCOUNT", b"bits"), f":{SCATTERED_BITS}", "BITCOUNT")
    cluster.kvctl("compact")
    size = max(
        sum(file.stat().st_size for file in Path(node.data).rglob("*") if file.suffix in (".sst", ".blob"))
        for node in cluster.nodes
    )
    problem = "" if size else "the nodes wrote no tables"
    yield Figure("strings/space", "tables of one node", size / MIB, "MiB", f"{size:,} bytes", problem=problem)
    # Unlike the tables, this size does not profit from compression.
    usage = int(client.call(b"MEMORY", b"USAGE", b"bits")[1:])
    yield Figure("strings/space:usage", "MEMORY USAGE", usage / MIB, "MiB")


class Values:
    """Sends and checks incompressible values, which are overlapping windows on one buffer to save time and memory."""

    def __init__(self, size: int, count: int) -> None:
        chance = random.Random(1)
        self.size = size
        self.buffer = b"".join(chance.randbytes(MIB) for _ in range((size + count) // MIB + 1))

    def write(self, port: int, key: bytes, number: int) -> None:
        with connect(port) as connection, connection.makefile("rb") as replies:
            connection.sendall(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n" % (len(key), key, self.size))
            # The socket's timeout applies to a whole call.
            for start in range(0, self.size, MIB):
                connection.sendall(memoryview(self.buffer)[number + start:number + min(start + MIB, self.size)])
            connection.sendall(b"\r\n")
            expect(replies.readline(), b"+OK\r\n", "SET")

    def read(self, port: int, key: bytes, number: int) -> None:
        piece = memoryview(bytearray(PIECE_BYTES))
        with connect(port) as connection, connection.makefile("rb") as replies:
            connection.sendall(encoded([b"GET", key]))
            expect(replies.readline(), b"$%d\r\n" % self.size, "GET")
            done = 0
            while done < self.size:
                if not (count := replies.readinto(piece[:self.size - done])):
                    raise ClusterError(f"the reply to GET ended after {done:,} bytes")
                if not self.buffer.startswith(piece[:count], number + done):
                    raise ClusterError(f"GET returned wrong bytes after offset {done:,}")
                done += count
            expect(replies.readline(), b"\r\n", "the end of GET")


@dataclass
class Traffic:
    """The outcome of one run of all clients."""

    failures: list[str] = field(default_factory=list)
    # The seconds that each small GET took.
    waits: list[float] = field(default_factory=list)
    mebibytes_per_second: float = 0

    @contextlib.contextmanager
    def request(self) -> Iterator[None]:
        try:
            yield
        except (ClusterError, OSError) as error:
            self.failures.append(str(error))


def exchange(bed: Testbed, ports: list[int], values: Values, rounds: int) -> Traffic:
    """Each client replaces its key at one node and reads it at the next, while every node answers small GETs."""
    traffic, is_over = Traffic(), threading.Event()

    def transfer(client: int) -> None:
        for turn in range(rounds):
            for step, call in enumerate((values.write, values.read)):
                with traffic.request():
                    call(ports[(client + turn + step) % len(ports)], b"long:%d" % client, turn * CLIENTS + client)

    def probe(client: Client) -> None:
        while not is_over.wait(PROBE_PAUSE_SECONDS):
            sent = time.monotonic()
            with traffic.request():
                expect(client.call(b"GET", SMALL_KEY), SMALL_VALUE, "a small GET")
            traffic.waits.append(time.monotonic() - sent)

    expect(bed.client(ports[0]).call(b"SET", SMALL_KEY, SMALL_VALUE), "+OK", "SET")
    with ThreadPoolExecutor(CLIENTS + len(ports)) as threads:
        try:
            probes, began = [threads.submit(probe, bed.client(port)) for port in ports], time.monotonic()
            list(threads.map(transfer, range(CLIENTS)))
            traffic.mebibytes_per_second = 2 * rounds * CLIENTS * values.size / MIB / (time.monotonic() - began)
        finally:
            is_over.set()
    for one in probes:
        one.result()
    return traffic


def value_bytes(plan: Plan) -> int:
    return plan.count(100 * MIB, quick=20 * MIB)


def long_values(bed: Testbed, plan: Plan) -> Figures:
    values = Values(value_bytes(plan), plan.rounds * CLIENTS)
    with bed.part() as part:
        cluster = part.cluster({**QUIET, "memory.limit": f"{MEMORY_LIMIT // MIB}MiB"})
        target, terms = target_of(cluster), term_sum(cluster)
        ours = exchange(part, target.ports, values, plan.rounds)
        elections, peak = term_sum(cluster) - terms, max(map(peak_resident_bytes, target.pids))
        yield Figure("strings/failed", "failed requests", len(ours.failures), COUNT, "; ".join(ours.failures[:3]))
        yield Figure("strings/elections", "elections", elections, COUNT)
        detail = f"median {1e3 * median(ours.waits):.1f} ms of {len(ours.waits):,}"
        yield Figure("strings/wait", "longest wait of a small GET", 1e3 * max(ours.waits), "ms", detail)
        detail = f"{peak / MIB:,.0f} of {MEMORY_LIMIT // MIB:,} MiB"
        yield Figure("strings/memory", "peak memory, relative to memory.limit", peak / MEMORY_LIMIT, RATIO, detail)
    peer = exchange(bed, bed.redis()().ports, values, plan.rounds)
    if peer.failures:
        raise ClusterError(f"a request to Redis failed: {peer.failures[0]}")
    yield Figure("strings/wait-redis", "longest wait of a small GET in Redis", 1e3 * max(peer.waits), "ms")
    rate, peer_rate = ours.mebibytes_per_second, peer.mebibytes_per_second
    detail = f"{rate:,.0f} MiB/s, Redis {peer_rate:,.0f} MiB/s"
    yield Figure("strings/rate", "throughput, relative to Redis", rate / peer_rate, RATIO, detail, rate, peer_rate)


MEASUREMENTS = [
    Measurement("setbit", "The processor time of SETBIT", setbit, "kvnode redis-server", rounds=3, seconds=1.5),
    Measurement("scattered", "The space of 1,000 scattered bits below 2³²", scattered, "kvnode kvctl"),
    Measurement("long-values", "Ten clients write and read values of 100 MiB", long_values, "kvnode redis-server",
                rounds=2, disk_bytes=lambda plan: 6 * plan.rounds * CLIENTS * value_bytes(plan)),
]

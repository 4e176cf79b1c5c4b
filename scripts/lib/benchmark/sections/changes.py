"""Measure the change stream on three nodes."""

import socket
import time
import timeit
from functools import partial
from statistics import median

from benchmark.comparison import compare
from benchmark.figure import RATE, Figure
from benchmark.loads import RANDOM, RedisLoad
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Testbed, connect, receive, store_of, target_of
from local_cluster import ClusterError, LocalCluster
from placement import set_keys
from process_usage import usage
from redis_server import encoded

VALUE_BYTES = 32


def cluster_with_changes(bed: Testbed) -> LocalCluster:
    cluster = bed.cluster()
    cluster.kvctl("changes", "keep", "--timeout", "30s")
    return cluster


def open_stream(port: int, query: str) -> socket.socket:
    connection = connect(port)
    connection.sendall(f"GET /v1/changes?{query} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
    return connection


def receive_until(connection: socket.socket, mark: bytes, count: int = 1) -> None:
    """Counts marks instead of parsing events, so that Python keeps up."""
    rest = b""
    while count > 0:
        text = rest + receive(connection, 1 << 20)
        count -= text.count(mark)
        rest = text[1 - len(mark):]


def read_over_http(port: int, count: int) -> None:
    with open_stream(port, "from=oldest") as connection:
        receive_until(connection, b"event: change\n", count)


def read_over_resp(port: int, count: int) -> None:
    position = b"oldest"
    with connect(port) as connection:
        while count > 0:
            # The reply to PING marks the end of the page.
            connection.sendall(encoded([b"KV.CHANGES", position, b"COUNT", b"10000"]) + encoded([b"PING"]))
            page = bytearray()
            while not page.endswith(b"+PONG\r\n"):
                page += receive(connection, 1 << 20)
            if not (found := page.count(b"\r\n$3\r\nset\r\n")):
                raise ClusterError(f"{count} events are missing, and KV.CHANGES returned {bytes(page[:200])!r}")
            position, count = bytes(page[:10_000]).split(b"\r\n")[2], count - found


def events(bed: Testbed, plan: Plan) -> Figures:
    cluster, count = cluster_with_changes(bed), plan.count(500_000)
    # Every key is written once, so that every event has a value.
    set_keys(target_of(cluster).leader, [b"key:%012d" % number for number in range(count)], VALUE_BYTES, 1_000)
    for name, title, read in (("http", "server-sent events", read_over_http), ("resp", "KV.CHANGES", read_over_resp)):
        times = timeit.repeat(partial(read, target_of(cluster, name).followers[0], count), repeat=plan.rounds, number=1)
        yield Figure(f"changes/events:{name}", title, count / median(times), RATE)


def watches(bed: Testbed, plan: Plan) -> Figures:
    cluster, count = cluster_with_changes(bed), plan.count(1_000)
    target = target_of(cluster, "http")
    time.sleep(plan.seconds / 10)
    before = usage(target.pids, plan.seconds)
    streams = [bed.enter_context(open_stream(target.followers[0], f"prefix=idle:{index}:")) for index in range(count)]
    for stream in streams:
        receive_until(stream, b"event: progress\n")
    time.sleep(plan.seconds / 10)
    memory, processor = (max(0, now - then) for now, then in zip(usage(target.pids, plan.seconds), before, strict=True))
    # A sample shows that the watches were still open.
    client = bed.client(target_of(cluster).leader)
    for index in range(0, count, 100):
        client.call(b"SET", b"idle:%d:key" % index, b"value")
        receive_until(streams[index], b"event: change\n")
    yield Figure("changes/watch-memory", f"{count:,} watches, memory", memory, "MB")
    yield Figure("changes/watch-processor", f"{count:,} watches, share of a processor", processor, "%")


def retention(bed: Testbed, plan: Plan) -> Figures:
    for title, pipeline in (("SET, 64 connections", 1), ("SET, 64 connections, pipelined by 16", 16)):
        load = RedisLoad(["SET", f"key:{RANDOM}", "v" * VALUE_BYTES], plan.count(100_000), pipeline)
        with bed.part() as part:
            sides = {"on": (store_of(cluster_with_changes(part)), load), "off": (store_of(part.cluster()), load)}
            yield compare(f"changes/retention:{pipeline}", title, plan, sides)


MEASUREMENTS = [
    Measurement("events", "Events with values that one consumer reads at a follower", events, "kvnode kvctl", rounds=3),
    Measurement("watches", "The cost of idle watches at one node", watches, "kvnode kvctl", seconds=20),
    Measurement("retention", "Writes with the change stream on, relative to off", retention,
                "kvnode kvctl redis-benchmark", rounds=15),
]

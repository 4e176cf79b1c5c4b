"""Measure the costs that could grow with a node's data: cold reads, indexes, restarts, idling and rebuilding."""

import contextlib
import itertools
import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from benchmark.closed_loop import exchange
from benchmark.cold_loads import KEY_BYTES, RECLAIM_SECONDS, Source, shuffled
from benchmark.figure import COUNT, RATIO, Figure
from benchmark.loads import Commands, output_of
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.sections.beyond_memory import MEMORY_LIMIT, MIB, SETTINGS, server_of
from benchmark.testbed import Testbed, expect, wait_until
from local_cluster import ClusterError, LocalCluster, Node, find_program
from process_usage import peak_resident_bytes

GIB = 1 << 30
VALUE_BYTES = 1 << 10
SAMPLED_GETS = 500
PARTITIONED_FORMAT = 2
IDLE_WRITES_PER_SECOND = 20
# The default of `peer.bulk_bytes_per_second`.
TRANSFER_BYTES_PER_SECOND = 32 * MIB


def filled(cluster: LocalCluster, source: Source, data_bytes: int) -> tuple[int, list[str]]:
    """Returns the number of keys, and the refusals."""
    server, keys = server_of(cluster.wait_leader()), data_bytes // (KEY_BYTES + VALUE_BYTES)
    refusals = exchange(server.port, source.sets(shuffled(keys), VALUE_BYTES), 8).refusals
    server.settle(RECLAIM_SECONDS)
    return keys, refusals


@contextlib.contextmanager
def overwriting(port: int, source: Source, keys: int, bytes_per_second: float) -> Iterator[list[int]]:
    """Writes during the block, and yields the sizes of the commands that were sent so far."""
    sizes: list[int] = []
    is_over = threading.Event()

    def paced() -> Commands:
        due = time.monotonic()
        names = itertools.chain.from_iterable(source.picks(keys, keys) for _ in itertools.count())
        for words in source.sets(names, VALUE_BYTES):
            if is_over.wait(due - time.monotonic()):
                return
            sizes.append(sum(map(len, words)))
            due += sizes[-1] / bytes_per_second
            yield words

    with ThreadPoolExecutor() as threads:
        writing = threads.submit(exchange, port, paced(), 8)
        try:
            yield sizes
        finally:
            is_over.set()
    writing.result()


def cold_reads(node: Node, source: Source, keys: int) -> Figures:
    server = server_of(node)
    # Open every table first, as a node's ordinary work does.
    exchange(server.port, ([b"GET", name] for name in source.picks(20_000, keys)), 32)
    sizes = server.file_reads([b"GET", name] for name in source.picks(SAMPLED_GETS, keys))
    yield Figure("large-node/reads", "reads of a cold GET", len(sizes) / SAMPLED_GETS, RATIO)
    yield Figure("large-node/read-bytes", "bytes that a cold GET reads", sum(sizes) / SAMPLED_GETS / 1024, "KiB")


def pinned_memory(node: Node) -> Figure:
    """Whole indexes have a fixed share of the memory, so all further tables would have partitions."""
    pinned, size = node.metric("kv_table_index_bytes"), node.metric("kv_table_bytes")
    rows = map(json.loads, output_of(find_program("sstdump"), "manifest", "--output", "json", node.data).splitlines())
    tables = [row for row in rows if "memory" in row]
    grown = [table for table in tables if table["format"] == PARTITIONED_FORMAT] or tables
    share = sum(table["memory"] for table in grown) / sum(table["bytes"] for table in grown)
    detail = f"{pinned / MIB:,.1f} MiB for {size / GIB:.1f} GiB, and {share * GIB / 1024:,.0f} KiB for each further GiB"
    title = "memory of open tables, extrapolated to 1 TB"
    return Figure("large-node/pinned", title, (pinned + share * (1e12 - size)) / MIB, "MiB", detail)


def restart(bed: Testbed, cluster: LocalCluster, source: Source, keys: int, seconds: float) -> Figure:
    node = cluster.nodes[0]
    # The writes fail once the node is gone.
    with contextlib.suppress(OSError), overwriting(node.resp, source, keys, GIB):
        time.sleep(seconds)
        server_of(node).uncache()
        cluster.kill(node.id)
    began = time.monotonic()
    cluster.start(timeout=600)
    expect(bed.client(node.resp).call(b"SET", b"after", b"the restart"), "+OK", "SET")
    return Figure("large-node/restart", "restart after kill -9 under writes", time.monotonic() - began, "s")


def idle_reads(bed: Testbed, node: Node, seconds: float) -> Figure:
    server, client = server_of(node), bed.client(node.resp)
    server.settle(RECLAIM_SECONDS)
    before, began = server.io_counter("rchar"), time.monotonic()
    for number in range(int(seconds * IDLE_WRITES_PER_SECOND)):
        expect(client.call(b"SET", b"idle:%d" % number, b"value"), "+OK", "SET")
        if number % IDLE_WRITES_PER_SECOND == 0:
            client.call(b"INFO")
            node.metric("kv_table_bytes")
            node.status()
        time.sleep(1 / IDLE_WRITES_PER_SECOND)
    rate = (server.io_counter("rchar") - before) / (time.monotonic() - began)
    return Figure("large-node/idle", "reads of an almost idle, monitored node", rate / 1e6, "MB/s")


def table_bytes(plan: Plan) -> int:
    return plan.count(20 * GIB, quick=GIB // 4, least=MIB)


def large_node(bed: Testbed, plan: Plan) -> Figures:
    cluster, source = bed.cluster(SETTINGS, nodes=1), Source(is_compressible=False)
    node, began = cluster.nodes[0], time.monotonic()
    keys, refusals = filled(cluster, source, table_bytes(plan))
    written = server_of(node).io_counter("write_bytes") / table_bytes(plan)
    detail = f"{keys:,} keys in {time.monotonic() - began:,.0f} s"
    yield Figure("large-node/written", "bytes written for each byte loaded", written, RATIO, detail)
    yield Figure("large-node/refused", "refused writes", len(refusals), COUNT, "; ".join(refusals[:1]))
    yield from cold_reads(node, source, keys)
    yield pinned_memory(node)
    peak = peak_resident_bytes(node.pid)
    title = "peak memory, relative to memory.limit"
    yield Figure("large-node/memory", title, peak / MEMORY_LIMIT, RATIO, f"{peak / MIB:,.0f} MiB")
    yield restart(bed, cluster, source, keys, plan.seconds / 3)
    yield idle_reads(bed, node, plan.seconds)


def rebuilt_bytes(plan: Plan) -> int:
    return plan.count(4 * GIB, quick=GIB // 4, least=MIB)


def rebuild(bed: Testbed, plan: Plan) -> Figures:
    # The limit is a tenth of the data, and clients write about ten times that during the transfer.
    log = {"log.segment_bytes": "16MiB", "log.retain.bytes": "100MiB", "log.retained_max": "400MiB"}
    cluster = bed.cluster({**SETTINGS, **log, "placement.replicas": "all"}, nodes=1)
    leader, source = cluster.nodes[0], Source(is_compressible=False)
    keys, _ = filled(cluster, source, rebuilt_bytes(plan))
    node = cluster.add()
    node.launch()
    with overwriting(leader.resp, source, keys, TRANSFER_BYTES_PER_SECOND / 2) as sizes:
        began = time.monotonic()
        address = f"127.0.0.1:{node.peer}"
        cluster.kvctl("member", "add", node.id, address, "--wait", "--wait-timeout", "1800s", timeout=1_830)
        wait_until(node.is_ready, "the new member", 600)
        seconds, written = time.monotonic() - began, sum(sizes)
    if not (sent := leader.metric("kv_snapshot_sent_bytes_total")):
        raise ClusterError("the new member needed no snapshot; measure with more data")
    detail = f"{sent / GIB:.1f} GiB sent in {seconds:,.0f} s, while clients wrote {written / seconds / MIB:.1f} MiB/s"
    # The controller's group needs a snapshot too.
    attempts = leader.metric("kv_snapshots_failed_total") + node.metric("kv_snapshots_installed_total") - 1
    yield Figure("large-node/attempts", "attempts to send the data", max(1, attempts), COUNT, detail)


MEASUREMENTS = [
    Measurement("large-node", "One node with 20 GiB of tables and 256 MiB of memory", large_node,
                "kvnode sstdump strace", seconds=60, disk_bytes=lambda plan: 1.5 * table_bytes(plan)),
    Measurement("rebuild", "Adding a replica of 4 GiB while clients write at half the transfer's rate", rebuild,
                "kvnode kvctl", disk_bytes=lambda plan: 7 * rebuilt_bytes(plan)),
]

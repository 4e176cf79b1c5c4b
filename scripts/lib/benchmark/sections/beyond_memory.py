"""Compare one node with Kvrocks, when each has eight times as much data as memory."""

from collections.abc import Iterator
from pathlib import Path

from benchmark.closed_loop import exchange
from benchmark.cold_loads import STRING_SIZES, WORKLOADS, Source, Step
from benchmark.cold_server import ColdServer, Cost
from benchmark.figure import COUNT, RATIO, Figure
from benchmark.kvrocks import start_kvrocks
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import QUIET, Testbed
from local_cluster import Node

MIB = 1 << 20
MEMORY_LIMIT = 256 * MIB
# Kvrocks has no background check of its checksums.
SETTINGS = {**QUIET, "memory.limit": f"{MEMORY_LIMIT // MIB}MiB", "storage.check_bytes_per_second": "0B"}


def data_bytes(plan: Plan) -> int:
    return plan.count(8 * MEMORY_LIMIT, quick=MEMORY_LIMIT, least=MIB)


def server_of(node: Node) -> ColdServer:
    return ColdServer(node.resp, node.pid, Path(node.data))


def kv(bed: Testbed) -> ColdServer:
    return server_of(bed.cluster(SETTINGS, nodes=1).nodes[0])


def kvrocks(bed: Testbed) -> ColdServer:
    folder = bed.new_folder("kvrocks")
    return ColdServer(*start_kvrocks(bed, folder), folder)


def costs(server: ColdServer, steps: Iterator[Step]) -> Iterator[tuple[Step, Cost]]:
    for step in steps:
        if step.name:
            yield step, server.cost(step.commands, step.connections, step.quiet_seconds)
        else:
            exchange(server.port, step.commands, step.connections)
            server.settle(step.quiet_seconds)


def ratio(name: str, title: str, ours: float, peer: float, form: str) -> Figure:
    detail = f"{form.format(ours)}, Kvrocks {form.format(peer)}"
    return Figure(f"kvrocks/{name}", title, ours / peer, RATIO, detail, ours, peer)


def step_figures(workload: str, step: Step, ours: Cost, peer: Cost) -> Figures:
    title, both = f"{workload}, {step.name}", (ours, peer)
    name = f"{step.name.lower()}-{workload}" if workload in STRING_SIZES else f"other:{workload}-{step.name}"
    our_time, peer_time = (1e6 * cost.processor_seconds / step.count for cost in both)
    yield ratio(name, f"{title}: processor time", our_time, peer_time, "{:,.1f} µs")
    if step.name != "overwrite":
        return
    our_bytes, peer_bytes = (cost.written_bytes / cost.traffic.argument_bytes for cost in both)
    yield ratio(f"written:{workload}", f"{title}: bytes written", our_bytes, peer_bytes, "{:.2f} for each byte")
    yield ratio(f"space:{workload}", f"{title}: space", ours.table_bytes / MIB, peer.table_bytes / MIB, "{:,.0f} MiB")
    if workload == "4KiB":
        for name, percentile in (("p99", 99), ("longest-wait", 100)):
            our_wait, peer_wait = (1e3 * cost.traffic.wait(percentile) for cost in both)
            yield ratio(name, f"{title}: {name.replace('-', ' ')}", our_wait, peer_wait, "{:,.0f} ms")


def compare(bed: Testbed, plan: Plan) -> Figures:
    peak, refusals = 0, []
    for workload in plan.only:
        sides = []
        for start in (kv, kvrocks):
            with bed.part() as part:
                sides.append(list(costs(start(part), WORKLOADS[workload](Source(), data_bytes(plan)))))
        for (step, ours), (_, peer) in zip(*sides, strict=True):
            yield from step_figures(workload, step, ours, peer)
            peak = max(peak, ours.peak_bytes)
            refusals += ours.traffic.refusals
    yield Figure("kvrocks/refused", "refused requests", len(refusals), COUNT, "; ".join(refusals[:1]))
    detail = f"{peak / MIB:,.0f} MiB"
    yield Figure("kvrocks/memory", "peak memory, relative to memory.limit", peak / MEMORY_LIMIT, RATIO, detail)


MEASUREMENTS = [
    Measurement("kvrocks", "Eight times as much data as memory, relative to Kvrocks", compare, "kvnode kvrocks",
                workloads=tuple(WORKLOADS), disk_bytes=lambda plan: 3 * data_bytes(plan)),
]

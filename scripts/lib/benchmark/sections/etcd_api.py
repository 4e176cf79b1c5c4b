"""etcd's API: the calls of Kubernetes on kv and on etcd, and a keyspace that is much larger than the memory."""

import time
from dataclasses import replace
from statistics import median

from benchmark.comparison import Runs, Sides, compare, compare_metered
from benchmark.etcd import post
from benchmark.figure import RATE, RATIO, Figure
from benchmark.loads import kvbench, kvbench_load, run_of
from benchmark.measurement import Figures, Measurement, Plan, progress
from benchmark.testbed import QUIET, Store, Target, Testbed, expect, node_metrics, settle, store_of
from local_cluster import ClusterError, LocalCluster
from process_usage import peak_resident_bytes

OBJECTS, VALUE_BYTES = 100_000, 2_048
# kubectl's pages, and those with which kube-apiserver fills its cache.
PAGE_SIZES = (500, 10_000)
LARGE_BYTES, MEMORY_BYTES = 20e9, 2 << 30
COMPACTING = "call during compaction"


def latencies(runs: Runs, kind: str, percentile: str) -> dict[str, float]:
    """Each side's median over the rounds, in milliseconds."""
    if any(kind not in run.latencies for found in runs.values() for run in found):
        raise ClusterError(f"a run had no {kind}; raise --seconds")
    return {side: median(run.latencies[kind][percentile] for run in found) for side, found in runs.items()}


def delay_figure(name: str, title: str, runs: Runs, kind: str) -> Figure:
    usual, worst = latencies(runs, kind, "p50"), latencies(runs, kind, "p99")
    detail = "; ".join(f"{side}: median {usual[side]:.3f} ms, p99 {worst[side]:.3f} ms" for side in runs)
    return Figure(name, title, usual["kv"] / usual["etcd"], RATIO, detail, usual["kv"], usual["etcd"])


def compaction_figure(runs: Runs) -> Figure:
    during, usual = latencies(runs, COMPACTING, "p99"), latencies(runs, "call", "p99")
    length = latencies(runs, "compaction", "p50")
    detail = "\n".join(f"{side}: {during[side]:.1f} ms during a compaction of {length[side]:,.0f} ms, "
                       f"otherwise {usual[side]:.1f} ms" for side in runs)
    return Figure("etcd-api/compaction", "p99 of writes during compaction, relative to the usual",
                  during["kv"] / usual["kv"], RATIO, detail, during["kv"], usual["kv"])


def next_to_etcd(bed: Testbed, plan: Plan) -> Figures:
    keys, cluster = plan.count(OBJECTS, quick=10_000, least=256), bed.cluster(has_etcd=True)
    stores = {"kv": store_of(cluster, "etcd"), "etcd": bed.etcd()}
    common = {"keys": keys, "value_size": VALUE_BYTES, "connections": plan.connections}
    for store in stores.values():
        kvbench("etcd", [store().leader], workload="fill", in_flight=16, **common)

    def settled(store: Store) -> Store:
        def target() -> Target:
            # Work that kv has put off must not take processor time from etcd's turn.
            if any(node_metrics(cluster, "kv_compaction_backlog_bytes")):
                settle(cluster, 10)
            return store()

        return target

    def sides(workload: str, **flags: object) -> Sides:
        load = kvbench_load("etcd", workload=workload, **common, **flags)
        return {side: (settled(store), load) for side, store in stores.items()}

    settle(cluster, 30)
    brief = replace(plan, seconds=plan.seconds / 2)
    for size in PAGE_SIZES if "list" in plan.only else ():
        yield compare_metered(f"etcd-api/list:{size}", f"listing {keys:,} objects in pages of {size:,}",
                              brief, sides("list", page_size=size))
    if "get" in plan.only:
        yield compare_metered("etcd-api/get", "linearizable gets, 64 in flight", brief, sides("get", in_flight=64))
    if "single" in plan.only:
        runs = compare("", "", brief, sides("update", in_flight=1, watch=True)).sides
        yield delay_figure("etcd-api/write", "the time of one client's write", runs, "call")
        yield delay_figure("etcd-api/event", "the time from sending a write to its event", runs, "event")
    if "update" in plan.only:
        yield compare_metered("etcd-api/update", "conditional updates, 256 in flight, watched and compacted", plan,
                              sides("update", in_flight=256, watch=True, compact_every=plan.seconds * 0.4))
    if "compaction" in plan.only:
        load = sides("update", in_flight=64, watch=True, compact_every=plan.seconds * 0.55)
        yield compaction_figure(compare("", "", plan, load).sides)


def restart_seconds(cluster: LocalCluster, keys: int) -> float:
    """The time from starting the stopped node until it has answered a linearizable read."""
    began = time.monotonic()
    cluster.start(timeout=600)
    everything = {"key": "AA==", "range_end": "AA==", "limit": 1}
    expect(post(cluster.nodes[0].etcd, "kv/range", everything, timeout=60).get("count"), str(keys), "counting the keys")
    return time.monotonic() - began


def large_keys(plan: Plan) -> int:
    return plan.count(LARGE_BYTES / VALUE_BYTES, quick=100_000, least=256)


def large_keyspace(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({**QUIET, "memory.limit": f"{MEMORY_BYTES >> 30}GiB"}, nodes=1, has_etcd=True)
    keys, node = large_keys(plan), cluster.nodes[0]

    def rate(workload: str, title: str, **flags: object) -> Figure:
        run = run_of(kvbench("etcd", [node.etcd], workload=workload, keys=keys, value_size=VALUE_BYTES,
                             duration=plan.seconds, **flags))
        detail = "; ".join(f"{kind}: p99 {times['p99']:.1f} ms" for kind, times in run.latencies.items())
        return Figure(f"etcd-large/{workload}", title, run.rate, RATE, detail)

    progress(f"  writing {keys * VALUE_BYTES / 1e9:.1f} GB")
    yield rate("fill", f"writing {keys:,} objects of 2 KB", in_flight=16)
    # A compaction reads all changes since the last one, and Kubernetes compacts every five minutes.
    revision = post(node.etcd, "maintenance/status", {}, timeout=60)["header"]["revision"]
    post(node.etcd, "kv/compaction", {"revision": revision, "physical": True}, timeout=60)
    yield rate("get", "linearizable gets, 64 in flight")
    yield rate("update", "conditional updates, watched and compacted", watch=True, compact_every=plan.seconds * 0.4)
    peaks = [peak_resident_bytes(node.pid)]
    cluster.kill(node.id)
    yield Figure("etcd-large/restart:killed", "a start after SIGKILL", restart_seconds(cluster, keys), "s")
    peaks.append(peak_resident_bytes(node.pid))
    cluster.stop()
    yield Figure("etcd-large/restart:stopped", "a start after a clean stop", restart_seconds(cluster, keys), "s")
    yield Figure("etcd-large/memory", "peak memory, relative to memory.limit", max(peaks) / MEMORY_BYTES, RATIO,
                 f"{max(peaks) >> 20:,} MiB of {MEMORY_BYTES >> 20:,} MiB")


MEASUREMENTS = [
    Measurement("etcd-api", "The calls of Kubernetes, relative to etcd", next_to_etcd, "kvnode kvbench etcd",
                rounds=3, seconds=4, workloads=("list", "get", "single", "update", "compaction"),
                method="Three nodes of kv run next to three of etcd. kvbench etcd calls each leader in turn, with "
                       "values of 2 KB. Reads and single writes run for half the time."),
    Measurement("etcd-large", "A keyspace of 20 GB on one node with 2 GiB of memory", large_keyspace,
                "kvnode kvbench", seconds=10, disk_bytes=lambda plan: 1.5 * large_keys(plan) * VALUE_BYTES),
]

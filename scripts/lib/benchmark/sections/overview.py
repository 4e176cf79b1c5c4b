"""The measurements of `make bench`, which run if no section is named."""

import itertools
from dataclasses import dataclass, replace
from functools import partial

from benchmark.comparison import compare_metered
from benchmark.figure import JSON, RATE, RATIO, Figure, Run
from benchmark.loads import CONNECTIONS, kvbench, kvbench_load, run_of
from benchmark.machine import metered
from benchmark.measurement import Figures, Measurement, Plan, progress
from benchmark.sections.cluster import REDIS
from benchmark.sections.equal_work import EQUAL_WORK
from benchmark.sections.shared_connection import DELAYED, SHARED
from benchmark.testbed import Target, Testbed, settle, store_of, target_of
from local_cluster import ClusterError, LocalCluster
from process_usage import peak_resident_bytes, resident_bytes

KEY_BYTES, VALUE_BYTES = 32, 256
SMALL_KEYS = 100_000
# In the order that YCSB recommends: the workloads that add records come last.
YCSB = {"a": "50 % reads, 50 % updates", "b": "95 % reads, 5 % updates", "c": "reads only",
        "f": "50 % reads, 50 % read-modify-writes", "d": "95 % reads of the latest, 5 % inserts",
        "e": "95 % scans, 5 % inserts"}
# With a repeated seed, each round would read the blocks that the round before left in the cache.
SEEDS = itertools.count(1)


def send(ports: list[int], **flags: object) -> JSON:
    """Runs `kvbench cluster`. Every read must find its key."""
    report = kvbench("cluster", ports, seed=next(SEEDS), timeout=60, warmup=0, **flags)
    if absent := sum(kind["absent"] for kind in report["kinds"]):
        raise ClusterError(f"{absent:,} of {report['operations']:,} operations did not find a key that was written")
    return report


@dataclass(frozen=True)
class Strings:
    """A load of GET or SET."""

    keys: int
    command: str = "set"
    key_bytes: int = KEY_BYTES
    connections: int = CONNECTIONS
    is_spread: bool = False

    def __call__(self, target: Target, seconds: float) -> Run:
        return self.run(target, duration=seconds)

    def run(self, target: Target, **flags: object) -> Run:
        ports, mix = target.ports if self.is_spread else [target.leader], "get=1" if self.command == "get" else "put=1"
        return run_of(send(ports, mix=mix, keys=self.keys, key_size=self.key_bytes, value_size=VALUE_BYTES,
                           connections=self.connections, **flags))

    def fill(self, cluster: LocalCluster) -> Run:
        """Writes every key once."""
        load = metered(lambda target, _: self.run(target, distribution="sequential", requests=self.keys, pipeline=16))
        return load(target_of(cluster), 0)


def etcd(bed: Testbed, plan: Plan) -> Figures:
    keys = plan.count(10_000)
    cluster, peer = bed.cluster(), bed.etcd(keys, VALUE_BYTES)
    Strings(keys, key_bytes=16).fill(cluster)
    for call, command, title, clients in (("get", "get", "linearizable gets", 64), ("put", "set", "puts", 256)):
        grpc = kvbench_load("grpc", call=f"etcd-{call}", keys=keys, key_size=16, value_size=VALUE_BYTES,
                            in_flight=clients, connections=plan.connections, warmup=0)
        yield compare_metered(f"etcd/{call}", f"{title}, {clients} clients", plan, {
            "kv": (store_of(cluster), Strings(keys, command, key_bytes=16, connections=clients)), "etcd": (peer, grpc)})


def spread(bed: Testbed, plan: Plan) -> Figures:
    cluster, keys = bed.cluster(), plan.count(SMALL_KEYS)
    Strings(keys).fill(cluster)
    for command in ("get", "set"):
        yield compare_metered(f"spread/{command}", command.upper(), plan, {
            "spread": (store_of(cluster), Strings(keys, command, is_spread=True)),
            "at the leader": (store_of(cluster), Strings(keys, command))})


def large_keys(plan: Plan) -> int:
    return plan.keys or plan.count(10_000_000, quick=1_000_000)


def large(bed: Testbed, plan: Plan) -> Figures:
    def compare_sizes(name: str, command: str, title: str) -> Figure:
        return compare_metered(f"large/{name}", title, plan, {
            f"{keys:,} keys": (store_of(cluster), Strings(keys, command, is_spread=True)),
            f"baseline of {few:,}": (store_of(small), Strings(few, command, is_spread=True))})

    cluster, small, keys, few = bed.cluster(), bed.cluster(), large_keys(plan), plan.count(SMALL_KEYS)
    Strings(few).fill(small)
    progress(f"  loading {keys:,} keys")
    leader, loading = cluster.wait_leader(), Strings(keys).fill(cluster)
    loaded = resident_bytes(leader.pid) / 1e6
    is_settled = settle(cluster, 10 if plan.is_quick else 60)
    yield Figure("large/load", f"loading {keys:,} keys", loading.rate, RATE, sides={"kv": [loading]},
                 detail=f"{keys / loading.rate:,.0f} s of SET at the leader, 64 connections, pipelined by 16",
                 caveat="" if is_settled else "The large cluster was still compacting when the reads began.")
    written = keys * (KEY_BYTES + VALUE_BYTES) / 1e6
    tables, memtables = (leader.metric(name) / 1e6 for name in ("kv_table_bytes", "kv_memtable_bytes"))
    yield Figure("large/stored", "the leader's tables, relative to keys and values", tables / written, RATIO,
                 f"{written:,.0f} MB in {tables:,.0f} MB of tables and {memtables:,.0f} MB of memtables")
    yield compare_sizes("get-as-loaded", "get", "GET, while the block cache fills")
    # A block holds 28 rows, so these reads reach 99 % of the blocks. Each node serves its reads from its own cache.
    Strings(keys, "get", is_spread=True).run(target_of(cluster), requests=keys // 2, pipeline=16)
    yield compare_sizes("get", "get", "GET, after each node has read one key in six")
    after_reads = resident_bytes(leader.pid) / 1e6
    yield compare_sizes("set", "set", "SET")
    peak = peak_resident_bytes(leader.pid) / 1e6
    yield Figure("large/memory", "the leader's memory after loading", loaded, "MB",
                 f"{after_reads:,.0f} MB after the reads, peak {peak:,.0f} MB")


def ycsb(bed: Testbed, plan: Plan) -> Figures:
    def load(side: str, workload: str, target: Target, seconds: float) -> Run:
        report = send([target.leader], workload=workload, keys=records[side], connections=CONNECTIONS, duration=seconds)
        # The next run must know the number of records, so that each insert adds a new one.
        records[side] = report["records"]
        return run_of(report)

    cluster, count = bed.cluster(), plan.count(100_000, quick=20_000)
    stores = {"kv": store_of(cluster), "Redis": bed.redis()}
    records = dict.fromkeys(stores, count)
    for store in stores.values():
        send([store().leader], workload="c", keys=count, connections=CONNECTIONS, fill=True, requests=1_000)
    settle(cluster, 10 if plan.is_quick else 60)
    for workload, title in YCSB.items():
        sides = {side: (store, partial(load, side, workload)) for side, store in stores.items()}
        figure = compare_metered(f"ycsb/{workload}", f"{workload.upper()}: {title}", plan, sides)
        for side, run in figure.median_runs.items():
            times = (f"{name} {ms['p50']:.2f} / {ms['p99']:.2f}" for name, ms in run.latencies.items())
            figure.detail += f"\n{side}, p50 / p99 in ms: {', '.join(times)}"
        yield replace(figure, group=f"YCSB on {count:,} records, relative to redis-server with appendfsync always")


measurement = partial(Measurement, rounds=3, seconds=2, disk_bytes=lambda plan: 4e9 * plan.scale)
MEASUREMENTS = [
    replace(REDIS, rounds=3, workloads=[name for name in REDIS.workloads if name != "get-256"]),
    replace(EQUAL_WORK, rounds=3),
    SHARED,
    DELAYED,
    measurement(
        "etcd", "Relative to three etcd nodes (kv over the Redis protocol, etcd over gRPC)", etcd,
        "kvnode kvbench etcd",
        method="Each system is measured at its leader, with 10,000 keys and 256-byte values. kv gets one connection "
        "per client. etcd gets the same number of calls in flight, by default over 8 connections."),
    measurement(
        "spread", "Connections spread over three nodes, relative to all at the leader", spread, "kvnode kvbench",
        method="kvbench opens 64 connections to a cluster with 100,000 keys."),
    measurement(
        "large", "A large data set relative to a small one, with connections at all nodes", large, "kvnode kvbench",
        # Three copies of the keys, half as much again for logs and compactions, and room for the small cluster.
        disk_bytes=lambda plan: 4.5 * large_keys(plan) * (KEY_BYTES + VALUE_BYTES) + 4e9 * plan.scale,
        method="Keys of 32 bytes with values of 256 bytes are loaded in order, and compactions get up to a minute to "
        "finish. Then 64 connections choose keys uniformly, and every GET must find its key. kvbench cuts its values "
        "from a pool of 4 KiB of random printable characters, so values in one block overlap and compress."),
    measurement(
        "ycsb", "YCSB's workloads A to F, compared with redis-server", ycsb, "kvnode kvbench redis-server",
        method="kvbench runs the core workloads on 64 connections. A record is a hash of ten 100-byte fields, and a "
        "sorted set is the index for scans. kv's leader and Redis get the same commands, and both sync every write."),
]

"""The sections of scripts/bench. Each starts its own servers in `folder`, and returns its raw figures."""

import contextlib
import functools
import pathlib
import sys
import time
import typing

import redis_loads
from alternation import alternate
from bench_meter import etcd_target, kv_target, redis_target, run_kvbench, run_kvbench_grpc, run_redis_benchmark
from etcd_cluster import etcd_cluster
from local_cluster import ClusterError, say
from page_cache import tables_in_page_cache
from process_usage import resident_bytes
from redis_benchmark import CONNECTIONS, SYNC_ALWAYS, settle, three_nodes
from redis_server import Client, redis_server

KEY_BYTES, VALUE_BYTES = 32, 256
SMALL_KEYS = 100_000
ETCD_KEYS, ETCD_KEY_BYTES, ETCD_CONNECTIONS = 10_000, 16, 8
WARMUP_SHARE = 0.25
MIXES = {"get": "get=1", "set": "put=1"}
# The order that YCSB recommends: the workloads that add records come last.
YCSB_ORDER = "abcfde"


class Plan(typing.NamedTuple):
    rounds: int
    # The length of one run.
    seconds: float
    keys: int
    records: int
    settleSecondsMax: float


FULL = Plan(rounds=3, seconds=2, keys=10_000_000, records=100_000, settleSecondsMax=60)
QUICK = Plan(rounds=1, seconds=1, keys=1_000_000, records=20_000, settleSecondsMax=10)


def progress(text):
    say(f"  {text}", sys.stderr)


def compare(title, plan, sides):
    """Warms the named sides up, and then alternates between them. The first side is the one that is judged.

    Each side is a function of the seconds to run.
    """
    progress(title)
    for side in sides.values():
        side(plan.seconds * WARMUP_SHARE)
    results = alternate(plan.rounds, *(functools.partial(side, plan.seconds) for side in sides.values()))
    return [{"name": name, "runs": runs} for name, runs in zip(sides, results)]


@contextlib.contextmanager
def redis_peer(folder, arguments):
    with redis_server(*arguments, parent=folder) as port:
        try:
            yield redis_target(port)
        finally:
            # This ends the child process that may be rewriting the log, which would outlive a killed server.
            with contextlib.suppress(ClusterError), contextlib.closing(Client(port, timeout=5)) as client:
                client.call(b"CONFIG", b"SET", b"appendonly", b"no")


def strings(keys, key_bytes=KEY_BYTES):
    return ["--keys", keys, "--key-size", key_bytes, "--value-size", VALUE_BYTES]


def load_strings(cluster, keys, key_bytes=KEY_BYTES):
    """Writes every key once, as `kvbench cluster --fill` does."""
    return run_kvbench(kv_target(cluster), *strings(keys, key_bytes), "--mix", MIXES["set"], "--distribution", "sequential",
                       "--requests", keys, "--connections", CONNECTIONS, "--pipeline", 16)


def string_side(cluster, command, keys, spread=False, key_bytes=KEY_BYTES, connections=CONNECTIONS):
    return lambda seconds: run_kvbench(kv_target(cluster, spread), *strings(keys, key_bytes), "--mix", MIXES[command],
                                       "--connections", connections, "--duration", seconds)


def peak_resident_bytes(pid):
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) * 1024


def redis_benchmark_side(find_target, load):
    """redis-benchmark runs a number of requests, so the rate of the run before determines that number."""
    least, rate = 4 * load.connections * load.pipeline, None

    def run(seconds):
        nonlocal rate
        requests = load.requests / 20 if rate is None else rate * seconds
        found = run_redis_benchmark(find_target(), load._replace(requests=max(least, round(requests))))
        rate = found["opsPerSecond"]
        return found

    return run


def measure_redis(folder, plan):
    with (three_nodes(folder / "kv") as cluster, redis_peer(folder, SYNC_ALWAYS) as synced,
          redis_peer(folder, redis_loads.NO_PERSISTENCE) as memory):
        for target in (kv_target(cluster), synced, memory):
            redis_loads.FILL.run(target.ports[0])
        comparisons = {}
        for name in ("set-64", "set-256", "set-pipelined", "set-single", "get-64", "get-pipelined", "get-single"):
            load = redis_loads.LOADS[name]
            peer = synced if load.peer == redis_loads.SYNCED else memory
            comparisons[name] = compare(load.title, plan, {"kv": redis_benchmark_side(lambda: kv_target(cluster), load),
                                                           "Redis": redis_benchmark_side(lambda: peer, load)})
    return {"comparisons": comparisons}


def measure_etcd(folder, plan):
    with three_nodes(folder / "kv") as cluster, etcd_cluster(folder) as etcd:
        load_strings(cluster, ETCD_KEYS, ETCD_KEY_BYTES)
        etcd.fill(ETCD_KEYS, VALUE_BYTES)

        def etcd_side(operation, clients):
            return lambda seconds: run_kvbench_grpc(
                etcd_target(etcd), operation, "--call", f"etcd-{operation}", *strings(ETCD_KEYS, ETCD_KEY_BYTES),
                "--in-flight", clients, "--connections", ETCD_CONNECTIONS, "--duration", seconds)

        return {"comparisons": {
            operation: compare(f"{operation}s, {clients} clients", plan, {
                "kv": string_side(cluster, command, ETCD_KEYS, key_bytes=ETCD_KEY_BYTES, connections=clients),
                "etcd": etcd_side(operation, clients)})
            for operation, command, clients in (("get", "get", 64), ("put", "set", 256))}}


def measure_spread(folder, plan):
    with three_nodes(folder / "kv") as cluster:
        load_strings(cluster, SMALL_KEYS)
        return {"comparisons": {
            command: compare(command.upper(), plan, {"spread": string_side(cluster, command, SMALL_KEYS, spread=True),
                                                     "at the leader": string_side(cluster, command, SMALL_KEYS)})
            for command in MIXES}}


def measure_large(folder, plan):
    with three_nodes(folder / "large") as large, three_nodes(folder / "small") as small:
        load_strings(small, SMALL_KEYS)
        progress(f"loading {plan.keys:,} keys")
        leader = large.wait_leader()
        load = load_strings(large, plan.keys)
        memory = {"afterLoading": resident_bytes(leader.pid)}
        progress(f"loaded in {load['seconds']:.0f} s; waiting up to {plan.settleSecondsMax:.0f} s for compactions")
        began = time.monotonic()
        stored = {"isSettled": settle(large, plan.settleSecondsMax), "settleSeconds": round(time.monotonic() - began, 1),
                  "writtenBytes": plan.keys * (KEY_BYTES + VALUE_BYTES), "tableBytes": leader.metric("kv_table_bytes"),
                  "memtableBytes": leader.metric("kv_memtable_bytes")}

        def compare_sizes(command, title):
            return compare(title, plan, {"large": string_side(large, command, plan.keys, spread=True),
                                         "small": string_side(small, command, SMALL_KEYS, spread=True)})

        comparisons = {"get-as-loaded": compare_sizes("get", "GET, with the page cache as loading left it")}
        with tables_in_page_cache(leader) as stored["isLocked"]:
            comparisons["get"] = compare_sizes("get", "GET, with the leader's tables in the page cache")
        memory["afterReads"] = resident_bytes(leader.pid)
        comparisons["set"] = compare_sizes("set", "SET")
        memory["peak"] = peak_resident_bytes(leader.pid)
    return {"comparisons": comparisons, "load": load, "leaderBytes": memory, "stored": stored}


class YCSBStore:
    """A store under YCSB's workloads. It remembers the number of records, so that each insert adds a new one."""

    def __init__(self, find_target, records):
        self.find_target = find_target
        self.records = records

    def run(self, workload, *words):
        run = run_kvbench(self.find_target(), "--workload", workload, "--keys", self.records, "--connections", CONNECTIONS, *words)
        self.records = run["records"]
        return run

    def side(self, workload):
        return lambda seconds: self.run(workload, "--duration", seconds)


def measure_ycsb(folder, plan):
    with three_nodes(folder / "kv") as cluster, redis_peer(folder, SYNC_ALWAYS) as redis:
        stores = {"kv": YCSBStore(lambda: kv_target(cluster), plan.records), "Redis": YCSBStore(lambda: redis, plan.records)}
        progress(f"loading {plan.records:,} records")
        for store in stores.values():
            store.run("c", "--fill", "--requests", 1_000)
        settle(cluster, plan.settleSecondsMax)
        return {"comparisons": {
            workload: compare(f"workload {workload.upper()}", plan, {name: store.side(workload) for name, store in stores.items()})
            for workload in YCSB_ORDER}}


class Section(typing.NamedTuple):
    measure: typing.Callable
    # The Debian package of each program that the section needs.
    packages: dict


SECTIONS = {
    "redis": Section(measure_redis, {"redis-server": "redis-server", "redis-benchmark": "redis-tools"}),
    "etcd": Section(measure_etcd, {"etcd": "etcd-server"}),
    "spread": Section(measure_spread, {}),
    "large": Section(measure_large, {}),
    "ycsb": Section(measure_ycsb, {"redis-server": "redis-server"}),
}


def disk_bytes_needed(names, plan):
    """Three copies of the keys, half as much again for logs and compactions, and room for the smaller sections."""
    return 4e9 + (4.5 * plan.keys * (KEY_BYTES + VALUE_BYTES) if "large" in names else 0)

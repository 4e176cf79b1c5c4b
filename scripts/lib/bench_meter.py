"""Run one load for scripts/bench, and measure which processes used the processors meanwhile."""

import itertools
import os
import pathlib
import resource
import typing

from kvbench import kvbench
from local_cluster import ClusterError
from process_usage import processor_seconds
from redis_server import Client

# With a repeated seed, each round would read the blocks that the round before left in the cache.
SEEDS = itertools.count(1)


class Target(typing.NamedTuple):
    """The ports that receive a load, and the process ids of the servers by role."""

    ports: list
    processes: dict


def kv_target(cluster, spread=False):
    leader = cluster.wait_leader()
    for node in cluster.nodes:
        if not node.pid:
            raise ClusterError(f"node {node.id} exited; its log ends with\n{node.log_tail()}")
    followers = [node for node in cluster.nodes if node is not leader]
    return Target([node.resp for node in ([leader, *followers] if spread else [leader])],
                  {"leader": [leader.pid], "followers": [node.pid for node in followers]})


def etcd_target(etcd):
    leader = etcd.leader()
    pids = {port: process.pid for port, process in zip(etcd.clients, etcd.processes)}
    return Target([leader], {"leader": [pids.pop(leader)], "followers": list(pids.values())})


def redis_target(port):
    client = Client(port)
    try:
        fields = dict(line.split(":", 1) for line in client.call(b"INFO", b"server").decode().splitlines() if ":" in line)
    finally:
        client.close()
    return Target([port], {"server": [int(fields["process_id"])]})


def seconds_by_role(target):
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    # The kernel counts only children that have ended, and the servers outlive the load.
    return {**{role: sum(map(processor_seconds, pids)) for role, pids in target.processes.items()},
            "load generator": children.ru_utime + children.ru_stime}


def machine_ticks():
    """The clock ticks of all processors: working, taken by the hypervisor, and in total."""
    user, nice, system, idle, iowait, irq, softirq, stolen = map(int, pathlib.Path("/proc/stat").read_text().split()[1:9])
    working = user + nice + system + irq + softirq
    return working, stolen, working + stolen + idle + iowait


def metered(target, load):
    """The figures that `load` returns, with the processor time per operation and the machine's use added."""
    before, ticks = seconds_by_role(target), machine_ticks()
    run = load()
    working, stolen, total = (now - then for now, then in zip(machine_ticks(), ticks))
    cpu = {role: round((seconds - before[role]) * 1e6 / run["operations"], 2) for role, seconds in seconds_by_role(target).items()}
    own = sum(cpu.values()) * run["operations"] / 1e6 * os.sysconf("SC_CLK_TCK")
    shares = {"busy": working, "stolen": stolen, "otherProcesses": max(0, working - own)}
    return {**run, "cpuMicroseconds": cpu, **{name: round(part / max(total, 1), 3) for name, part in shares.items()}}


def run_redis_benchmark(target, load):
    def run():
        found = load.run(target.ports[0])
        return {"operations": load.requests, "opsPerSecond": found["rps"], "medianMilliseconds": found["p50_latency_ms"]}

    return metered(target, run)


def run_kvbench(target, *words):
    """Runs `kvbench cluster`. Every request must succeed, and every read must find its key."""
    def run():
        endpoints = ",".join(f"127.0.0.1:{port}" for port in target.ports)
        report = successful_report("cluster", "--endpoints", endpoints, "--seed", next(SEEDS), "--timeout", 60, *words)
        absent = sum(kind["absent"] for kind in report["kinds"])
        if absent:
            raise ClusterError(f"{absent:,} of {report['operations']:,} operations did not find a key that was written before")
        return {"operations": report["operations"], "opsPerSecond": report["opsPerSecond"], "seconds": report["seconds"],
                "latencyMicroseconds": {kind["kind"]: kind["latencyMicroseconds"] for kind in report["kinds"]},
                # A last, partial second would look like a drop.
                "timeline": [second["operations"] for second in report["timeline"][:int(report["seconds"] + 0.02)]],
                **({"records": report["records"]} if "records" in report else {})}

    return metered(target, run)


def run_kvbench_grpc(target, operation, *words):
    def run():
        report = successful_report("grpc", "--endpoint", f"127.0.0.1:{target.ports[0]}", *words)
        return {"operations": report["operations"], "opsPerSecond": report["opsPerSecond"], "seconds": report["seconds"],
                "latencyMicroseconds": {operation: report["latencyMicroseconds"]}}

    return metered(target, run)


def successful_report(*words):
    # A warm-up inside the run would use processor time for operations that are not counted.
    report, code, complaint = kvbench(*map(str, words), "--warmup", "0", timeout=3_600)
    if code != 0 or report["failed"]:
        raise ClusterError(f"kvbench {' '.join(map(str, words))} failed: {report.get('failures') or complaint}")
    return report

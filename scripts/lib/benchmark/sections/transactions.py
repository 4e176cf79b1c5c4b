"""Measure transactions across groups. The same three nodes run each load with one group, and then with four."""

import hashlib
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from statistics import median

from app_catalog import APPS, QUEUES, install_package
from benchmark.comparison import Runs, figure_of
from benchmark.figure import RATIO, Figure, Run, median_run
from benchmark.loads import CONNECTIONS, RedisLoad, kvbench, output_of, run_of
from benchmark.machine import metered
from benchmark.measurement import Figures, Measurement, Plan, progress
from benchmark.paced_load import paced_load
from benchmark.sections.messaging import JOB_KEYS, JOB_SCRIPT
from benchmark.testbed import QUIET, Target, Testbed, expect, node_metrics
from local_cluster import ClusterError, LocalCluster
from placement import coordinator, group_of, layout, wait_for_rest

GROUPS, SHARDS = 4, 16
ONE, FOUR = "one group", "four groups"
# These keys are in the second and the last quarter of the slots, so neither is in the coordinator's group.
PAIR = (b"c", b"a")
VALUE = b"v" * 32
JOB_ARGUMENTS = [b"%d" % len(JOB_KEYS), *map(str.encode, JOB_KEYS), VALUE]
JOB = [b"EVALSHA", hashlib.sha1(JOB_SCRIPT).hexdigest().encode(), *JOB_ARGUMENTS]
PLAIN_RATE = 2_000
# A write that is answered this soon after the coordinator's failure met no lock: shards resolve only after 50 ms.
UNLOCKED_MILLISECONDS_MAX = 30
ATTEMPTS_MAX = 8


def load_job_script(bed: Testbed, port: int) -> None:
    expect(bed.client(port).call(b"EVAL", JOB_SCRIPT, *JOB_ARGUMENTS), VALUE, "EVAL")


def declared(bed: Testbed, plan: Plan, target: Target, seconds: float) -> Run:
    client, sets = bed.client(target.leader), [[b"SET", key, VALUE] for key in PAIR]
    requests = [*(("SET", [one], "+OK") for one in sets), ("EXEC", [[b"MULTI"], *sets, [b"EXEC"]], ["*", "+OK", "+OK"])]
    times: dict[str, list[float]] = {"SET": [], "EXEC": []}
    for name, commands, reply in requests:
        end = time.perf_counter() + seconds / len(requests)
        while (began := time.perf_counter()) < end:
            expect(client.ask(commands)[-1], reply, name)
            times[name].append(1_000 * (time.perf_counter() - began))
    count = sum(map(len, times.values()))
    return Run(count / seconds, count, {name: {"p50": median(found)} for name, found in times.items()})


def declared_figures(name: str, plan: Plan, runs: Runs) -> Figures:
    times = {side: [median_run(found).latencies[one]["p50"] for one in ("EXEC", "SET")] for side, found in runs.items()}
    detail = "; ".join(f"{side}: {ours:.3f} ms, SET {peer:.3f} ms" for side, (ours, peer) in times.items())
    ours, peer = times[FOUR]
    yield Figure(name, "MULTI over two groups, median relative to SET", ours / peer, RATIO, detail, ours, peer)


def scripts(bed: Testbed, plan: Plan, target: Target, seconds: float) -> Run:
    load_job_script(bed, target.leader)
    load = RedisLoad([word.decode() for word in JOB], keys=1)
    # The first call also finds the number of requests, which must not count as processor time.
    load(target, seconds / 4)
    return metered(load)(target, seconds)


def bullmq(workers: int, bed: Testbed, plan: Plan, target: Target, seconds: float) -> Run:
    install_package(QUEUES, "bullmq")
    url = f"redis://127.0.0.1:{target.leader}"
    return Run(float(output_of(QUEUES.folder / "bin/python3", APPS / "bullmq_rate.py", url, workers, seconds)))


def rate_figures(title: str, name: str, plan: Plan, runs: Runs) -> Figures:
    yield figure_of(name, title, runs, is_paired=False)


def bystanders(bed: Testbed, plan: Plan, target: Target, seconds: float) -> Run:
    """The latencies of the plain requests, with the rate of the jobs."""
    load_job_script(bed, target.leader)
    with paced_load(target.leader, JOB, plan.rate) as jobs:
        # With all nodes as endpoints, the same share of requests is forwarded with one group and with four.
        report = kvbench("cluster", target.ports, rate=PLAIN_RATE, connections=48, duration=seconds, warmup=0.3)
    return Run(jobs.rate, latencies=run_of(report).latencies)


def bystander_figures(name: str, plan: Plan, runs: Runs) -> Figures:
    sides = {side: median_run(found) for side, found in runs.items()}
    is_behind = any(run.rate < 0.9 * plan.rate for run in sides.values())
    problem = f"the jobs did not reach {plan.rate:,} per second; lower --rate" if is_behind else ""
    for kind, command in (("get", "GET"), ("put", "SET")):
        p99 = {side: run.latencies[kind]["p99"] for side, run in sides.items()}
        detail = "; ".join(f"{side}: {p99[side]:.2f} ms at {run.rate:,.0f} jobs/s" for side, run in sides.items())
        title = f"p99 of {command} on other keys during job scripts"
        yield Figure(f"{name}:{kind}", title, p99[FOUR] / p99[ONE], RATIO, detail, p99[FOUR], p99[ONE], problem)


@dataclass(frozen=True)
class Workload:
    load: Callable[[Testbed, Plan, Target, float], Run]
    figures: Callable[[str, Plan, Runs], Figures]

    def run(self, bed: Testbed, plan: Plan, cluster: LocalCluster) -> list[Run]:
        first = coordinator(cluster)
        others = [node for node in cluster.nodes if node is not first]
        pids = {"coordinator": [first.pid], "others": [node.pid for node in others]}
        target = Target([node.resp for node in (first, *others)], pids)
        with bed.part() as part:
            return [self.load(part, plan, target, plan.seconds) for _ in range(plan.rounds)]


def divide(cluster: LocalCluster) -> None:
    cluster.kvctl("config", "set", "placement.shards_per_group", SHARDS // GROUPS)
    groups = wait_for_rest(cluster).groups
    if len(groups) != GROUPS or len({group_of(groups, key).id for key in PAIR}) != len(PAIR):
        raise ClusterError(f"the shards were not divided into quarters:\n{cluster.kvctl('placement', 'status')}")


def round_counts(cluster: LocalCluster) -> list[float]:
    """The rounds, passes and jobs so far. They are zero if the nodes do not report them."""
    try:
        return [sum(node_metrics(cluster, f"kv_transaction_{name}_total")) for name in ("rounds", "passes", "jobs")]
    except ClusterError:
        return [0, 0, 0]


def lock_milliseconds(bed: Testbed, cluster: LocalCluster, fault: signal.Signals) -> float:
    """The time from the coordinator's failure until the jobs' slots take writes, in groups that other nodes lead."""
    victim, groups = coordinator(cluster), layout(cluster).groups
    other = next(node for node in cluster.nodes if node is not victim)
    probes = []
    for key in {group_of(groups, key.encode()).id: key.encode() for key in JOB_KEYS}.values():
        if 0 in (group := group_of(groups, key)).shards:
            continue
        if (leader := group.leader) in (0, victim.id):
            cluster.kvctl("member", "transfer-leader", "--group", group.id, "--to", leader := other.id)
        probes.append(partial(bed.client(cluster.node(leader).resp).call, b"SET", b"{%s}probe" % key, VALUE))
    load_job_script(bed, victim.resp)
    command = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(victim.resp), "-c", str(CONNECTIONS), "-l"]
    command += map(bytes.decode, JOB)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT) as jobs:
        try:
            time.sleep(0.5)
            victim.signal(fault)
            began = time.monotonic()
            # The probes must not overtake a lock that is already on its way.
            time.sleep(0.002)
            for probe in probes:
                expect(probe(), "+OK", "SET on a locked slot")
            return 1_000 * (time.monotonic() - began)
        finally:
            jobs.kill()
            victim.signal(signal.SIGCONT)


def lock_figure(bed: Testbed, plan: Plan, cluster: LocalCluster, name: str) -> Figure:
    times = []
    for _ in range(ATTEMPTS_MAX * plan.rounds):
        with bed.part() as part:
            milliseconds = lock_milliseconds(part, cluster, FAULTS[name])
        cluster.start()
        wait_for_rest(cluster)
        if milliseconds > UNLOCKED_MILLISECONDS_MAX:
            times.append(milliseconds)
        if len(times) == plan.rounds:
            title = f"locks after the coordinator is {name}, worst of {len(times)}"
            return Figure(f"transactions/{name}", title, max(times), "ms", f"median {median(times):.0f} ms")
    raise ClusterError(f"the coordinator rarely held a lock when it was {name}; see the nodes' logs for failed jobs")


def across_groups(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({**QUIET, "cluster.shards": str(SHARDS), "placement.divide": "auto"})
    before = {name: WORKLOADS[name].run(bed, plan, cluster) for name in plan.only if name in WORKLOADS}
    progress("  dividing the group")
    divide(cluster)
    # The first job raises the feature level.
    load_job_script(bed, coordinator(cluster).resp)
    for name in before:
        counts = round_counts(cluster)
        runs = {FOUR: WORKLOADS[name].run(bed, plan, cluster), ONE: before[name]}
        rounds, passes, jobs = (now - then for now, then in zip(round_counts(cluster), counts, strict=True))
        for figure in WORKLOADS[name].figures(f"transactions/{name}", plan, runs):
            if rounds:
                figure.detail += f"\n{passes / rounds:.2f} passes and {jobs / rounds:.1f} requests per round"
                figure.more = {"rounds": rounds, "passes": passes, "jobs": jobs}
            yield figure
    yield from (lock_figure(bed, plan, cluster, name) for name in plan.only if name in FAULTS)


WORKLOADS = {
    "declared": Workload(declared, declared_figures),
    "scripts": Workload(scripts, partial(rate_figures, f"job scripts on {CONNECTIONS} connections")),
    "bullmq": Workload(partial(bullmq, CONNECTIONS // 2), partial(rate_figures, "BullMQ's jobs, likewise")),
    "bullmq-single": Workload(partial(bullmq, 1), partial(rate_figures, "BullMQ's jobs, one worker and producer")),
    "bystanders": Workload(bystanders, bystander_figures),
}
FAULTS = {"killed": signal.SIGKILL, "frozen": signal.SIGSTOP}
MEASUREMENTS = [
    Measurement("groups", "Transactions with four groups, next to one group on the same nodes", across_groups,
                "kvnode kvctl kvbench redis-benchmark", rounds=5, seconds=2, workloads=[*WORKLOADS, *FAULTS]),
]

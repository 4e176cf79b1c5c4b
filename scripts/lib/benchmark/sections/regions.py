"""Measure a standby and preferred zones, with a round trip of 80 ms between two sites."""

import contextlib
import math
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median

from benchmark.comparison import Runs, turns
from benchmark.figure import JSON, RATIO, Figure
from benchmark.loads import kvbench, run_of
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import QUIET, Testbed, wait_until
from local_cluster import ClusterError, LocalCluster, Node
from site_load import GroupWriter, group_writers, missing_keys, running
from two_sites import FAR_ZONE, NEAR_ZONES, WAIT_SECONDS_MAX, Distance, Sites, standby_status
from upgrade_load import ask_until_served

KEYS, VALUE_BYTES = 100_000, 256
LAG_RATE = 5_000
SAMPLE_SECONDS = 0.04
WRITER_PAUSE_SECONDS = 0.01
STANDBY, PLAIN = "with a standby", "without"


def writes(nodes: Sequence[Node], plan: Plan, seconds: float, **flags: object) -> JSON:
    ports = [node.resp for node in nodes]
    return kvbench("cluster", ports, keys=plan.count(KEYS), value_size=VALUE_BYTES, mix="put=1", duration=seconds,
                   **flags)


def await_writes(writers: Sequence[GroupWriter]) -> None:
    now = time.time()
    wait_until(lambda: all(one.acknowledged.has_one_after(now) for one in writers), "a write to every group",
               WAIT_SECONDS_MAX)


def loss_of(writers: Sequence[GroupWriter], sites: Sites, node: Node) -> str:
    missing = missing_keys(writers, lambda commands: ask_until_served(sites.cluster, commands, node))
    return f"{len(missing):,} acknowledged writes were lost" if missing else ""


def latency(bed: Testbed, plan: Plan) -> Figures:
    sides = {STANDBY: Sites(bed, QUIET, far_nodes=2), PLAIN: Sites(bed, QUIET, far_nodes=0)}
    sites = sides[STANDBY]
    conditions: dict[str, contextlib.AbstractContextManager[None]] = {
        "following": contextlib.nullcontext(), "frozen": sites.frozen(sites.far), "cut off": sites.distance.severed()}
    for side in sides.values():
        writes(side.near, plan, 1, rate=plan.rate)
    for name, condition in conditions.items():
        sites.await_point(sites.far)
        runs: Runs = {side: [] for side in sides}
        with condition:
            for turn in turns(sides, range(plan.rounds)):
                runs[turn].append(run_of(writes(sides[turn].near, plan, plan.seconds, rate=plan.rate)))
        ours, peer = (median(run.latencies["put"]["p50"] for run in found) for found in runs.values())
        detail = f"{ours:.3f} ms, and {peer:.3f} ms without a standby, at {plan.rate:,} writes per second"
        yield Figure(f"regions/writes:{name}", f"median while the standby is {name}", ours / peer, RATIO, detail,
                     ours, peer)


def lag(bed: Testbed, plan: Plan) -> Figures:
    sites, rate = Sites(bed, QUIET, far_nodes=2), plan.count(LAG_RATE)
    samples: list[float] = []
    # The first second of the load wakes the groups, and is not sampled.
    with ThreadPoolExecutor() as threads:
        began, passed = time.monotonic(), sites.distance.passed_bytes
        load = threads.submit(writes, sites.near, plan, plan.seconds + 1, rate=rate)
        time.sleep(1)
        while time.monotonic() < began + plan.seconds + 1:
            status = standby_status(sites.far[len(samples) % len(sites.far)])
            if "recoveryPointMs" not in status:
                raise ClusterError(f"the standby has no recovery point under load: {status}")
            samples.append(time.time() - int(status["recoveryPointMs"]) / 1_000)
            time.sleep(SAMPLE_SECONDS)
        run = run_of(load.result())
    samples.sort()
    traffic = (sites.distance.passed_bytes - passed) / run.operations
    detail = (f"median {median(samples):.2f} s, worst {samples[-1]:.2f} s, {len(samples)} samples; "
              f"{traffic:.0f} bytes between the sites for each write")
    problem = f"only {run.rate:,.0f} writes per second succeeded" if run.rate < 0.95 * rate else ""
    yield Figure("regions/lag", f"p99 at {rate:,} writes per second", samples[math.ceil(0.99 * len(samples)) - 1], "s",
                 detail, problem=problem)


def takeover(bed: Testbed, plan: Plan) -> Figures:
    times, problem = [], ""
    for _ in range(plan.rounds):
        with bed.part() as part:
            sites = Sites(part, QUIET, far_nodes=2)
            writers = group_writers(sites.cluster)
            steps = [one.write for one in writers]
            writes(sites.near, plan, 0.1, fill=True)
            with running(steps, sites.near, WRITER_PAUSE_SECONDS):
                await_writes(writers)
                sites.await_point(sites.far)
                sites.kill(sites.near)
            began = time.time()
            with running(steps, sites.far, WRITER_PAUSE_SECONDS):
                point = sites.recover()
                await_writes(writers)
            times.append(max(one.acknowledged.first_after(began) for one in writers) - began)
            for one in writers:
                one.forget_after(point)
            problem = problem or loss_of(writers, sites, sites.far[0])
    yield Figure("regions/takeover", f"worst of {len(times)}", max(times), "s", f"median {median(times):.2f} s",
                 problem=problem)


def switch(bed: Testbed, plan: Plan) -> Figures:
    sites = Sites(bed, QUIET, far_nodes=3)
    writers = group_writers(sites.cluster)
    writes(sites.near, plan, 0.1, fill=True)
    pauses, durations = [], []
    with running([one.write for one in writers], sites.cluster.nodes, WRITER_PAUSE_SECONDS):
        for number in range(plan.rounds):
            zones, nodes = (NEAR_ZONES, sites.near) if number % 2 else ([FAR_ZONE], sites.far)
            sites.await_point(nodes)
            await_writes(writers)
            began = time.time()
            sites.await_change("zone", "switch", *zones)
            ended = time.time()
            await_writes(writers)
            durations.append(ended - began)
            pauses.append(max(one.acknowledged.longest_pause(began, ended) for one in writers))
    detail = f"a switch takes {min(durations):.1f} to {max(durations):.1f} s"
    yield Figure("regions/switch", f"worst of {len(pauses)}", max(pauses), "s", detail,
                 problem=loss_of(writers, sites, sites.near[0]))


def preference(bed: Testbed, plan: Plan) -> Figures:
    def separate(cluster: LocalCluster) -> None:
        Distance(bed, cluster.nodes[:2], cluster.nodes[2:])

    cluster = bed.cluster(zones=len(NEAR_ZONES), before_start=separate)
    for name, zones in (("far", NEAR_ZONES[2:]), ("near", NEAR_ZONES[:2])):
        cluster.kvctl("zone", "prefer", *zones, "--wait")
        # Half of the requests go to each near node, of which at most one leads.
        run = run_of(writes(cluster.nodes[:2], plan, plan.seconds, rate=100, connections=16))
        yield Figure(f"regions/set-{name}", f"median with a {name} leader", run.latencies["put"]["p50"], "ms")


measurement = partial(Measurement, programs="kvnode kvctl kvbench")
MEASUREMENTS = [
    measurement("standby", "Latency of writes, relative to no standby", latency, rounds=3, seconds=2),
    measurement("lag", "Age of the standby's recovery point", lag, seconds=20),
    measurement("takeover", "Time from the recovery command to a write in every group", takeover, rounds=2),
    measurement("switch", "Longest pause of a writer during a planned switch of sites", switch, rounds=2),
    measurement("preference", "Latency of SET at two near nodes, whose third voter is far", preference, seconds=3),
]

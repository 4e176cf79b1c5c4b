"""Measure splits of shards, the balance of leaders by load, and the cost of many groups."""

import random
import time
from functools import partial
from statistics import mean, median

from benchmark.figure import COUNT, LIMITS, RATIO, Figure
from benchmark.loads import kvbench, run_of, send_all
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.recorded_writes import RecordedWrites, repeating
from benchmark.sections.scale import KEYS_MIN, PLACED, placed, stored_bytes
from benchmark.testbed import QUIET, Testbed, expect, node_metrics, settle, target_of, wait_until
from local_cluster import ClusterError, LocalCluster
from placement import keys_by_group, layout, wait_for_rest
from process_usage import processor_seconds
from redis_server import Client

UNCLEANED = "kv_foreign_bytes"
DEFAULT_SHARDS = 16
GROWN_NODES = 12
IDLE_REPLICAS = 250
SKEW_WINDOW_SECONDS = 10
# The balance counts as stable after this many windows within the limit, with the same leaders.
STABLE_WINDOWS = 3


def filled(bed: Testbed, cluster: LocalCluster, plan: Plan, keys: int) -> RecordedWrites:
    writes = RecordedWrites()
    writes.fill(bed.client(target_of(cluster).leader), plan.count(keys, least=KEYS_MIN))
    cluster.kvctl("compact", timeout=600)
    return writes


def losses(name: str, writes: RecordedWrites, client: Client) -> Figure:
    detail = f"of {len(writes.acknowledged):,}; {len(writes.errors)} others failed {' '.join(writes.errors[:1])}"
    return Figure(f"splits/lost:{name}", "acknowledged writes lost", writes.count_lost(client), COUNT, detail.strip())


def is_cleaning(cluster: LocalCluster) -> bool:
    return any(node_metrics(cluster, UNCLEANED))


def growth(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster()
    writes, began = filled(bed, cluster, plan, 100_000), time.monotonic()
    with writes.running(target_of(cluster).ports, plan.count(500, least=50)):
        # As the manual advises, so that no data moves twice.
        cluster.kvctl("placement", "pause")
        while len(cluster.nodes) < GROWN_NODES:
            node = cluster.add()
            node.launch()
            cluster.kvctl("member", "add", node.id, f"127.0.0.1:{node.peer}", "--wait")
        cluster.kvctl("placement", "resume")
        groups = wait_for_rest(cluster, plan.seconds + 60).groups
    detail = f"{sum(len(group.shards) for group in groups)} shards in {len(groups)} groups"
    yield Figure("splits/growth-time", "duration", time.monotonic() - began, "s", detail)
    yield losses("growth", writes, bed.client(cluster.nodes[-1].resp))
    # The newest writes are still in memory.
    cluster.kvctl("compact", timeout=600)
    stored = stored_bytes(cluster)
    yield Figure("splits/share", "largest deviation from an even share of the data",
                 max(abs(size / mean(stored) - 1) for size in stored), "of 1",
                 f"{min(stored) / 1e6:.1f} to {max(stored) / 1e6:.1f} MB on each node")


def pause(bed: Testbed, plan: Plan) -> Figures:
    cluster, periods = bed.cluster({**QUIET, "cluster.shards": str(max(DEFAULT_SHARDS, plan.rounds))}), []
    writes = filled(bed, cluster, plan, 100_000)
    with writes.running(target_of(cluster).ports, plan.count(5_000, least=500)):
        calm = time.monotonic()
        time.sleep(2)
        for shard in range(plan.rounds):
            began = time.monotonic()
            cluster.kvctl("shard", "split", shard, "--wait")
            # The followers may split later than the leader.
            time.sleep(0.2)
            periods.append((began, time.monotonic()))
    waits = [1_000 * writes.longest_wait(*period) for period in periods]
    usual = 1_000 * writes.longest_wait(calm + 0.5, calm + 1.5)
    detail = f"{len(waits)} splits; {usual:.0f} ms in a second without one"
    problem = f"a write failed: {writes.errors[0]}" if writes.errors else ""
    yield Figure("splits/pause-median", "median", median(waits), "ms", detail)
    yield Figure("splits/pause-worst", "worst", max(waits), "ms", problem=problem, more={"waits": waits})
    yield losses("pause", writes, bed.client(cluster.nodes[0].resp))


def cleaning(bed: Testbed, plan: Plan) -> Figures:
    def p99() -> float:
        # Few keys, so that these writes add little to the disk use.
        report = kvbench("cluster", [port], mix="put=1", keys=KEYS_MIN, rate=rate, warmup=0.2, duration=plan.seconds)
        return run_of(report).latencies["put"]["p99"]

    # With a single shard, the split makes each node rewrite all its data.
    cluster, rate = bed.cluster({**QUIET, "cluster.shards": "1"}), plan.count(5_000, least=100)
    filled(bed, cluster, plan, 400_000)
    settle(cluster, 10)
    port = target_of(cluster).leader
    usual, before = [p99() for _ in range(plan.rounds)], sum(stored_bytes(cluster))
    cluster.kvctl("shard", "split", 0, "--wait")
    began, during = time.monotonic(), [p99()]
    while is_cleaning(cluster):
        if time.monotonic() > began + 300:
            raise ClusterError(f"cleaning did not end within five minutes; see the metric {UNCLEANED}")
        during.append(p99())
    seconds = time.monotonic() - began
    usual += [p99() for _ in range(plan.rounds)]
    # Cleaning ended during the last run. It works in bursts, which a median would hide.
    ours, peer = mean(during[:-1] or during), mean(usual)
    detail = f"{ours:.2f} ms in {seconds:.0f} s of cleaning, {peer:.2f} before and after, at {rate:,} writes a second"
    yield Figure("splits/cleaning-p99", "p99 of writes, relative to the usual", ours / peer, RATIO, detail, ours, peer,
                 caveat="" if during[:-1] else "cleaning ended within the first run; raise --scale",
                 more={"during": during, "usual": usual})
    after = sum(stored_bytes(cluster))
    yield Figure("splits/disk", "disk use afterwards, relative to before", after / before, RATIO,
                 f"{after / 1e6:.0f} MB instead of {before / 1e6:.0f}", after, before)


def skew(bed: Testbed, plan: Plan) -> Figures:
    cluster = placed(bed, 6, settings={**QUIET, **PLACED})
    groups = layout(cluster).groups
    keys = keys_by_group(groups, KEYS_MIN)
    # One node leads the most popular groups. No group alone exceeds a node's share.
    ranked = sorted(random.Random(1).sample(groups, len(groups)), key=lambda group: group.leader != groups[0].leader)
    counts = {group.id: 200 // (rank + 2) for rank, group in enumerate(ranked, 1)}
    reads = [[b"GET", keys[group][0]] for group, count in counts.items() for _ in range(count)]
    send_all(cluster.nodes[0].resp, ([b"SET", keys[group.id][0], b"x"] for group in groups))
    ratios: list[float] = []
    began, stable, moves = time.monotonic(), 0, 0
    with repeating(lambda client: expect(set(client.ask(reads)), {b"x"}, "GET"), [cluster.nodes[0].resp], 0.1):
        while stable < STABLE_WINDOWS and time.monotonic() < began + plan.seconds:
            leaders = {(group.id, group.leader) for group in groups}
            time.sleep(min(SKEW_WINDOW_SECONDS, plan.seconds))
            groups = layout(cluster).groups
            # Only leaders serve these reads. The nodes' counters are up to a second old, and so would be less exact.
            served = [sum(counts[group.id] for group in groups if group.leader == node.id) for node in cluster.nodes]
            ratios.append(max(served) / mean(served))
            moved = sum((group.id, group.leader) not in leaders for group in groups)
            moves += moved
            stable = stable + 1 if not moved and LIMITS["splits/skew"].allows(ratios[-1]) else 0
    detail = f"{ratios[0]:.2f} at first; {moves} leaders moved in {time.monotonic() - began:.0f} s"
    yield Figure("splits/skew", "relative to the mean", ratios[-1], RATIO, detail, more={"windows": ratios})


def many_groups(bed: Testbed, plan: Plan) -> Figures:
    count = plan.count(IDLE_REPLICAS)
    cluster = bed.cluster({**QUIET, "cluster.shards": str(count), "placement.shards_per_group": "1"})
    if (found := len(wait_for_rest(cluster, 300).groups)) != count:
        raise ClusterError(f"the cluster came to rest with {found} groups instead of {count}")
    # Leaders search for expired keys and deleted collections only in groups that have such data.
    send_all(cluster.nodes[0].resp, ([b"SET", b"ttl:%d" % n, b"x", b"EX", b"86400"] for n in range(10 * count)))
    send_all(cluster.nodes[0].resp, ([b"HSET", b"hash:%d" % n, b"a", b"x"] for n in range(10 * count)))
    # Nothing is flushed, so the restarts replay the log.
    RecordedWrites().fill(bed.client(cluster.nodes[0].resp), plan.count(25_000))
    time.sleep(5)
    before = {pid: processor_seconds(pid) for pid in target_of(cluster).pids}
    time.sleep(plan.seconds)
    percents = sorted(100 * (processor_seconds(pid) - then) / plan.seconds for pid, then in before.items())
    yield Figure("splits/idle-processor", "share of a processor at the busiest node", percents[-1], "%",
                 f"{count} replicas on each node: {', '.join(f'{percent:.2f} %' for percent in percents)}")
    for node, how in zip(cluster.nodes, ("stop", "kill"), strict=False):
        asked = time.monotonic()
        if how == "stop":
            cluster.stop(node.id)
        else:
            cluster.kill(node.id)
        began = time.monotonic()
        node.launch()
        wait_until(node.is_ready, f"node {node.id} to be ready", 120, pause=0.1)
        yield Figure(f"splits/restart:{how}", f"from start to ready, after a {how}", time.monotonic() - began, "s",
                     f"the {how} took {began - asked:.1f} s")


measurement = partial(Measurement, programs="kvnode kvctl")
MEASUREMENTS = [
    measurement("growth", "A default cluster grows from 3 to 12 nodes under load", growth, seconds=240),
    measurement("pause", "The longest wait of a write during a split", pause, rounds=DEFAULT_SHARDS),
    Measurement("cleaning", "Removing the other half's rows after a split", cleaning, "kvnode kvctl kvbench", 3, 2),
    measurement("skew", "Reads at the busiest node under a skewed load (up to five minutes)", skew, seconds=300),
    measurement("many-groups", f"A node with {IDLE_REPLICAS} idle replicas", many_groups, seconds=20),
]

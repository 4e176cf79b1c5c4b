"""Measure how a cluster grows, moves its groups and repairs them.

All nodes share this machine's processors, so the results come from each node's counters rather than from throughput.
scripts/bench-scale prints only the details of these figures, so each detail names its limit.
"""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import mean, median

from benchmark.figure import COUNT, JSON, LIMITS, RATIO, Figure, medians
from benchmark.loads import kvbench, run_of
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Testbed, connect, expect, node_metrics, target_of, wait_until
from local_cluster import ClusterError, LocalCluster
from placement import fill, keys_by_group, layout, wait_for_rest
from redis_server import encoded

PLACED = {"cluster.shards": "48", "placement.shards_per_group": "2", "placement.replicas": "3"}
SENT, LOGGED, PROCESSOR = "kv_snapshot_sent_bytes_total", "kv_log_written_bytes_total", "process_cpu_seconds_total"
REPAIR_AFTER_SECONDS = 30
# With fewer keys, a group might get none.
KEYS_MIN = 1_000


def placed(bed: Testbed, nodes: int, zones: int = 3, settings: dict[str, str] = PLACED) -> LocalCluster:
    cluster = bed.cluster(settings, nodes=nodes, zones=zones)
    wait_for_rest(cluster)
    return cluster


def fill_tables(cluster: LocalCluster, plan: Plan, keys: int) -> int:
    keys = plan.count(keys, least=KEYS_MIN)
    fill(cluster, keys, 1_024, pipeline=200)
    cluster.kvctl("compact", timeout=600)
    return keys


def stored_bytes(cluster: LocalCluster) -> list[float]:
    """The disk space of each node's replicas. A table with two names counts once."""
    # du fails if a file vanishes meanwhile, but still prints the sum.
    return [int(subprocess.run(["du", "-sB1", f"{node.data}/groups"], capture_output=True).stdout.split()[0])
            for node in cluster.nodes]


def load(cluster: LocalCluster, **flags: object) -> JSON:
    return kvbench("cluster", [node.resp for node in cluster.nodes], connections=60, **flags)


def expect_keys(bed: Testbed, cluster: LocalCluster, count: int) -> None:
    client = bed.client(cluster.nodes[0].resp)
    client.socket.settimeout(120)
    expect(client.call(b"DBSIZE"), f":{count}", "DBSIZE")


def node_costs(cluster: LocalCluster, plan: Plan) -> dict[str, list[float]]:
    """The cost of the same writes for each node."""

    def increase(metric: str) -> list[float]:
        before, last[metric] = last.get(metric, [0.0] * len(cluster.nodes)), node_metrics(cluster, metric)
        return [now - then for now, then in zip(last[metric], before, strict=True)]

    last = {LOGGED: node_metrics(cluster, LOGGED)}
    # The nodes idle for seconds while the requests are prepared, which is not a cost of the writes.
    fill(cluster, plan.count(2_000_000, least=KEYS_MIN), 256, pipeline=1_000, on_start=lambda: increase(PROCESSOR))
    # Otherwise the larger clusters would still hold their smaller shares in memory.
    cluster.kvctl("compact", timeout=600)
    costs = {"log": increase(LOGGED), "processor": increase(PROCESSOR), "disk": stored_bytes(cluster)}
    increase(PROCESSOR)
    load(cluster, mix="put=1", requests=plan.count(50_000, least=KEYS_MIN))
    return {**costs, "single": increase(PROCESSOR)}


def share(bed: Testbed, plan: Plan) -> Figures:
    costs = {}
    for nodes in (3, 6, 12):
        with bed.part() as part:
            costs[nodes] = node_costs(placed(part, nodes), plan)
    for name, unit, size in (("disk", "MB", 1e6), ("log", "MB", 1e6), ("processor", "s", 1), ("single", "s", 1)):
        title = "processor for single writes at any node" if name == "single" else name
        base, limit = mean(costs[3][name]), LIMITS.get(f"scale/share-{name}")
        for nodes in (6, 12):
            ratios = [cost / (base * 3 / nodes) for cost in costs[nodes][name]]
            detail = (f"{title}: {base / size:.1f} {unit} on each of 3 nodes, {mean(costs[nodes][name]) / size:.1f} "
                      f"on each of {nodes}: {min(ratios):.2f} to {max(ratios):.2f} of 3/N "
                      f"({f'within {limit.max:.0%}' if limit else 'no bound'})")
            deviation = max(abs(ratio - 1) for ratio in ratios)
            yield Figure(f"scale/share-{name}:{nodes}", f"{title}, {nodes} nodes", deviation, "of 1", detail)


def join(bed: Testbed, plan: Plan) -> Figures:
    cluster = placed(bed, 6, zones=0)
    keys = fill_tables(cluster, plan, 200_000)
    stored, sent, node = sum(stored_bytes(cluster)), sum(node_metrics(cluster, SENT)), cluster.add()
    node.launch()
    cluster.kvctl("member", "add", node.id, f"127.0.0.1:{node.peer}", "--wait", timeout=600)
    wait_for_rest(cluster)
    sent = sum(node_metrics(cluster, SENT)) - sent
    expect_keys(bed, cluster, keys)
    if (received := stored_bytes(cluster)[-1]) < 0.85 * stored / 7:
        raise ClusterError(f"the new node got only {received} of {stored} bytes")
    ratio = sent / (stored / 7)
    detail = f"{sent / 1e6:.0f} of {stored / 1e6:.0f} MB moved: {ratio:.2f} of a seventh ({LIMITS['scale/join']})"
    yield Figure("scale/join", "relative to a seventh of the data", ratio, RATIO, detail)


def move(bed: Testbed, plan: Plan) -> Figures:
    cluster, calm, moving = placed(bed, 6), [], []
    fill_tables(cluster, plan, 400_000)
    # Only the ordered moves may run, so that the runs without a move really have none.
    cluster.kvctl("placement", "pause")
    rate = 0.3 * load(cluster, mix="put=1", duration=5)["opsPerSecond"]
    # The length is fixed, because the move's share of it determines the p99.
    write = partial(load, cluster, mix="put=1", rate=rate, warmup=0.2, duration=4)
    threads = bed.enter_context(ThreadPoolExecutor())
    for turn in range(plan.rounds):
        calm.append(run_of(write()).latencies["put"])
        groups = layout(cluster).groups
        group, writing = groups[turn % len(groups)], threads.submit(write)
        time.sleep(0.3)
        # The hardest case: the leader's replica goes to the other node of its zone.
        cluster.kvctl("group", "move", group.id, "--from", group.leader, "--to", (group.leader + 2) % 6 + 1, "--wait")
        if writing.done():
            raise ClusterError("the move outlasted the measurement")
        moving.append(run_of(writing.result()).latencies["put"])
    ours, peer = medians(moving)["max"], medians(calm)["max"]
    detail = (f"longest wait {ours:.1f} ms with a move, {peer:.1f} without, at {rate:,.0f} writes a second "
              f"(median of {plan.rounds}; {LIMITS['scale/move-wait']} more)")
    yield Figure("scale/move-wait", "increase of the longest wait", ours - peer, "ms", detail, ours, peer)
    ours, peer = medians(moving)["p99"], medians(calm)["p99"]
    detail = f"p99 {ours:.2f} ms with a move, {peer:.2f} without: {ours / peer:.2f} ({LIMITS['scale/move-p99']})"
    yield Figure("scale/move-p99", "p99, relative to no move", ours / peer, RATIO, detail, ours, peer)


def steady(bed: Testbed, plan: Plan) -> Figures:
    def replicas() -> set[tuple[int, str, str]]:
        return {(node.id, one["id"], one["replica"]) for node in cluster.nodes for one in node.status(10)["groups"]}

    # The usual pause after a move would hide a placement driver that keeps moving groups.
    cluster = placed(bed, 6, settings={**PLACED, "placement.rest_after_move": "1s"})
    before, report = replicas(), load(cluster, rate=1_000, value_size=2_048, duration=plan.seconds)
    # A replica that left and came back has a new number.
    moves = len(replicas() - before)
    detail = f"{moves} moves during {report['seconds'] / 60:.0f} minutes and {report['operations']:,} requests (none)"
    yield Figure("scale/steady", "moves", moves, COUNT, detail)


def repair(bed: Testbed, plan: Plan) -> Figures:
    cluster = placed(bed, 4, zones=0, settings={**PLACED, "placement.repair_after": f"{REPAIR_AFTER_SECONDS}s"})
    keys, victim = plan.count(plan.repair_gigabytes * 1e9 * 4 / 3 / 16_384, least=KEYS_MIN), cluster.nodes[-1]
    fill(cluster, keys, 16_384, pipeline=16)
    wait_for_rest(cluster)
    held = victim.metric("kv_table_bytes") + victim.metric("kv_memtable_bytes")
    cluster.kill(victim.id)
    began = time.monotonic() + REPAIR_AFTER_SECONDS
    wait_until(lambda: all(victim.id not in group.nodes and len(group.nodes) == 3 for group in layout(cluster).groups),
               "the repair", 930, pause=1)
    wait_for_rest(cluster, 600)
    seconds = time.monotonic() - began
    expect_keys(bed, cluster, keys)
    detail = f"{held / 1e9:.1f} GB replaced {seconds:.0f} s after the repair began ({LIMITS['scale/repair']})"
    yield Figure("scale/repair", "duration", seconds, "s", detail)


def round_trip_microseconds(port: int, words: list[bytes], reply: bytes) -> list[float]:
    request, times = encoded(words), []
    with connect(port) as connection:
        for _ in range(100):
            began = time.perf_counter()
            connection.sendall(request)
            answer = connection.recv(512)
            times.append((time.perf_counter() - began) * 1e6)
            expect(answer, reply, words[0].decode())
    return times


def hop(bed: Testbed, plan: Plan) -> Figures:
    # Releases without placement refuse its settings.
    plain = bed.cluster({} if plan.previous else {"placement.replicas": "all"}, program=plan.previous)
    cluster = placed(bed, 6, settings={"placement.replicas": "3"})
    groups = layout(cluster).groups
    key, followers = keys_by_group(groups, KEYS_MIN)[groups[0].id][0], target_of(plain).followers
    outsiders = [node.resp for node in cluster.nodes if node.id not in groups[0].nodes]
    for words, reply in (([b"SET", key, b"x"], b"+OK\r\n"), ([b"GET", key], b"$1\r\nx\r\n")):
        near, far = [], []
        # Nodes of one kind differ, so all take turns.
        for turn in range(plan.count(60)):
            near += round_trip_microseconds(followers[turn % len(followers)], words, reply)
            far += round_trip_microseconds(outsiders[turn % len(outsiders)], words, reply)
        name, ours, peer = words[0].decode(), median(far), median(near)
        detail = (f"{name} takes {ours:.0f} µs at a node without the group, {peer:.0f} at a follower "
                  f"({LIMITS['scale/hop']} more)")
        yield Figure(f"scale/hop:{name}", name, ours - peer, "µs", detail, ours, peer)


def upgrade(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({"cluster.shards": "48", "placement.replicas": "all"}, nodes=6, zones=3)
    keys = fill_tables(cluster, plan, 100_000)
    sent, before = sum(node_metrics(cluster, SENT)), sum(stored_bytes(cluster))
    cluster.kvctl("placement", "on", "--replicas", 3, "--yes", "--wait", timeout=600)
    wait_for_rest(cluster)
    sent, after = sum(node_metrics(cluster, SENT)) - sent, sum(stored_bytes(cluster))
    expect_keys(bed, cluster, keys)
    if after > 0.6 * before:
        raise ClusterError(f"the upgrade left {after} of {before} bytes on the disks")
    detail = f"{sent:.0f} bytes of data sent (none); six disks hold {after / 1e6:.0f} MB instead of {before / 1e6:.0f}"
    yield Figure("scale/upgrade", "bytes", sent, COUNT, detail)


measurement = partial(Measurement, programs="kvnode kvctl kvbench")
MEASUREMENTS = [
    measurement("share", "The largest deviation of a node from an even share of the same writes", share),
    measurement("join", "Data moved when a seventh node joins", join),
    measurement("move", "Latency of writes while a group changes nodes, at 30 % of the full load", move, rounds=20),
    measurement("steady", "Moves during a steady load (ten minutes by default)", steady, seconds=600),
    measurement("repair", "Replacing the replicas of a dead node (needs 25 GB of disk by default)", repair),
    measurement("hop", "Extra latency at a node without the key's group, compared with a follower", hop),
    measurement("upgrade", "Data sent by `kvctl placement on`", upgrade),
]

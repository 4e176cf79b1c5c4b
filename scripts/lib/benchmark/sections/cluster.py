"""Compare SET and GET on three nodes with Redis on the same disk, and time the election of a new leader."""

import contextlib
import itertools
import selectors
import signal
import time
from dataclasses import replace
from statistics import median

from benchmark.comparison import compare_metered
from benchmark.figure import Figure
from benchmark.loads import RedisLoad
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Testbed, connect, store_of, target_of, wait_until
from local_cluster import ClusterError, LocalCluster
from redis_server import encoded

# The title, the connections and the depth of the pipeline.
SHAPES = {
    "64": ("64 connections", 64, 1),
    "256": ("256 connections", 256, 1),
    "pipelined": ("64 connections, pipelined by 16", 64, 16),
    "single": ("1 connection, median latency", 1, 1),
}
GROUPS = {"set": "Writes, compared with redis-server with appendfsync always",
          "get": "Linearizable reads, compared with redis-server without persistence"}
PROBE_SECONDS, PROBES_MAX, FAILOVER_SECONDS_MAX = 0.005, 512, 30


def filled_cluster(bed: Testbed, plan: Plan, *peer_ports: int) -> tuple[LocalCluster, int]:
    cluster, keys = bed.cluster(), plan.count(100_000, least=256)
    for port in (target_of(cluster).leader, *peer_ports):
        # redis-benchmark chooses keys at random, so this writes 98 % of them.
        RedisLoad(["-t", "set", "-d", "256"], keys, pipeline=16).send(port, 4 * keys)
    return cluster, keys


def redis(bed: Testbed, plan: Plan) -> Figures:
    peers = {"set": bed.redis(), "get": bed.redis(is_synced=False)}
    cluster, keys = filled_cluster(bed, plan, *(peer().leader for peer in peers.values()))
    for name in plan.only:
        command, shape = name.split("-")
        title, connections, pipeline = SHAPES[shape]
        load = RedisLoad(["-t", command, "-d", "256"], keys, pipeline, connections)
        sides = {"kv": (store_of(cluster), load), "Redis": (peers[command], load)}
        figure = compare_metered(f"redis/{name}", f"{command.upper()}, {title}", plan, sides)
        if connections == 1:
            ours, peer = (run.latencies["call"]["p50"] for run in figure.median_runs.values())
            figure = replace(figure, value=ours, unit="ms", ours=ours, peer=peer, detail=f"Redis: {peer:.3f} ms")
        yield replace(figure, group=GROUPS[command])


def seconds_to_write(ports: list[int]) -> float:
    """The time until a node accepts a SET. Each probe has a new connection, because earlier probes may still wait."""
    began = next_probe = time.monotonic()
    nodes = itertools.cycle(ports)
    with selectors.DefaultSelector() as poll, contextlib.ExitStack() as probes:
        while (now := time.monotonic()) < began + FAILOVER_SECONDS_MAX:
            # A probe that fails is a write that was not accepted.
            with contextlib.suppress(OSError):
                if now >= next_probe and len(poll.get_map()) < PROBES_MAX:
                    next_probe += PROBE_SECONDS
                    probe = probes.enter_context(connect(next(nodes)))
                    probe.sendall(encoded([b"SET", b"failover", b"ok"]))
                    poll.register(probe, selectors.EVENT_READ, probe)
                for key, _ in poll.select(max(0, next_probe - time.monotonic())):
                    with poll.unregister(key.fileobj).data as answered:
                        if answered.recv(512).startswith(b"+OK"):
                            return time.monotonic() - began
    raise ClusterError(f"no write was accepted within {FAILOVER_SECONDS_MAX} s")


def failover(bed: Testbed, plan: Plan) -> Figures:
    def has_caught_up() -> bool:
        applied = {(node.group() or {}).get("appliedIndex") for node in cluster.nodes}
        return None not in applied and len(applied) == 1

    (cluster, _), gaps = filled_cluster(bed, plan), []
    for _ in range(plan.rounds):
        leader = cluster.wait_leader()
        survivors = [node.resp for node in cluster.nodes if node is not leader]
        # The survivors must accept writes before the kill, or the time would measure something else.
        seconds_to_write(survivors)
        leader.signal(signal.SIGKILL)
        gaps.append(seconds_to_write(survivors) * 1_000)
        cluster.wait_gone([leader], 10)
        cluster.start(leader.id)
        wait_until(has_caught_up, "the nodes to reach the same applied index", 60)
    yield Figure("cluster/failover", "median", median(gaps), "ms", f"each: {[round(gap) for gap in gaps]}")


REDIS = Measurement(
    "redis", "SET and GET, compared with redis-server", redis, "kvnode redis-server redis-benchmark",
    rounds=5, seconds=2, workloads=[f"{command}-{shape}" for command in GROUPS for shape in SHAPES],
    method="redis-benchmark sends to kv's leader and to one Redis server, with 100,000 keys and 256-byte values. "
    "It repeats one value, which compresses very well.",
)
MEASUREMENTS = [
    REDIS,
    Measurement("failover", "Time from killing the leader to the first accepted write", failover,
                "kvnode redis-benchmark", rounds=10),
]

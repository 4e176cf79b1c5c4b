"""Use every protocol and background job of a scratch cluster at the same time, for scripts/sanitize.

Sanitized nodes are slow, so requests may time out. Each load must still succeed in each phase, and no node may exit.
Redis clients and peers use TLS. Every node must serve direct reads in each phase.
"""

import contextlib
import itertools
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from benchmark.certificates import Certificates
from benchmark.loads import kvbench_command
from benchmark.runner import run_program
from benchmark.testbed import Testbed, target_of
from check_steps import CheckError, eventually, exit_code, need, run, say
from local_cluster import ClusterError, LocalCluster, Node
from redis_server import Client, encoded

PATIENCE_SECONDS = 240
PHASE_SECONDS = 20
LOOPS = 4
# A loop batches its socket calls only if at least four of its connections are ready.
CONNECTIONS_PER_NODE = 8 * LOOPS
BURST_PAUSE_SECONDS = 0.2
DIRECT_READS = "kv_direct_reads_total"
# Small memtables and a small cache bring flushes, compactions and reads from disk.
SETTINGS = {
    "raft.heartbeat": "500ms", "raft.election_timeout": "5s", "request.timeout": "60s", "request.leader_wait": "30s",
    "storage.memtable_bytes": "64KiB", "storage.block_cache_bytes": "1MiB", "threads.loops": str(LOOPS),
    "threads.group_loops": "2", "cluster.shards": "4", "limits.script_time": "10s",
}
SCRIPT = "redis.call('incr', KEYS[1]) return redis.call('rpush', KEYS[2], redis.call('get', KEYS[1]))"
REDIS_COMMANDS = [
    ["-t", "set,get,mset,hset,zadd,lpush,lpop"], ["set", "brief:__rand_int__", "v", "px", "200"],
    ["xadd", "stream", "maxlen", "50", "*", "field", "v"], ["blmove", "jobs", "done", "left", "right", "0.05"],
    ["eval", SCRIPT, "2", "count:__rand_int__", "jobs"], ["scan", "0"], ["publish", "news", "v"], ["info"],
    ["setbit", "bits:__rand_int__", "100000000", "1"],
    # One string that is long enough to be stored and read in parts. These flags replace the usual ones.
    ["-t", "set,get", "-d", "4500000", "-r", "1", "-n", "1", "-c", "1", "-P", "1"],
]
Load = Callable[[Node], list[str]]


def redis(tls: Certificates, words: list[str], node: Node) -> list[str]:
    return ["redis-benchmark", "-h", "127.0.0.1", "-p", str(node.resp), *tls.redis_benchmark_flags,
            *"-q -c 3 -P 2 -n 12 -r 500".split(), *words]


def calls(protocol: str, node: Node, **flags: object) -> list[str]:
    return kvbench_command(protocol, endpoint=f"127.0.0.1:{getattr(node, protocol)}", connections=2, in_flight=8,
                           duration=4, keys=200, value_size=2_000, **flags)


def http(path: str, flags: list[str], node: Node) -> list[str]:
    return ["curl", "-fsS", "--noproxy", "*", *flags, f"http://127.0.0.1:{node.http}{path}"]


OTHER_LOADS: list[Load] = [
    *(partial(calls, "grpc", call=call) for call in ("put", "get", "pipeline")),
    partial(calls, "etcd", workload="update", watch=True, compact_every=2), partial(calls, "etcd", workload="list"),
    partial(http, "/v1/kv/page", ["-X", "PUT", "-d", "v"]), partial(http, "/v1/kv/page", []),
    partial(http, "/metrics", []),
]


def pipeline(turn: int) -> list[list[bytes]]:
    """Writes, reads, or both. All connections share a few keys, so that reads meet writes of other threads."""
    key, other, record = b"shared:%d" % (turn % 7), b"shared:%d" % (turn % 5), b"record:%d" % (turn % 5)
    writes = [[b"SET", key, b"%d" % turn], [b"HSET", record, b"field", b"%d" % turn]]
    reads = [[b"GET", key], [b"MGET", key, other], [b"HGET", record, b"field"]]
    return [writes, reads, writes + reads][turn % 3]


def expect_direct_reads(node: Node, earlier: float) -> None:
    if node.metric(DIRECT_READS) <= earlier:
        raise CheckError(f"node {node.id} served no direct read")


def send_bursts(node: Node, tls: Certificates, is_running: Callable[[], bool]) -> None:
    """Sends a pipeline on every connection before it reads any reply, at least once and until the phase ends."""
    try:
        with contextlib.ExitStack() as stack:
            context, has_written = tls.client_context(), False
            clients = [stack.enter_context(contextlib.closing(Client(node.resp, timeout=PATIENCE_SECONDS, tls=context)))
                       for _ in range(CONNECTIONS_PER_NODE)]
            direct_reads = node.metric(DIRECT_READS)
            for burst in itertools.count():
                pipelines = [(client, pipeline(burst + number)) for number, client in enumerate(clients)]
                for client, commands in pipelines:
                    client.socket.sendall(b"".join(map(encoded, commands)))
                has_written |= "+OK" in [client.read() for client, commands in pipelines for _ in commands]
                time.sleep(BURST_PAUSE_SECONDS)
                if not is_running():
                    break
        if not has_written:
            raise CheckError(f"node {node.id} accepted no SET")
        # A node collects its metrics only about once a second.
        eventually(partial(expect_direct_reads, node, direct_reads))
    except (ClusterError, OSError) as error:
        raise CheckError(f"Redis clients of node {node.id}: {error}") from error


def run_phase(cluster: LocalCluster, tls: Certificates, title: str, administer: Callable[[], object]) -> None:
    say(title)
    deadline = time.monotonic() + PHASE_SECONDS
    loads: list[Load] = [*(partial(redis, tls, words) for words in REDIS_COMMANDS), *OTHER_LOADS]
    with ThreadPoolExecutor(len(loads) + len(cluster.nodes) + 1) as pool:
        administration = pool.submit(administer)

        def is_running() -> bool:
            return time.monotonic() < deadline or not administration.done()

        def repeat(load: Load) -> None:
            nodes = itertools.cycle(cluster.nodes)
            while is_running():
                eventually(lambda: run(*load(next(nodes))), PATIENCE_SECONDS)
                time.sleep(1)

        bursts = [pool.submit(eventually, partial(send_bursts, node, tls, is_running), PATIENCE_SECONDS)
                  for node in cluster.nodes]
        list(pool.map(repeat, loads))
        administration.result()
        for burst in bursts:
            burst.result()
    target_of(cluster)


def exercise(bed: Testbed) -> None:
    tls = Certificates(bed.new_folder("certificates"))
    cluster = bed.cluster(SETTINGS | tls.node_settings, has_etcd=True)

    def kvctl(*commands: str) -> None:
        for command in commands:
            cluster.kvctl(*command.split(), "--timeout", "60s", timeout=PATIENCE_SECONDS)

    def replace_leader() -> None:
        cluster.start(cluster.kill(cluster.wait_leader(PATIENCE_SECONDS).id).id, PATIENCE_SECONDS)

    run(*calls("etcd", cluster.wait_leader(PATIENCE_SECONDS), workload="fill"))
    run_phase(cluster, tls, "one group", lambda: kvctl("changes keep --time 1h", "hot", "shard split 1 --wait"))
    run_phase(cluster, tls, "a second group", lambda: kvctl("group add", "shard move 2 --to 2"))
    run_phase(cluster, tls, "a backup", lambda: kvctl(f"snapshot save {bed.new_folder('backup')}", "compact", "big"))
    run_phase(cluster, tls, "a new leader", replace_leader)


def main() -> None:
    need("redis-benchmark", "curl", "openssl")
    with tempfile.TemporaryDirectory(prefix="kv-mixed-load-") as folder, Testbed(Path(folder)) as bed:
        try:
            exercise(bed)
        except ClusterError as error:
            raise CheckError(str(error)) from error


if __name__ == "__main__":
    run_program(lambda: exit_code(main))

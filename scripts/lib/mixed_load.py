"""Use every protocol and background job of a scratch cluster at the same time, for scripts/sanitize.

Sanitized nodes are slow, so requests may time out. Each load must still succeed in each phase, and no node may exit.
"""

import itertools
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from benchmark.loads import kvbench_command
from benchmark.runner import run_program
from benchmark.testbed import Testbed, target_of
from check_steps import CheckError, eventually, exit_code, need, run, say
from local_cluster import ClusterError, LocalCluster, Node

PATIENCE_SECONDS = 240
PHASE_SECONDS = 20
# Small memtables and a small cache bring flushes, compactions and reads from disk.
SETTINGS = {
    "raft.heartbeat": "500ms", "raft.election_timeout": "5s", "request.timeout": "60s", "request.leader_wait": "30s",
    "storage.memtable_bytes": "64KiB", "storage.block_cache_bytes": "1MiB", "threads.loops": "3",
    "threads.group_loops": "2", "cluster.shards": "4", "limits.script_time": "10s",
}
SCRIPT = "redis.call('incr', KEYS[1]) return redis.call('rpush', KEYS[2], redis.call('get', KEYS[1]))"
REDIS_COMMANDS = [
    ["-t", "set,get,mset,hset,zadd,lpush,lpop"], ["set", "brief:__rand_int__", "v", "px", "200"],
    ["xadd", "stream", "maxlen", "50", "*", "field", "v"], ["blmove", "jobs", "done", "left", "right", "0.05"],
    ["eval", SCRIPT, "2", "count:__rand_int__", "jobs"], ["scan", "0"], ["publish", "news", "v"], ["info"],
]
Load = Callable[[Node], list[str]]


def redis(words: list[str], node: Node) -> list[str]:
    return ["redis-benchmark", "-h", "127.0.0.1", "-p", str(node.resp), *"-q -c 3 -P 2 -n 12 -r 500".split(), *words]


def calls(protocol: str, node: Node, **flags: object) -> list[str]:
    return kvbench_command(protocol, endpoint=f"127.0.0.1:{getattr(node, protocol)}", connections=2, in_flight=8,
                           duration=4, keys=200, value_size=2_000, **flags)


def http(path: str, flags: list[str], node: Node) -> list[str]:
    return ["curl", "-fsS", "--noproxy", "*", *flags, f"http://127.0.0.1:{node.http}{path}"]


LOADS: list[Load] = [
    *(partial(redis, words) for words in REDIS_COMMANDS),
    *(partial(calls, "grpc", call=call) for call in ("put", "get", "pipeline")),
    partial(calls, "etcd", workload="update", watch=True, compact_every=2), partial(calls, "etcd", workload="list"),
    partial(http, "/v1/kv/page", ["-X", "PUT", "-d", "v"]), partial(http, "/v1/kv/page", []),
    partial(http, "/metrics", []),
]


def run_phase(cluster: LocalCluster, title: str, administer: Callable[[], object]) -> None:
    say(title)
    deadline = time.monotonic() + PHASE_SECONDS
    with ThreadPoolExecutor(len(LOADS) + 1) as pool:
        administration = pool.submit(administer)

        def repeat(load: Load) -> None:
            nodes = itertools.cycle(cluster.nodes)
            while time.monotonic() < deadline or not administration.done():
                eventually(lambda: run(*load(next(nodes))), PATIENCE_SECONDS)
                time.sleep(1)

        list(pool.map(repeat, LOADS))
        administration.result()
    target_of(cluster)


def exercise(bed: Testbed) -> None:
    cluster = bed.cluster(SETTINGS, has_etcd=True)

    def kvctl(*commands: str) -> None:
        for command in commands:
            cluster.kvctl(*command.split(), "--timeout", "60s", timeout=PATIENCE_SECONDS)

    def replace_leader() -> None:
        cluster.start(cluster.kill(cluster.wait_leader(PATIENCE_SECONDS).id).id, PATIENCE_SECONDS)

    run(*calls("etcd", cluster.wait_leader(PATIENCE_SECONDS), workload="fill"))
    run_phase(cluster, "one group", lambda: kvctl("changes keep --time 1h", "hot", "shard split 1 --wait"))
    run_phase(cluster, "a second group", lambda: kvctl("group add", "shard move 2 --to 2"))
    run_phase(cluster, "a backup", lambda: kvctl(f"snapshot save {bed.new_folder('backup')}", "compact", "big"))
    run_phase(cluster, "a new leader", replace_leader)


def main() -> None:
    need("redis-benchmark", "curl")
    with tempfile.TemporaryDirectory(prefix="kv-mixed-load-") as folder, Testbed(Path(folder)) as bed:
        try:
            exercise(bed)
        except ClusterError as error:
            raise CheckError(str(error)) from error


if __name__ == "__main__":
    run_program(lambda: exit_code(main))

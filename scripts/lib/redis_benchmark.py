"""Run redis-benchmark against a local three-node cluster and against redis-server on the same disk."""

import contextlib
import csv
import io
import pathlib
import subprocess
import tempfile
import time

from local_cluster import ROOT, ClusterError, LocalCluster
from process_usage import usage
from redis_server import require

CONNECTIONS = 64
SYNC_ALWAYS = ["--appendonly", "yes", "--appendfsync", "always"]
# A cluster counts as settled if its nodes together use less than this share of one processor.
SETTLED_PERCENT_MAX = 20


@contextlib.contextmanager
def bench_folder():
    """A temporary folder next to the build. /tmp may be in memory, where a sync costs nothing."""
    for program in ("redis-server", "redis-benchmark"):
        require(program)
    (ROOT / ".build").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="bench-", dir=ROOT / ".build") as folder:
        yield pathlib.Path(folder)


@contextlib.contextmanager
def three_nodes(folder, program=None):
    """A running cluster of this kvnode program, or of the built one."""
    cluster = LocalCluster(folder)
    cluster.program = program
    try:
        cluster.define(3, "auto", {"logging.level": "warning"})
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


def settle(cluster, seconds_max):
    """Waits for flushes and compactions, and returns whether they finished in time."""
    deadline = time.monotonic() + seconds_max
    while time.monotonic() < deadline:
        _, percent = usage([node.pid for node in cluster.nodes], 0.5)
        if percent < SETTLED_PERCENT_MAX and not any(node.metric("kv_compaction_backlog_bytes") for node in cluster.nodes):
            return True
    return False


def redis_benchmark(port, words, keys, connections, pipeline, requests):
    """Returns `rps` and `p50_latency_ms` of one test. `words` are a command, or the options that select a built-in test."""
    answer = subprocess.run(
        ["redis-benchmark", "-h", "127.0.0.1", "-p", str(port), "-r", str(keys), "-c", str(connections), "-P", str(pipeline),
         "-n", str(requests), "--csv", *words],
        capture_output=True, text=True, timeout=300)
    rows = [row for row in csv.DictReader(io.StringIO(answer.stdout)) if row.get("rps")]
    if answer.returncode != 0 or not rows:
        raise ClusterError(f"redis-benchmark {' '.join(words)} on port {port} failed: {(answer.stdout + answer.stderr).strip()[-400:]}")
    return {name: float(rows[0][name]) for name in ("rps", "p50_latency_ms")}


class OneCommand:
    """A load of one command, which redis-benchmark sends. `data` makes the commands that prepare its keys.

    Two runs of redis-benchmark often draw the same numbers, so that a ZADD or SADD would change nothing. With `is_growing`,
    each run has a slightly larger range, which gives it other keys and elements.
    """

    def __init__(self, words, keys, pipeline=1, data=tuple, is_growing=False):
        self.is_growing = is_growing
        self.words = words
        self.keys = keys
        self.pipeline = pipeline
        self.data = data
        self.last_rates = {}

    def rate(self, port, seconds):
        """redis-benchmark runs a number of requests, so the rate of the run before determines that number."""
        least = 4 * CONNECTIONS * self.pipeline
        if port not in self.last_rates:
            self.run(port, least)
            self.run(port, max(least, self.last_rates[port] * seconds / 5))
        return self.run(port, max(least, self.last_rates[port] * seconds))

    def run(self, port, requests):
        self.keys += self.is_growing
        rate = redis_benchmark(port, self.words, self.keys, CONNECTIONS, self.pipeline, int(requests))["rps"]
        # A run that is shorter than redis-benchmark's clock tick reports an infinite rate.
        self.last_rates[port] = min(rate, requests * 1_000)
        return self.last_rates[port]

"""The redis-benchmark loads with which scripts/bench and scripts/bench-cluster compare kv with Redis."""

import typing

from redis_benchmark import redis_benchmark

VALUE_BYTES = 256
KEYS = 100_000
SYNCED, MEMORY = "redis, appendfsync always", "redis, no persistence"
NO_PERSISTENCE = ["--appendonly", "no"]


class Load(typing.NamedTuple):
    title: str
    command: str
    connections: int
    pipeline: int
    requests: int

    @property
    def peer(self):
        return SYNCED if self.command == "set" else MEMORY

    @property
    def figure(self):
        """The column of redis-benchmark that is compared."""
        return "p50_latency_ms" if self.connections == 1 else "rps"

    def run(self, port):
        return redis_benchmark(port, ["-t", self.command, "-d", str(VALUE_BYTES)], KEYS, self.connections, self.pipeline, self.requests)


LOADS = {
    "set-64": Load("SET, 64 connections", "set", 64, 1, 100_000),
    "set-256": Load("SET, 256 connections", "set", 256, 1, 100_000),
    "set-pipelined": Load("SET, 64 connections, pipelined by 16", "set", 64, 16, 600_000),
    "set-single": Load("SET, 1 connection, median ms", "set", 1, 1, 5_000),
    "get-64": Load("GET, 64 connections", "get", 64, 1, 100_000),
    "get-256": Load("GET, 256 connections", "get", 256, 1, 100_000),
    "get-pipelined": Load("GET, 64 connections, pipelined by 16", "get", 64, 16, 1_000_000),
    "get-single": Load("GET, 1 connection, median ms", "get", 1, 1, 5_000),
}
# redis-benchmark chooses keys at random, so this writes 98 % of them.
FILL = Load("fill", "set", 64, 16, 4 * KEYS)

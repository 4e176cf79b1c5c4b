"""Send loads with kvbench and redis-benchmark."""

import contextlib
import csv
import itertools
import json
import subprocess
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from benchmark.figure import JSON, Run
from benchmark.testbed import Target
from local_cluster import ClusterError, find_program
from redis_server import Client

CONNECTIONS = 64
PERCENTILES = {"p50": "50", "p90": "90", "p99": "99", "p999": "99.9", "p9999": "99.99"}
# redis-benchmark replaces this with a random number of twelve digits.
RANDOM = "__rand_int__"

# A load runs against a target for about the given number of seconds.
Load = Callable[[Target, float], Run]
Commands = Iterable[list[bytes]]


def output_of(*words: object, environment: Mapping[str, str] | None = None) -> str:
    """The output of a program that must succeed."""
    command = [str(word) for word in words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, env=environment)
    if done.returncode != 0:
        raise ClusterError(f"{' '.join(command)} failed: {(done.stdout + done.stderr).strip()[-500:]}")
    return done.stdout


def kvbench_command(mode: str, **flags: object) -> list[str]:
    """`key_size=16` becomes `--key-size 16`, and `fill=True` becomes `--fill`."""
    words = [find_program("kvbench"), mode, "--json"]
    for name, value in flags.items():
        words += ["--" + name.replace("_", "-")] + ([] if value is True else [str(value)])
    return words


def try_kvbench(mode: str, ports: list[int], **flags: object) -> tuple[JSON, str]:
    """The report of kvbench, and its complaint if it or any request failed."""
    flags["endpoint" if mode in ("grpc", "etcd") else "endpoints"] = ",".join(f"127.0.0.1:{port}" for port in ports)
    timeout = 3_600 + float(str(flags.get("duration", 0)))
    done = subprocess.run(kvbench_command(mode, **flags), capture_output=True, text=True, timeout=timeout)
    try:
        report = json.loads(done.stdout)
    except ValueError:
        raise ClusterError(f"kvbench {mode} printed: {(done.stdout + done.stderr).strip()[-500:]}") from None
    if done.returncode == 0 and (mode in ("failover", "etcd") or not report["failed"]):
        return report, ""
    return report, f"kvbench {mode} failed: {report.get('failures') or done.stderr.strip()}"


def kvbench(mode: str, ports: list[int], **flags: object) -> JSON:
    report, complaint = try_kvbench(mode, ports, **flags)
    if complaint:
        raise ClusterError(complaint)
    return report


def run_of(report: JSON) -> Run:
    """Reads a report of `kvbench cluster` or `etcd`, or of `kvbench grpc`, which has a single kind of operation."""
    run = Run(report["opsPerSecond"], report["operations"])
    for kind in report.get("kinds", [report]):
        times = kind["latencyMicroseconds"]
        run.latencies[kind.get("kind", "call")] = {name: times[name] / 1_000 for name in (*PERCENTILES, "max")}
    # A last, partial second would look like a drop.
    run.timeline = [second["operations"] for second in report.get("timeline", [])[:int(report["seconds"] + 0.02)]]
    if "clientBusy" in report:
        run.shares["client"] = report["clientBusy"]
    return run


def kvbench_load(mode: str, **flags: object) -> Load:
    return lambda target, seconds: run_of(kvbench(mode, [target.leader], duration=seconds, **flags))


@dataclass
class RedisLoad:
    """A load that redis-benchmark sends. `words` are a command, or the flags that select a built-in test."""

    words: list[str]
    keys: int
    pipeline: int = 1
    connections: int = CONNECTIONS
    # Two runs often draw the same numbers, so that a ZADD or SADD would change nothing.
    # A slightly larger range for each run gives it other keys and elements.
    is_growing: bool = False
    last_rates: dict[int, float] = field(default_factory=dict)

    def __call__(self, target: Target, seconds: float) -> Run:
        """redis-benchmark runs a number of requests, so the rate of the run before determines that number."""
        store = min(target.pids)
        for share in [1] if store in self.last_rates else [0, 0.2, 1]:
            requests = int(self.last_rates.get(store, 0) * seconds * share)
            run = self.send(target.leader, max(4 * self.connections * self.pipeline, requests))
            self.last_rates[store] = run.rate
        return run

    def send(self, port: int, requests: int) -> Run:
        self.keys += self.is_growing
        text = output_of("redis-benchmark", "-h", "127.0.0.1", "-p", port, "-r", self.keys, "-c", self.connections,
                         "-P", self.pipeline, "-n", requests, "--csv", *self.words)
        rows = [row for row in csv.DictReader(text.splitlines()) if row.get("rps")]
        if not rows:
            raise ClusterError(f"redis-benchmark {' '.join(self.words)} printed no rate: {text[-400:]}")
        # A run that is shorter than redis-benchmark's clock tick reports an infinite rate.
        rate = min(float(rows[0]["rps"]), requests * 1_000)
        return Run(rate, requests, {"call": {"p50": float(rows[0]["p50_latency_ms"])}})


def send_all(port: int, commands: Commands) -> None:
    """Sends the commands in pipelines. None of them may fail."""
    commands = iter(commands)
    with contextlib.closing(Client(port)) as client:
        for first in commands:
            for reply in client.ask([first, *itertools.islice(commands, 10_000 // len(first))]):
                if reply[0] == "-":
                    raise ClusterError(f"{first[0].decode()} on port {port} failed: {reply}")

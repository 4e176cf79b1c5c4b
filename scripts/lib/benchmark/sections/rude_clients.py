"""Measure what rude clients do to the leader of three nodes, and to a client next to them."""

import contextlib
import multiprocessing
import re
import time
import urllib.request
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection

from benchmark.certificates import Certificates
from benchmark.figure import COUNT, RATIO, Figure
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.rude_loads import LOADS, MIB, Load, Stage
from benchmark.testbed import QUIET, Testbed, target_of, term_sum
from local_cluster import ClusterError, LocalCluster
from process_usage import peak_resident_bytes, processor_seconds, raise_file_limit
from redis_server import Client

SETTINGS = {**QUIET, "memory.limit": "1024MiB", "limits.connections": "12000"}
PROBE_PAUSE_SECONDS = 0.005


def probe(client: Client, pid: int, commands: list[list[bytes]], parent: Connection) -> None:
    """Repeats small commands until the parent asks for the longest wait, and for the first error."""
    longest, problem = 0.0, ""
    while not parent.poll(PROBE_PAUSE_SECONDS):
        for words in commands:
            before = processor_seconds(pid)
            reply = client.call(*words)
            longest = max(longest, processor_seconds(pid) - before)
            if isinstance(reply, str) and reply.startswith("-"):
                problem = problem or reply
    parent.send((longest, problem))


@contextlib.contextmanager
def bystander(stage: Stage, pid: int, load: Load) -> Iterator[Callable[[], tuple[float, str]]]:
    """Runs `probe` in a process of its own, so that the load cannot delay it."""
    client = stage.client()
    commands = [[b"GET", b"small"]] + ([] if load.holds_writes else [[b"SET", b"small", b"value"]])
    for _ in range(5):
        client.ask(commands)
    own, other = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=probe, args=(client, pid, commands, other))
    process.start()

    def finish() -> tuple[float, str]:
        own.send(None)
        if not own.poll(90):
            raise ClusterError("the small client got no reply")
        result: tuple[float, str] = own.recv()
        return result

    try:
        yield finish
    finally:
        process.kill()
        process.join()


def longest_turn(cluster: LocalCluster) -> tuple[float, str]:
    """The longest recent turn of any node's home loop, in seconds, and its cause."""
    turns = []
    for node in cluster.nodes:
        with urllib.request.urlopen(f"http://127.0.0.1:{node.http}/metrics", timeout=30) as answer:
            found = re.findall(r'^kv_longest_turn_seconds{reason="(\w+)"} (\S+)', answer.read().decode(), re.MULTILINE)
        turns += [(float(seconds), str(cause)) for cause, seconds in found]
    return max(turns)


def measure(bed: Testbed, plan: Plan, name: str) -> Figures:
    load = LOADS[name]
    certificates = Certificates(bed.new_folder("tls")) if load.has_tls else None
    settings = {**SETTINGS, **load.settings, **(certificates.node_settings if certificates else {})}
    cluster = bed.cluster(settings, has_etcd=True)
    target, terms = target_of(cluster), term_sum(cluster)
    stage = Stage(bed, plan, target.leader, target_of(cluster, "etcd").leader,
                  certificates.client_context() if certificates else None)
    steps = load.steps(stage)
    next(steps)
    with bystander(stage, target.processes["leader"][0], load) as finish:
        start = time.monotonic()
        next(steps, None)
        seconds = time.monotonic() - start
        wait, problem = finish()
    turn, cause = longest_turn(cluster)
    peak, limit = max(map(peak_resident_bytes, target.pids)), int(settings["memory.limit"].removesuffix("MiB")) * MIB
    yield Figure(f"rude/elections:{name}", f"{load.title}: elections", term_sum(cluster) - terms, COUNT,
                 f"it took {seconds:.1f} s")
    yield Figure(f"rude/turn:{name}", "longest turn", 1e3 * turn, "ms", cause)
    yield Figure(f"rude/wait:{name}", "longest wait of a small command", 1e3 * wait, "ms", problem=problem)
    yield Figure(f"rude/memory:{name}", "peak memory, relative to memory.limit", peak / limit, RATIO,
                 f"{peak / MIB:,.0f} MiB")


def rude_clients(bed: Testbed, plan: Plan) -> Figures:
    raise_file_limit()
    for name in plan.only:
        with bed.part() as part:
            yield from measure(part, plan, name)


MEASUREMENTS = [
    Measurement("rude-clients", "Rude clients at the leader", rude_clients, "kvnode redis-server",
                workloads=list(LOADS)),
]

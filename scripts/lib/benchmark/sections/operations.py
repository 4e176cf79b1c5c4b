"""Measure the cost of idling and of monitoring on three nodes, at the default log level."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPConnection
from statistics import median

from benchmark.comparison import compare
from benchmark.figure import Figure, Run
from benchmark.loads import Load, kvbench, kvbench_load, send_all
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Target, Testbed, store_of, target_of
from process_usage import processor_seconds, resident_bytes

# A node answers from a cache if the last scrape is more recent than this.
SCRAPE_DISTANCE_SECONDS = 0.1
# One request of each kind, so that a scrape includes their metrics.
REQUESTS = [("PUT", "/v1/kv/a", "1"), ("GET", "/v1/kv/a"), ("POST", "/v1/kv/a/increment"), ("GET", "/v1/kv?limit=3"),
            ("POST", "/v1/batch", '{"operations": []}'), ("DELETE", "/v1/kv/a"), ("GET", "/health"),
            ("GET", "/v1/kv/none")]


def http(port: int) -> contextlib.closing[HTTPConnection]:
    return contextlib.closing(HTTPConnection("127.0.0.1", port, timeout=10))


def ask(connection: HTTPConnection, method: str, path: str, body: str | None = None) -> bytes:
    connection.request(method, path, body)
    return connection.getresponse().read()


def idle(bed: Testbed, plan: Plan) -> Figures:
    pids = target_of(bed.cluster({})).pids
    time.sleep(5)
    before = {pid: processor_seconds(pid) for pid in pids}
    time.sleep(plan.seconds)
    spent = max(processor_seconds(pid) - before[pid] for pid in pids)
    yield Figure("operations/idle-processor", "share of a processor", 100 * spent / plan.seconds, "%")
    yield Figure("operations/idle-memory", "resident memory", max(map(resident_bytes, pids)) / 1e6, "MB")


def scrape(bed: Testbed, plan: Plan) -> Figures:
    cluster, times, samples = bed.cluster({"cluster.shards": "64"}), [], 0
    for node in cluster.nodes:
        kvbench("cluster", [node.resp], mix="put=40,get=40,delete=20", duration=plan.seconds)
        with http(node.http) as connection:
            for request in REQUESTS:
                ask(connection, *request)
    for node in cluster.nodes:
        with http(node.http) as connection:
            for _ in range(plan.rounds):
                time.sleep(SCRAPE_DISTANCE_SECONDS)
                began = time.perf_counter()
                text = ask(connection, "GET", "/metrics")
                times.append((time.perf_counter() - began) * 1_000)
                samples = max(samples, sum(not line.startswith(b"#") for line in text.splitlines()))
    detail = f"slowest of {len(times)}: {max(times):.2f} ms; {samples:,} samples"
    yield Figure("operations/scrape", "median", median(times), "ms", detail)


def while_scraping(ports: list[int], load: Load, target: Target, seconds: float) -> Run:
    """Runs a load while all nodes are scraped once a second, as Prometheus would."""

    def scrape_all() -> None:
        while not done.wait(1):
            for port in ports:
                with http(port) as connection:
                    ask(connection, "GET", "/metrics")

    done = threading.Event()
    with ThreadPoolExecutor() as threads:
        scraping = threads.submit(scrape_all)
        try:
            run = load(target, seconds)
        finally:
            done.set()
    scraping.result()
    return run


def metrics(bed: Testbed, plan: Plan) -> Figures:
    on, off = bed.cluster({}), bed.cluster({"metrics.requests": "false", "logging.slow_request": "0ms"})
    for node in off.nodes:
        send_all(node.resp, [[b"CONFIG", b"SET", b"slowlog-log-slower-than", b"-1"]])
    for kind in ("put", "get"):
        load = kvbench_load("cluster", mix=f"{kind}=1")
        for cluster in (on, off):
            load(target_of(cluster), plan.seconds / 2)
        yield compare(f"operations/metrics:{kind}", f"{kind}s, 64 connections", plan, {
            "on": (store_of(on), partial(while_scraping, target_of(on, "http").ports, load)),
            "off": (store_of(off), load)})


MEASUREMENTS = [
    Measurement("idle", "The busiest node of a cluster without requests", idle, "kvnode", seconds=30),
    Measurement("scrape", "Time to fetch /metrics from a node with 64 shards", scrape, "kvnode kvbench", rounds=30),
    Measurement("metrics", "Throughput with metrics, slow logs and one scrape per second, relative to none", metrics,
                "kvnode kvbench", rounds=8, seconds=4),
]

"""Measure HTTP with wrk, and compare gRPC with etcd. Keys have 16 bytes."""

import re
from functools import partial
from pathlib import Path

from benchmark.comparison import compare
from benchmark.figure import Run
from benchmark.loads import CONNECTIONS, kvbench_load, output_of, send_all
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Store, Target, Testbed, store_of, target_of
from local_cluster import ClusterError

KEYS, VALUE_BYTES = 10_000, 256
RANDOM_PATH = 'string.format("/v1/kv/%016d", math.random(0, keys - 1))'
# The title, and the arguments of wrk.format in Lua.
REQUESTS = {
    "http-get": ("GET", f'"GET", {RANDOM_PATH}'),
    "http-put": ("PUT", f'"PUT", {RANDOM_PATH}, nil, value'),
    "http-livez": ("/livez, which does no work", '"GET", "/livez"'),
}
# The title, and kvbench's names for the calls to kv and to etcd.
CALLS = {
    "grpc-put": ("put", "put", "etcd-put"),
    "grpc-get": ("linearizable get", "get", "etcd-get"),
    "grpc-pipeline": ("put in a pipeline", "pipeline", "etcd-put"),
    "grpc-health": ("health check, which does no work", "health", "health"),
}


def filled_cluster(bed: Testbed, keys: int, protocol: str) -> Store:
    cluster = bed.cluster()
    send_all(target_of(cluster).leader, ([b"SET", b"%016d" % key, b"v" * VALUE_BYTES] for key in range(keys)))
    return store_of(cluster, protocol)


def wrk(script: Path, target: Target, seconds: float) -> Run:
    url = f"http://127.0.0.1:{target.leader}"
    text = output_of("wrk", "-t", 1, "-c", CONNECTIONS, "-d", f"{max(1, round(seconds))}s", "-s", script, url)
    if "Non-2xx" in text or not (found := re.search(r"Requests/sec:\s*([0-9.]+)", text)):
        raise ClusterError(f"wrk received errors, or printed no rate: {text}")
    return Run(float(found[1]))


def http(bed: Testbed, plan: Plan) -> Figures:
    kv, script = filled_cluster(bed, plan.count(KEYS), "http"), bed.folder / "request.lua"
    for name in plan.only:
        title, arguments = REQUESTS[name]
        script.write_text(f'local keys, value = {plan.count(KEYS)}, string.rep("v", {VALUE_BYTES})\n'
                          f"request = function() return wrk.format({arguments}) end\n")
        yield compare(f"protocols/{name}", title, plan, {"kv": (kv, partial(wrk, script))})


def grpc(bed: Testbed, plan: Plan) -> Figures:
    keys = plan.count(KEYS)
    kv, etcd = filled_cluster(bed, keys, "grpc"), bed.etcd(keys, VALUE_BYTES)
    load = partial(kvbench_load, "grpc", in_flight=64, connections=plan.connections, keys=keys, value_size=VALUE_BYTES,
                   warmup=min(1, plan.seconds))
    for name in plan.only:
        title, ours, peer = CALLS[name]
        sides = {"kv": (kv, load(call=ours)), "etcd": (etcd, load(call=peer))}
        figure = compare(f"protocols/{name}", title, plan, sides)
        p99 = figure.median_runs["kv"].latencies["call"]["p99"]
        busy = max(run.shares["client"] for run in figure.sides["kv"])
        figure.detail += f"; kv's p99 {p99:.1f} ms, its client up to {busy * 100:.0f} % busy"
        yield figure


MEASUREMENTS = [
    Measurement("http", "HTTP on 64 connections", http, "kvnode wrk", rounds=5, seconds=4, workloads=REQUESTS),
    Measurement("grpc", "gRPC with 64 calls in flight, relative to three etcd nodes", grpc, "kvnode kvbench etcd",
                rounds=5, seconds=4, workloads=CALLS),
]

"""Measure a mixed load on one connection, with and without a delay between the nodes."""

import time
from dataclasses import replace
from functools import partial
from statistics import median

from benchmark.comparison import compare, compare_metered
from benchmark.figure import Figure
from benchmark.loads import Load, kvbench, kvbench_load
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Store, Testbed, store_of
from link_relays import Links
from local_cluster import LocalCluster
from two_sites import detour

KEYS, IN_FLIGHT, PINGS = 10_000, 64, 101
ROUND_TRIP_SECONDS = 0.001
MIXED = "script=1,get=2,put=1"
# The title, the mix, and the connections that share the requests in flight.
WORKLOADS = {
    "shared-mix": ("scripts, GET and SET, 1 connection", MIXED, 1),
    "shared-scripts": ("scripts, 1 connection", "script=1", 1),
    "unshared-mix": (f"scripts, GET and SET, {IN_FLIGHT} connections", MIXED, IN_FLIGHT),
}


def load_of(name: str, plan: Plan) -> Load:
    _, mix, connections = WORKLOADS[name]
    return kvbench_load("cluster", mix=mix, keys=plan.count(KEYS), connections=connections,
                        pipeline=IN_FLIGHT // connections, warmup=0)


def filled(store: Store, plan: Plan) -> Store:
    kvbench("cluster", [store().leader], mix=MIXED, keys=plan.count(KEYS), fill=True, requests=1_000)
    return store


def shared(bed: Testbed, plan: Plan) -> Figures:
    stores = {"kv": filled(store_of(bed.cluster()), plan), "Redis": filled(bed.redis(), plan)}
    for name in plan.only:
        sides = {side: (store, load_of(name, plan)) for side, store in stores.items()}
        yield compare_metered(f"shared/{name}", WORKLOADS[name][0], plan, sides)


def separate(bed: Testbed, links: Links, cluster: LocalCluster) -> None:
    routes = [(node, [other for other in cluster.nodes if other is not node]) for node in cluster.nodes]
    detour(bed, links, routes)
    for node, others in routes:
        for other in others:
            links.delay(node.id, other.id, ROUND_TRIP_SECONDS / 2)


def ping_milliseconds(bed: Testbed, port: int) -> float:
    client, times = bed.client(port), []
    for _ in range(PINGS):
        began = time.monotonic()
        client.call(b"PING")
        times.append(time.monotonic() - began)
    return 1_000 * median(times)


def delayed(bed: Testbed, plan: Plan) -> Figures:
    links = Links(pids=dict, is_precise=True)
    bed.callback(links.close)
    cluster = bed.cluster(before_start=partial(separate, bed, links))
    one, other = cluster.nodes[:2]
    added = ping_milliseconds(bed, links.relay(one.id, one.resp, other.id)) - ping_milliseconds(bed, one.resp)
    yield Figure("delayed/round-trip", "the time that the idle relay adds to a round trip", added, "ms")
    stores = {"delayed": filled(store_of(cluster), plan), "direct": filled(store_of(bed.cluster()), plan)}
    for name in plan.only:
        sides = {side: (store, load_of(name, plan)) for side, store in stores.items()}
        yield compare(f"delayed/{name}", WORKLOADS[name][0], plan, sides)


SHARED = Measurement(
    "shared", "A shared connection, relative to redis-server with appendfsync always", shared,
    "kvnode kvbench redis-server", rounds=3, seconds=1, workloads=list(WORKLOADS),
    method="kvbench keeps 64 requests in flight at the leader, on 10,000 keys with 256-byte values. The mix is 25 % "
    "scripts, 50 % GET and 25 % SET, in random order. The script reads one key and replaces its value.",
)
DELAYED = replace(
    SHARED, name="delayed", title="A round trip of 1 ms between the nodes, relative to no delay", run=delayed,
    programs="kvnode kvbench",
    method=f"{SHARED.method} A relay delays each direction between two nodes by at least 0.5 ms, and shares the "
    "processors with them. Clients connect directly.",
)

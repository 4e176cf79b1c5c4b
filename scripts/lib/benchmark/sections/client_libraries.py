"""Compare kv with Valkey for clients that send all requests over one connection."""

from functools import partial

from app_catalog import APPS, GLIDE, QUEUES, Environment, install_package
from benchmark.comparison import compare_metered
from benchmark.figure import Run
from benchmark.loads import Load, RedisLoad, output_of
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.sections.equal_work import WORKLOADS as EQUAL_WORKLOADS
from benchmark.sections.equal_work import choose_peer, replicated
from benchmark.testbed import QUIET, Target, Testbed, store_of

COPIES, IN_FLIGHT = 3, 64
TITLES = {
    "piped-scripts": f"redis-benchmark, {IN_FLIGHT} scripts in flight",
    "glide": "GLIDE, 100 tasks that alternate a script and a GET",
    "add-bulk": "BullMQ, addBulk of 2,000 jobs",
}


def run_program(environment: Environment, package: str, program: str, target: Target, seconds: float) -> Run:
    install_package(environment, package)
    rate = float(output_of(environment.folder / "bin/python3", APPS / program, target.leader, seconds))
    return Run(rate, round(rate * seconds))


def clients(bed: Testbed, plan: Plan) -> Figures:
    loads: dict[str, Load] = {
        "piped-scripts": RedisLoad(EQUAL_WORKLOADS["many-scripts"][-1], plan.count(100_000, least=256), IN_FLIGHT, 1),
        "glide": partial(run_program, GLIDE, "valkey-glide", "glide_rate.py"),
        "add-bulk": partial(run_program, QUEUES, "bullmq", "bullmq_bulk_rate.py"),
    }
    peer, program = choose_peer()
    stores = {"kv": store_of(bed.cluster(QUIET, nodes=COPIES)), peer: replicated(bed, program, COPIES, None)}
    for name in plan.only:
        sides = {side: (store, loads[name]) for side, store in stores.items()}
        yield compare_metered(f"clients/{name}", TITLES[name], plan, sides)


CLIENTS = Measurement(
    "clients", "Clients with one connection: kv and Valkey with three synced copies", clients,
    "kvnode redis-server redis-benchmark", rounds=5, seconds=2, workloads=list(TITLES),
    method="Each client has one connection, to kv's leader or to the primary. GLIDE and BullMQ are the Python "
    "packages. Every server syncs every write, but the primary does not wait for its replicas. The peer is "
    "valkey-server if that is on PATH, and redis-server otherwise.",
)

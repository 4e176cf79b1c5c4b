"""Divide the tests into parts, each run by one process, and decide which parts may run at the same time."""

import collections
import ctypes.util
import dataclasses
import os

END_TO_END = "EndToEndTests"
SIMULATION = "simulation"
# These tests compute for minutes. They would take all threads from tests that wait for sockets in the same process.
COMPUTING = {
    "CrashTests", "FuzzTests", "KVBenchTests", "KVCollectionsTests", "KVPlacementTests", "KVRaftTests",
    "KVReplicationTests", "KVScriptTests", "KVShardTests", "KVStandaloneTests", "KVStorageTests", "SimulationTests",
}
# The objects of a node refer to each other, so a process keeps a few MB for each node that it has simulated.
CLUSTER_SIMULATIONS = "SimulationTests"
CLUSTER_PARTS = 8
# This suite keeps seven nodes busy. Next to other clusters, their groups would lose one leader after another.
ALONE = "long runs in short"
# A seed repeats a run only if dictionaries always have the same order.
REPEATABLE = {"SWIFT_DETERMINISTIC_HASHING": "1"}
# More tests at a time would run out of threads.
NARROW = {"SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH": "16"}


@dataclasses.dataclass(frozen=True)
class Part:
    """Tests that one process runs."""

    kind: str
    name: str
    tests: list[str]
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    # Whether it gets only the processor time that the other parts leave free.
    is_background: bool = False


@dataclasses.dataclass(frozen=True)
class Lane:
    """Parts of which `width` run at a time."""

    parts: list[Part]
    width: int = 1
    # The parts that must end before this lane starts.
    after: tuple[Part, ...] = ()


def default_clusters() -> int:
    """End-to-end tests mostly wait, so a processor can serve two of them."""
    return min(8, 2 * len(os.sched_getaffinity(0)))


def fast_allocator() -> dict[str, str]:
    """The environment that selects mimalloc, if it is installed. It saves the simulations a tenth of their time."""
    library = ctypes.util.find_library("mimalloc")
    return {"LD_PRELOAD": library, "MIMALLOC_LARGE_OS_PAGES": "1"} if library else {}


def module_of(test: str) -> str:
    return test.partition(".")[0]


def suite_of(test: str) -> str:
    return test.partition("/")[0]


def computing_groups(tests: list[str]) -> dict[str, list[str]]:
    """Deals the suites that simulate clusters out to several processes, which bounds the memory of each."""
    suites = sorted({suite_of(test) for test in tests if module_of(test) == CLUSTER_SIMULATIONS})
    names = {suite: f"whole clusters {number % CLUSTER_PARTS + 1}" for number, suite in enumerate(suites)}
    groups: dict[str, list[str]] = collections.defaultdict(list)
    for test in tests:
        groups[names.get(suite_of(test), "storage and Raft")].append(test)
    return groups


def lanes(tests: list[str], clusters: int, end_to_end_set: str) -> list[Lane]:
    """The lanes run side by side. The end-to-end tests get their own value of KV_TEST_SET."""
    units: list[str] = []
    computing: list[str] = []
    suites: dict[str, list[str]] = collections.defaultdict(list)
    for test in tests:
        if module_of(test) == END_TO_END:
            suites[test.split("/")[1].strip("`")].append(test)
        else:
            (computing if module_of(test) in COMPUTING else units).append(test)
    # The largest suites start first, so that none runs alone at the end.
    end_to_end = [Part("end to end", name, suites[name], {"KV_TEST_SET": end_to_end_set})
                  for name in sorted(suites, key=lambda one: -len(suites[one]))]
    unit_parts = [Part("unit", "protocols, nodes and tools", units, NARROW)] if units else []
    environment = REPEATABLE | fast_allocator()
    computing_parts = [Part(SIMULATION, name, group, environment, True)
                       for name, group in computing_groups(computing).items()]
    # Unit tests take any free port, and so would take those of a node that an end-to-end test has stopped.
    together = Lane([part for part in end_to_end if part.name != ALONE], clusters, tuple(unit_parts))
    alone = Lane([part for part in end_to_end if part.name == ALONE], 1, (*unit_parts, *together.parts))
    # The second process uses the processors while the first ends its longest test.
    return [Lane(unit_parts), together, alone, Lane(computing_parts, 2)]

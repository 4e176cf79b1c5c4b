"""The parts of a section, and the sizes with which they run."""

import sys
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace

from benchmark.figure import Figure
from benchmark.testbed import Testbed

Figures = Iterator[Figure]


@dataclass(frozen=True)
class Plan:
    """The choices of the command line. A zero selects the measurement's own default."""

    rounds: int = 0
    seconds: float = 0
    keys: int = 0
    scale: float = 1
    is_quick: bool = False
    only: Collection[str] = ()
    previous: str | None = None
    connections: int = 8
    rate: int = 1_000
    repair_gigabytes: float = 3
    sizes: Collection[tuple[int, int]] = ()

    def count(self, full: float, *, quick: int = 0, least: int = 1) -> int:
        return max(least, int((quick if quick and self.is_quick else full) * self.scale))


@dataclass(frozen=True)
class Measurement:
    name: str
    title: str
    run: Callable[[Testbed, Plan], Figures]
    # The programs that it starts, separated by spaces.
    programs: str
    rounds: int = 1
    seconds: float = 1
    # The parts that --only can select. `run` finds the selected ones in `Plan.only`.
    workloads: Collection[str] = ()
    # A paragraph for the HTML report.
    method: str = ""
    disk_bytes: Callable[[Plan], float] = lambda plan: 0

    def plan(self, given: Plan) -> Plan | None:
        """The plan with this measurement's defaults filled in, or None if --only leaves the measurement out."""
        is_whole = not given.only or self.name in given.only
        workloads = [name for name in self.workloads if is_whole or name in given.only]
        if not (is_whole or workloads):
            return None
        rounds, seconds = (1, 1) if given.is_quick else (self.rounds, self.seconds)
        return replace(given, rounds=given.rounds or rounds, seconds=given.seconds or seconds, only=workloads)


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)

"""One result of a benchmark, and how it is judged."""

import math
import tomllib
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path
from statistics import median
from typing import Any

JSON = dict[str, Any]
RATIO, RATE, COUNT = "×", "/s", ""
# The decimal places for each unit.
DIGITS = {RATIO: 2, RATE: 0, COUNT: 0, "s": 2, "ms": 3, "µs": 0, "KiB": 1, "MB": 0, "MiB": 2, "MB/s": 2,
          "%": 2, "of 1": 4}


@dataclass(frozen=True)
class Limit:
    min: float = -math.inf
    max: float = math.inf

    def allows(self, value: float) -> bool:
        return self.min <= value <= self.max

    @property
    def is_minimum(self) -> bool:
        return self.max == math.inf

    @property
    def bound(self) -> float:
        return self.min if self.is_minimum else self.max

    def __str__(self) -> str:
        return f"at {'least' if self.is_minimum else 'most'} {self.bound:,}"


LIMITS = {
    f"{table}/{name}": Limit(**entry)
    for table, entries in tomllib.loads(Path(__file__).with_name("minimums.toml").read_text()).items()
    for name, entry in entries.items()
}


@dataclass
class Run:
    """One run of a load. Not every load generator fills every field."""

    rate: float
    operations: int = 0
    # Milliseconds, by operation and percentile.
    latencies: dict[str, dict[str, float]] = field(default_factory=dict)
    # The operations in each whole second.
    timeline: list[float] = field(default_factory=list)
    # Microseconds of processor time per operation, by the role of the process.
    cpu: dict[str, float] = field(default_factory=dict)
    # Shares of processor time, from 0 to 1: `busy`, `stolen` and `others` of the machine, `client` of kvbench.
    shares: dict[str, float] = field(default_factory=dict)


def medians(rows: list[dict[str, float]]) -> dict[str, float]:
    return {name: median(row[name] for row in rows) for name in rows[0]}


def median_run(runs: list[Run]) -> Run:
    """The median of each field over the rounds, with the timelines joined."""
    operations = dict.fromkeys(name for run in runs for name in run.latencies)
    return Run(
        median(run.rate for run in runs),
        latencies={op: medians([run.latencies[op] for run in runs if op in run.latencies]) for op in operations},
        # A run that is shorter than a second has only its average.
        timeline=[rate for run in runs for rate in run.timeline or [run.rate]],
        cpu=medians([run.cpu for run in runs]),
        shares=medians([run.shares for run in runs]),
    )


@dataclass
class Figure:
    # The key in minimums.toml. Figures that share a key add a colon and a suffix.
    name: str
    title: str
    value: float
    unit: str
    detail: str = ""
    # The two numbers that were compared.
    ours: float | None = None
    peer: float | None = None
    # A reason for a miss whatever the value is, such as a lost write.
    problem: str = ""
    # A reason to doubt the value.
    caveat: str = ""
    group: str = ""
    # Further numbers for readers of the JSON.
    more: JSON = field(default_factory=dict)
    # The runs behind the value. The first side is the one that is judged.
    sides: dict[str, list[Run]] = field(default_factory=dict)

    @property
    def limit(self) -> Limit | None:
        return LIMITS.get(self.name.partition(":")[0])

    @property
    def is_missed(self) -> bool:
        return bool(self.problem or self.limit and not self.limit.allows(self.value))

    @property
    def verdict(self) -> str:
        return "missed" if self.is_missed else "met" if self.limit else ""

    @property
    def result(self) -> str:
        """The value, rounded to the worse side so that a miss never looks equal to its limit."""
        value, digits = self.value, DIGITS[self.unit]
        if self.limit:
            value = (math.floor if self.limit.is_minimum else math.ceil)(round(value * 10**digits, 6)) / 10**digits
        return f"{value:,.{digits}f} {self.unit}".strip()

    @property
    def median_runs(self) -> dict[str, Run]:
        return {name: median_run(runs) for name, runs in self.sides.items()}

    def to_json(self) -> JSON:
        limit = {"min" if self.limit.is_minimum else "max": self.limit.bound} if self.limit else {}
        return {**asdict(self), **limit, "verdict": self.verdict}

    @staticmethod
    def from_json(stored: JSON) -> "Figure":
        figure = Figure(**{one.name: stored[one.name] for one in fields(Figure)})
        figure.sides = {name: [Run(**run) for run in runs] for name, runs in stored["sides"].items()}
        return figure

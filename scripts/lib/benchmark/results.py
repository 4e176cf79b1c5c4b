"""Everything that one run of scripts/bench found, and its JSON form."""

from dataclasses import dataclass, field
from statistics import mean

from benchmark.figure import JSON, Figure

FORMAT = 3
# The share of the processors above which other processes, or the hypervisor, distort a result.
# Kernel threads that work for the benchmark count as other processes.
DISTURBANCE_MAX = 0.15


@dataclass
class Results:
    started: str
    machine: dict[str, str]
    seconds: float = 0
    notes: list[str] = field(default_factory=list)
    # The keys of these three are the names of measurements.
    measured: dict[str, list[Figure]] = field(default_factory=dict)
    methods: dict[str, str] = field(default_factory=dict)
    failures: dict[str, str] = field(default_factory=dict)

    @property
    def figures(self) -> list[Figure]:
        return [figure for figures in self.measured.values() for figure in figures]

    def exit_code(self, is_checked: bool) -> int:
        return int(bool(self.failures) or is_checked and any(figure.is_missed for figure in self.figures))

    def caveats(self) -> list[str]:
        """Sentences about anything that makes this run differ from a complete one on an idle machine."""
        found = [f"The measurement {name} failed: {error}" for name, error in self.failures.items()]
        if (others := mean_share(self.figures, "others")) > DISTURBANCE_MAX:
            found.append(f"Other processes used {others * 100:.0f} % of the processors, which distorts the results. "
                         "Repeat the run on an idle machine.")
        if slowed := [name for name, part in self.measured.items() if mean_share(part, "stolen") > DISTURBANCE_MAX]:
            found.append(f"The hypervisor withheld over {DISTURBANCE_MAX * 100:.0f} % of the processors' time, which "
                         f"distorts the results. Repeat those measurements later, with --only {','.join(slowed)}.")
        return found + [figure.caveat for figure in self.figures if figure.caveat] + self.notes

    def to_json(self) -> JSON:
        measured = {name: [figure.to_json() for figure in figures] for name, figures in self.measured.items()}
        return {"format": FORMAT, **vars(self), "measured": measured}

    @staticmethod
    def from_json(stored: JSON) -> "Results":
        if stored["format"] != FORMAT:
            raise ValueError(f"unknown format {stored['format']}")
        results = Results(**{name: value for name, value in stored.items() if name != "format"})
        results.measured = {name: list(map(Figure.from_json, rows)) for name, rows in stored["measured"].items()}
        return results


def mean_share(figures: list[Figure], name: str) -> float:
    runs = [run for figure in figures for side in figure.sides.values() for run in side]
    return mean([run.shares[name] for run in runs if name in run.shares] or [0])

"""Measure two sides in turn, so that a machine whose speed drifts affects both alike."""

from collections.abc import Iterable, Iterator, Mapping
from statistics import median

from benchmark.figure import LIMITS, RATE, RATIO, Figure, Limit, Run
from benchmark.loads import Load
from benchmark.machine import metered
from benchmark.measurement import Plan
from benchmark.testbed import Store

WARMUP_SHARE = 0.25

# The first side is the one that is judged.
Sides = Mapping[str, tuple[Store, Load]]
Runs = dict[str, list[Run]]


def turns(sides: Iterable[str], rounds: Iterable[int]) -> Iterator[str]:
    """The order A-B-B-A, in which no side always runs on the warmer machine."""
    return (side for number in rounds for side in list(sides)[::-1 if number % 2 else 1])


def ratios(runs: Runs) -> list[float]:
    return [ours.rate / peer.rate for ours, peer in zip(*runs.values(), strict=True)]


def is_undecided(values: list[float], limit: Limit) -> bool:
    """Whether at least a fifth of the rounds lie on each side of the limit, so that their median is unreliable."""
    met = sum(map(limit.allows, values))
    return 5 * min(met, len(values) - met) >= len(values)


def figure_of(name: str, title: str, runs: Runs, *, is_paired: bool) -> Figure:
    """The rate of a single side, or the ratio of two: the median of the paired rounds, or else of each side."""
    rates = {side: median(run.rate for run in found) for side, found in runs.items()}
    ours, *others = rates.values()
    if not others:
        return Figure(name, title, ours, RATE, ours=ours, sides=runs)
    rounds, detail = ratios(runs), ", ".join(f"{side}: {rate:,.0f}/s" for side, rate in rates.items())
    if len(rounds) > 1:
        detail += f"; rounds {min(rounds):.2f} to {max(rounds):.2f}"
    value = median(rounds) if is_paired else ours / others[0]
    return Figure(name, title, value, RATIO, detail, ours, others[0], sides=runs)


def compare(name: str, title: str, plan: Plan, sides: Sides, *, extra_rounds: int = 0) -> Figure:
    """The median of the rounds' ratios. Extra rounds run only while the verdict is undecided."""
    runs: Runs = {side: [] for side in sides}
    limit = LIMITS.get(name.partition(":")[0])
    for number in range(plan.rounds + extra_rounds):
        if number >= plan.rounds and not (limit and is_undecided(ratios(runs), limit)):
            break
        for side in turns(sides, [number]):
            store, load = sides[side]
            runs[side].append(load(store(), plan.seconds))
    return figure_of(name, title, runs, is_paired=True)


def compare_metered(name: str, title: str, plan: Plan, sides: Sides) -> Figure:
    """The ratio of the sides' medians after a warm-up, with the processor time of each run."""
    for store, load in sides.values():
        load(store(), plan.seconds * WARMUP_SHARE)
    runs = compare(name, title, plan, {side: (store, metered(load)) for side, (store, load) in sides.items()}).sides
    return figure_of(name, title, runs, is_paired=False)

"""Format results for a terminal."""

import itertools
import textwrap
from collections.abc import Iterator

from benchmark.figure import Figure
from benchmark.results import Results

WIDTH = 120
INDENT = " " * 6


def figure_lines(figure: Figure) -> Iterator[str]:
    verdict = "MISSED" if figure.is_missed else figure.verdict
    yield f"  {figure.title:58}{figure.result:>14}  {str(figure.limit or ''):20}{verdict}".rstrip()
    for text in (*figure.detail.splitlines(), figure.problem):
        yield from textwrap.wrap(text, WIDTH, initial_indent=INDENT, subsequent_indent=INDENT)
    for side, run in figure.median_runs.items():
        if figure.is_missed and run.cpu:
            times = ", ".join(f"{role} {time:.1f}" for role, time in run.cpu.items())
            shares = ", ".join(f"{run.shares[name] * 100:.0f} % {name}" for name in ("busy", "stolen"))
            yield f"{INDENT}{side}: CPU µs per operation: {times}; processors {shares}"


def text_report(results: Results) -> str:
    parts = [textwrap.fill(text, WIDTH, break_on_hyphens=False) for text in results.caveats()]
    for group, figures in itertools.groupby(results.figures, lambda figure: figure.group):
        parts.append("\n".join([group, *(line for figure in figures for line in figure_lines(figure))]))
    if missed := [figure.name for figure in results.figures if figure.is_missed]:
        parts.append(textwrap.fill(f"Missed: {', '.join(missed)}", WIDTH, break_on_hyphens=False))
    return "\n" + "\n\n".join(parts)

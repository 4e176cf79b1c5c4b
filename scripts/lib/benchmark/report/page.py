"""Render results as one HTML page that needs no network and no JavaScript."""

import itertools
from collections.abc import Callable, Iterable, Iterator
from html import escape
from pathlib import Path

from benchmark.figure import Figure
from benchmark.loads import PERCENTILES
from benchmark.report.plots import Axis, Line, linear_axis, logarithmic_axis, plot
from benchmark.results import Results

STYLES = ["first", "second"]
HEADLINES = {
    "redis/set-256": "durable SETs on 256 connections, relative to one Redis server",
    "etcd/put": "puts over the Redis protocol, relative to three etcd nodes over gRPC",
    "large/get": "GETs with many keys in the block cache, relative to few keys",
}
LATENCY_PLOTS = ["etcd/put", "large/set", "spread/set", "etcd/get", "large/get", "spread/get"]
SETUP = ("The kv nodes, the peers and the load generator share this machine and one disk. kv syncs every write on a "
         "majority, and its reads are linearizable. Throughput is measured in closed loops, so the latencies are those "
         "of a saturated server. Each comparison alternates between its two sides, and reports medians. "
         "A result with a minimum is rounded down, and one with a maximum is rounded up.")
COSTS = ("Times are microseconds per operation. If the processors are nearly 100 % busy, the total limits the "
         "throughput. Stolen time went to other virtual machines.")


def element(tag: str, text: str, style: str = "") -> str:
    return f'<{tag} class="{style}">{escape(text)}</{tag}>' if style else f"<{tag}>{escape(text)}</{tag}>"


def block(style: str, contents: Iterable[str]) -> str:
    return f'<div class="{style}">{joined}</div>' if (joined := "".join(contents)) else ""


def part(title: str, contents: str, introduction: str = "") -> str:
    """A part of the page, or nothing if it has no contents."""
    return contents and element("h2", title) + (introduction and element("p", introduction, "faint")) + contents


def definitions(pairs: dict[str, str]) -> str:
    return "<dl>" + "".join(element("dt", name) + element("dd", text) for name, text in pairs.items()) + "</dl>"


def table(columns: list[str], figures: list[Figure], rows_of: Callable[[Figure], Iterator[str]]) -> str:
    """The first column holds the figures' titles. `rows_of` gives the other cells, for one or more rows."""
    rows = []
    for group, members in itertools.groupby(figures, lambda figure: figure.group):
        rows.append(f'<tr><th colspan="{len(columns) + 1}">{escape(group)}</th></tr>')
        for figure in members:
            first, *others = rows_of(figure)
            rows.append(f"<tr>{element('td', figure.title)}{first}</tr>")
            rows += [f'<tr class="continued"><td></td>{cells}</tr>' for cells in others]
    head, body = "".join(element("th", title, "number") for title in ["", *columns]), "".join(rows)
    return body and block("scroll", [f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>"])


def result_rows(figure: Figure) -> Iterator[str]:
    yield (f'<td class="number">{element("b", figure.result)}</td>' + element("td", str(figure.limit or ""), "number")
           + f"<td>{element('span', figure.verdict, f'verdict {figure.verdict}')}</td>"
           + element("td", f"{figure.detail}\n{figure.problem}".strip(), "detail"))


def cost_rows(figure: Figure) -> Iterator[str]:
    for side, run in figure.median_runs.items():
        cpu = run.cpu
        times = [cpu.get("leader", cpu.get("server")), cpu.get("followers"), cpu["load generator"], sum(cpu.values())]
        numbers = [f"{run.rate:,.0f}", *("" if time is None else f"{time:,.1f}" for time in times)]
        numbers += [f"{run.shares[name] * 100:.0f} %" for name in ("busy", "stolen")]
        yield element("td", side, "name") + "".join(element("td", text, "number") for text in numbers)


def throughput_plot(figure: Figure, width: int = 340) -> str:
    lines = [Line(side, STYLES[index], run.timeline) for index, (side, run) in enumerate(figure.median_runs.items())]
    seconds = linear_axis("seconds of load", max(len(line.values) for line in lines), width // 60)
    rates = linear_axis("operations per second", max(max(line.values) for line in lines))
    return plot(figure.title, seconds, rates, lines, width)


def latency_plot(figure: Figure) -> str:
    lines = []
    for style, (side, run) in zip(STYLES, figure.median_runs.items(), strict=True):
        for index, (operation, times) in enumerate(run.latencies.items()):
            # A logarithmic axis has no zero.
            values = [max(times[name], 0.001) for name in PERCENTILES]
            label = f"{side} {operation}" if len(run.latencies) > 1 else side
            lines.append(Line(label, f"{style} dashed" if index else style, values))
    latencies = logarithmic_axis("latency, ms", [value for line in lines for value in line.values])
    return plot(figure.title, Axis("percentile", list(enumerate(PERCENTILES.values(), 1))), latencies, lines)


def html_report(results: Results) -> str:
    named, ycsb = {figure.name: figure for figure in results.figures}, results.measured.get("ycsb", [])
    metered = [figure for figure in results.figures if any(runs[0].cpu for runs in figure.sides.values())]
    costs = ["", "per second", "leader or server", "both followers", "load generator", "total", "busy", "stolen"]
    minutes, seconds = divmod(round(results.seconds), 60)
    subtitle = f"{results.started} · {results.machine['Processors']} · {minutes} min {seconds} s"
    loading, plotted = named.get("large/load"), [named[name] for name in LATENCY_PLOTS if name in named]
    body = [
        f"<header><h1>kv benchmark report</h1>{element('p', subtitle)}</header>",
        *(element("p", text, "caveat") for text in results.caveats()),
        block("cards", (f"<div>{element('b', named[name].result)}{text}</div>"
                        for name, text in HEADLINES.items() if name in named)),
        part("Results", table(["result", "limit", "", ""], results.figures, result_rows)),
        part("Loading", throughput_plot(loading, 1072), loading.detail) if loading else "",
        part("Latency percentiles", block("plots", map(latency_plot, plotted)),
             "Each point is the median of that percentile over the rounds."),
        part("YCSB: throughput over time", block("plots", map(throughput_plot, ycsb)),
             "The rounds of each system are shown one after the other."),
        part("YCSB: latency percentiles", block("plots", map(latency_plot, ycsb))),
        part("Processor time", table(costs, metered, cost_rows), COSTS),
        part("Machine and versions", definitions(results.machine)),
        part("Method", definitions({"setup": SETUP, **results.methods})),
    ]
    style = Path(__file__).with_suffix(".css").read_text()
    return ('<!DOCTYPE html>\n<html lang="en"><head><meta charset="utf-8">'
            '<meta name="viewport" content="width=device-width, initial-scale=1"><title>kv benchmark report</title>'
            f"<style>\n{style}</style></head><body>\n" + "\n".join(body) + "\n</body></html>\n")

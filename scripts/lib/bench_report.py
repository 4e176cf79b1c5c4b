"""Render the results of scripts/bench as one HTML page that needs no network and no JavaScript."""

import itertools
import pathlib
from html import escape

from bench_plots import Axis, Line, linear_axis, logarithmic_axis, plot
from bench_results import (PERCENTILES, RATIO, YCSB_TITLES, as_loaded_text, caveats, count_text, goal_rows, latencies, result_text,
                           side_name, stored_text, ycsb_rows)

STYLES = ["first", "second"]
HEADLINES = {"redis/set-256": "durable SETs on 256 connections, relative to one Redis server", "etcd/put": "puts, relative to three etcd nodes",
             "large/get": "GETs with {keys} keys in the page cache, relative to 100,000"}
LATENCY_PLOTS = {"etcd/put": "Puts, 256 clients", "large/set": "SET by size of the data", "spread/set": "SET by placement of connections",
                 "etcd/get": "Linearizable gets, 64 clients", "large/get": "GET by size of the data", "spread/get": "GET by placement of connections"}
# The section that a paragraph belongs to · its topic · its text.
METHOD = [
    (None, "Setup", "Three kv nodes, the peers and the load generator share this machine and one disk. kv syncs every write on a "
     "majority, and its reads are linearizable. All loads are closed loops, so their latencies are those of a saturated server."),
    (None, "Rounds", "Each comparison alternates between its two sides. Rounds: {rounds}. Seconds per run: {seconds:g}. "
     "A result is a median, or a ratio of two medians, and is rounded away from its goal."),
    ("redis", "Redis", "redis-benchmark sends to kv's leader and to one Redis server, with 100,000 keys and 256-byte values. "
     "For SET, Redis syncs every write. For GET, it runs without persistence. redis-benchmark repeats one value, which compresses very well."),
    ("etcd", "etcd", "Each system is measured at its leader, with 10,000 keys and 256-byte values. kv gets the Redis protocol, with one "
     "connection per client. etcd gets gRPC, with the same number of calls in flight over 8 connections."),
    ("spread", "Spread", "kvbench opens 64 connections, either evenly to all nodes or all to the leader. The cluster holds 100,000 keys."),
    ("large", "Large data", "One cluster holds {keys} keys and another 100,000, with 32-byte keys and 256-byte values. Keys are loaded in "
     "order, and compactions get up to {settleSecondsMax:g} s to finish. Then 64 connections choose keys uniformly, and every GET must find its key. "
     "For the goal, the leader's tables are held in the kernel's page cache. {asLoaded}"),
    ("large", "Compression", "kvbench cuts its values from a pool of 4 KiB of random printable characters, so values in one block overlap. {stored}"),
    ("ycsb", "YCSB", "kvbench runs the core workloads in the order A, B, C, F, D, E, on {records:,} records and 64 connections. A record is a hash "
     "of ten 100-byte fields, and a sorted set is the index for scans. kv's leader and Redis get the same commands, and both sync every write."),
]


def cell(text, style="", span=1, tag="td"):
    attributes = (f' class="{style}"' if style else "") + (f' colspan="{span}"' if span > 1 else "")
    return f"<{tag}{attributes}>{escape(text)}</{tag}>"


def number(text):
    return cell(text, "number")


def table_row(*cells, is_continued=False):
    return ('<tr class="continued">' if is_continued else "<tr>") + "".join(cells) + "</tr>"


def table(columns, rows):
    """A column whose title starts with `>` holds numbers."""
    head = "".join(cell(title.lstrip(">"), "number" if title.startswith(">") else "", tag="th") for title in columns)
    return f'<div class="scroll"><table><thead><tr>{head}</tr></thead><tbody>{"".join(rows)}</tbody></table></div>'


def grouped(rows, columns, render):
    for group, members in itertools.groupby(rows, lambda row: row["group"]):
        yield table_row(cell(group, span=columns, tag="th"))
        for row in members:
            yield from render(row)


def part(title, introduction, *contents):
    """A part of the page, or nothing if it has no contents."""
    if not any(contents):
        return ""
    return f"<h2>{title}</h2>" + (f'<p class="faint">{escape(introduction)}</p>' if introduction else "") + "".join(contents)


def definitions(pairs):
    return "<dl>" + "".join(f"<dt>{escape(name)}</dt><dd>{escape(text)}</dd>" for name, text in pairs) + "</dl>"


def cards(rows, figures):
    keys = count_text(figures["plan"]["keys"])
    found = [(f"{sum(row['isMet'] for row in rows)} of {len(rows)}", "goals met")]
    found += [(f"{row['result']} ×", HEADLINES[row["name"]].format(keys=keys)) for row in rows if row["name"] in HEADLINES]
    return '<div class="cards">' + "".join(f"<div><b>{value}</b>{label}</div>" for value, label in found) + "</div>"


def goal_table(rows):
    def render(row):
        verdict = "met" if row["isMet"] else "missed"
        yield table_row(cell(row["title"]), f'<td class="number"><b>{row["result"]}</b></td>', number(row["goal"]),
                        f'<td><span class="verdict {verdict}">{verdict}</span></td>', cell(row["detail"], "faint"))
        if not row["isMet"]:
            yield table_row(cell(row["explanation"], "why", 5), is_continued=True)

    return table(["", ">result", ">goal", "", "measured"], grouped(rows, 5, render))


def cost_table(rows):
    def render(row):
        for index, side in enumerate(row["costs"]):
            cpu = side["cpuMicroseconds"]
            times = [cpu.get("leader", cpu.get("server")), cpu.get("followers"), cpu["load generator"], sum(cpu.values())]
            yield table_row(cell("" if index else row["title"]), cell(side["name"], "name"), number(f"{side['opsPerSecond']:,.0f}"),
                            *(number("" if time is None else f"{time:,.1f}") for time in times),
                            *(number(f"{side[share] * 100:.0f} %") for share in ("busy", "stolen")), is_continued=index > 0)

    columns = ["", "", ">per second", ">leader or server", ">both followers", ">load generator", ">total", ">busy", ">stolen"]
    return table(columns, grouped(rows, len(columns), render))


def ycsb_table(rows):
    def render(row):
        for index, operation in enumerate(row["latencyMilliseconds"][0]):
            totals = [cell(f"{row['workload']}: {row['title']}"), *(number(f"{side['opsPerSecond']:,.0f}") for side in row["costs"]),
                      number(result_text(row["ratio"], RATIO))]
            times = [f"{side[operation]['p50']:.2f} / {side[operation]['p99']:.2f}" if operation in side else ""
                     for side in row["latencyMilliseconds"]]
            yield table_row(*([cell("", span=4)] if index else totals), cell(operation), *map(number, times), is_continued=index > 0)

    return table(["workload", ">kv per second", ">Redis per second", ">ratio", "operation", ">kv p50 / p99, ms", ">Redis p50 / p99, ms"],
                 (line for row in rows for line in render(row)))


def throughput_plot(title, sides, x_title, width=340):
    lines = []
    for side, style in zip(sides, STYLES):
        # A run that is shorter than a second has only its average.
        rates = [rate for run in side["runs"] for rate in run["timeline"] or [run["opsPerSecond"]]]
        lines.append(Line(side["name"], style, list(enumerate(rates, 1))))
    points = [point for line in lines for point in line.points]
    return plot(title, linear_axis(x_title, max(x for x, _ in points), width // 60),
                linear_axis("operations per second", max(y for _, y in points)), lines, width)


def latency_plot(title, sides, figures):
    lines = []
    for side, style in zip(sides, STYLES):
        operations = latencies(side)
        for index, (operation, times) in enumerate(operations.items()):
            label = side_name(side, figures) + (f" {operation}" if len(operations) > 1 else "")
            # A logarithmic axis has no zero.
            lines.append(Line(label, style + (" dashed" if index else ""), [(x, max(time, 0.001)) for x, time in enumerate(times.values())]))
    return plot(title, Axis("percentile", list(enumerate(PERCENTILES.values()))),
                logarithmic_axis("latency, ms", [y for line in lines for _, y in line.points]), lines)


def grid(plots):
    return f'<div class="plots">{"".join(plots)}</div>' if plots else ""


def loading_part(figures):
    if "large" not in figures["sections"]:
        return ""
    load = figures["sections"]["large"]["load"]
    return part(f"Loading {count_text(figures['plan']['keys'])} keys",
                f"The load took {load['seconds']:,.0f} s, at {load['opsPerSecond']:,.0f} writes per second. {stored_text(figures)}",
                throughput_plot("SET at the leader, 64 connections, pipelined by 16", [{"name": "kv", "runs": [load]}], "seconds", 1072))


def latency_part(figures):
    comparisons = {f"{name}/{key}": sides for name, section in figures["sections"].items() for key, sides in section["comparisons"].items()}
    return part("Latency percentiles", "Each point is the median of that percentile over the rounds.",
                grid([latency_plot(title, comparisons[name], figures) for name, title in LATENCY_PLOTS.items() if name in comparisons]))


def ycsb_parts(figures):
    if "ycsb" not in figures["sections"]:
        return ""
    workloads = [(f"{name.upper()}: {YCSB_TITLES[name]}", sides) for name, sides in sorted(figures["sections"]["ycsb"]["comparisons"].items())]
    return (part("YCSB", "Three kv nodes are compared with one Redis server that syncs every write.", ycsb_table(ycsb_rows(figures)))
            + part("YCSB: throughput over time", "The rounds of each system are shown one after the other.",
                   grid([throughput_plot(title, sides, "seconds of load") for title, sides in workloads]))
            + part("YCSB: latency percentiles", "", grid([latency_plot(title, sides, figures) for title, sides in workloads])))


def method_part(figures):
    values = {**figures["plan"], "keys": count_text(figures["plan"]["keys"]),
              **({"stored": stored_text(figures), "asLoaded": as_loaded_text(figures)} if "large" in figures["sections"] else {})}
    return part("Method", "", definitions((topic, text.format(**values)) for section, topic, text in METHOD
                                          if section is None or section in figures["sections"]))


def html_report(figures):
    goals = goal_rows(figures)
    workloads = [{**row, "group": "YCSB", "title": f"workload {row['workload']}"} for row in ycsb_rows(figures)]
    minutes, seconds = divmod(round(figures["seconds"]), 60)
    body = [
        f"<header><h1>kv benchmark report</h1><p>{escape(figures['started'])} · {escape(figures['machine']['Processors'])} · "
        f"{minutes} min {seconds} s</p></header>",
        *(f'<p class="caveat">{escape(text)}</p>' for text in caveats(figures)),
        cards(goals, figures) + part("Goals", "", goal_table(goals)) if goals else "",
        loading_part(figures),
        latency_part(figures),
        ycsb_parts(figures),
        part("Processor time", "Times are microseconds per operation. If the processors are nearly 100 % busy, the total limits the "
             "throughput. Stolen time went to other virtual machines.", cost_table(goals + workloads)),
        part("Machine and versions", "", definitions([*figures["machine"].items(), *figures["versions"].items()])),
        method_part(figures),
    ]
    style = pathlib.Path(__file__).with_suffix(".css").read_text()
    return ('<!DOCTYPE html>\n<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
            f"<title>kv benchmark report</title><style>\n{style}</style></head><body>\n" + "\n".join(body) + "\n</body></html>\n")

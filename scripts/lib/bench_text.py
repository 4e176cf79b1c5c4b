"""Format the results of scripts/bench for a terminal."""

import itertools
import textwrap

from bench_results import RATIO, as_loaded_text, caveats, goal_rows, result_text, stored_text, summary, ycsb_rows

WIDTH = 120
INDENT = " " * 6


def wrapped(text, indent=""):
    return textwrap.wrap(text, WIDTH, initial_indent=indent, subsequent_indent=indent)


def paragraphs(texts):
    return [line for text in texts for line in wrapped(text)]


def cost_line(side):
    times = ", ".join(f"{role} {time:.1f}" for role, time in side["cpuMicroseconds"].items())
    stolen = f", {side['stolen'] * 100:.0f} % stolen" if side["stolen"] >= 0.01 else ""
    return f"{INDENT}{side['name']}: CPU µs per operation: {times}; processors {side['busy'] * 100:.0f} % busy{stolen}"


def goal_lines(rows):
    yield f"{'':40}{'result':>10}{'goal':>12}"
    for group, members in itertools.groupby(rows, lambda row: row["group"]):
        yield group
        for row in members:
            yield f"  {row['title']:38}{row['result']:>10}{row['goal']:>12}  {'met' if row['isMet'] else 'MISSED':8}{row['detail']}"
            if not row["isMet"]:
                yield from wrapped(row["explanation"], INDENT)
                yield from map(cost_line, row["costs"])
    yield ""
    yield summary(rows) + "."


def ycsb_lines(rows):
    yield f"{'YCSB; Redis with appendfsync always':44}{'kv':>18}{'Redis':>18}{'ratio':>8}"
    for row in rows:
        rates = "".join(f"{side['opsPerSecond']:>16,.0f}/s" for side in row["costs"])
        yield f"  {row['workload']}  {row['title']:39}{rates}{result_text(row['ratio'], RATIO):>8}"
        for operation in row["latencyMilliseconds"][0]:
            cells = [f"{side[operation]['p50']:.2f} / {side[operation]['p99']:.2f}" if operation in side else ""
                     for side in row["latencyMilliseconds"]]
            yield f"{'':7}{operation + ', p50 / p99 in ms':37}{cells[0]:>18}{cells[1]:>18}"


def text_report(figures):
    goals, workloads = goal_rows(figures), ycsb_rows(figures)
    notes = [stored_text(figures), as_loaded_text(figures)] if "large" in figures["sections"] else []
    parts = [paragraphs(caveats(figures)), goals and goal_lines(goals), workloads and ycsb_lines(workloads), paragraphs(notes)]
    return "\n\n".join("\n".join(part) for part in parts if part)

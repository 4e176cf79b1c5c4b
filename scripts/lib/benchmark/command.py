"""Measure kv on this machine, and compare the results with their minimums.

Without a section, compare kv with Redis and etcd for about twelve minutes, and write an HTML report.
The exit code is 1 if something could not be measured. A missed minimum changes it only with --check.

The minimums are in scripts/lib/benchmark/minimums.toml. docs/operations/performance.md has results and methods.
"""

import argparse
import json
import math
import os
import textwrap
from collections.abc import Callable, Iterator
from dataclasses import fields
from pathlib import Path

from benchmark.measurement import Measurement, Plan, progress
from benchmark.report.page import html_report
from benchmark.report.table import text_report
from benchmark.results import Results
from benchmark.runner import SCRATCH, measure
from benchmark.sections import OVERVIEW, SECTIONS
from local_cluster import ROOT, ClusterError


def at_least(least: float) -> Callable[[str], float]:
    """Parses a flag's number, which must be whole if `least` is."""

    def number(text: str) -> float:
        if not least <= (value := type(least)(text)) < math.inf:
            raise argparse.ArgumentTypeError(f"must be at least {least}")
        return value

    return number


def size(text: str) -> tuple[int, int]:
    key_bytes, value_bytes = map(int, text.split("/"))
    return key_bytes, value_bytes


def check_names(parser: argparse.ArgumentParser, kind: str, given: list[str], known: list[str]) -> None:
    if unknown := [name for name in given if name not in known]:
        parser.error(f"unknown {kind} '{unknown[0]}'; choose from {', '.join(known)}")


def new_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.prog = f"scripts/{parser.prog}"
    parser.add_argument("--check", action="store_true", help="exit with 1 if a result misses its minimum or maximum")
    parser.add_argument("--json", action="store_true", help="print the results as JSON instead of a table")
    return parser


def catalog(sections: dict[str, list[Measurement]]) -> Iterator[str]:
    for name, measurements in sections.items():
        yield f"\n{name}:"
        for one in measurements:
            yield f"  {one.name:13}{one.title}"
            yield from (" " * 17 + line for line in textwrap.wrap(" ".join(one.workloads), 90, break_on_hyphens=False))


def parse(words: list[str] | None) -> tuple[argparse.Namespace, list[Measurement], Plan]:
    parser = new_parser(__doc__)
    parser.epilog = "\n".join(["The names for --only:", *catalog({"without a section": OVERVIEW, **SECTIONS})])
    add = parser.add_argument
    add("sections", nargs="*", metavar="SECTION", help=f"run these sections: {', '.join(SECTIONS)}")
    add("--only", type=lambda text: text.split(","), metavar="NAME[,NAME]", help="run only these parts; see below")
    add("--quick", dest="is_quick", action="store_true",
        help="run one round of one second, with fewer keys in large, ycsb, etcd and engine")
    add("--rounds", type=at_least(1), metavar="N", help="repeat each comparison, failure or move this many times")
    add("--seconds", type=at_least(0.1), metavar="S", help="set the approximate length of one run")
    add("--scale", type=at_least(0.001), metavar="FACTOR", help="multiply the numbers of keys and idle clients")
    add("--keys", type=at_least(1_000), metavar="N",
        help="load this many keys in large (default 10 million) and engine (default 1 million)")
    add("--directory", type=Path, default=SCRATCH, help="store the servers' data here (default .build)")
    add("--output", type=Path, metavar="FILE",
        help="write an HTML report, and the JSON next to it (default without a section: build/bench.html)")
    add("--from", dest="source", type=Path, metavar="FILE.json", help="present an earlier run, without measuring")
    add = parser.add_argument_group("options for single sections").add_argument
    add("--previous", type=os.path.abspath, metavar="KVNODE", help="compare with an earlier kvnode in types and scale")
    add("--connections", type=at_least(1), metavar="N", help="use this many gRPC connections (default 8)")
    add("--rate", type=at_least(1), metavar="N",
        help="send this many writes per second in snapshot and standby, and jobs in bystanders (default 1000)")
    add("--repair-gigabytes", type=at_least(0.001), metavar="GB", help="lose this much data in repair (default 3)")
    add("--size", dest="sizes", type=size, action="append", metavar="KEY/VALUE",
        help="set the sizes in bytes for engine; may be repeated (default 32/256 and 16/100)")
    options = parser.parse_intermixed_args(words)
    plan = Plan(**{one.name: value for one in fields(Plan) if (value := getattr(options, one.name))})
    check_names(parser, "section", options.sections, list(SECTIONS))
    chosen = [one for name in dict.fromkeys(options.sections) for one in SECTIONS[name]] or OVERVIEW
    check_names(parser, "name", list(plan.only), [name for one in chosen for name in (one.name, *one.workloads)])
    if options.source and (options.sections or plan != Plan()):
        parser.error("--from measures nothing, so it takes only --output, --json and --check")
    if not options.sections:
        options.output = options.output or ROOT / "build/bench.html"
    if options.output and (options.output.suffix == ".json" or options.output.is_dir()):
        parser.error("--output names the HTML file, such as build/bench.html")
    return options, chosen, plan


def read_results(path: Path) -> Results:
    try:
        results = Results.from_json(json.loads(path.read_text()))
        # Rendering finds fields of the wrong type.
        text_report(results)
        html_report(results)
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError):
        raise ClusterError(f"{path} holds no results of this version of the script; "
                           "use the .json file next to a report, or measure again") from None
    return results


def main(words: list[str] | None = None) -> int:
    options, measurements, plan = parse(words)
    if options.output:
        options.output.parent.mkdir(parents=True, exist_ok=True)
    results = read_results(options.source) if options.source else measure(measurements, plan, options.directory)
    if not results.figures:
        raise ClusterError("nothing was measured, so there is no report")
    text = json.dumps(results.to_json(), indent=2)
    print(text if options.json else text_report(results), flush=True)
    if options.output:
        raw = options.source or options.output.with_suffix(".json")
        if not options.source:
            raw.write_text(text + "\n")
        options.output.write_text(html_report(results), encoding="utf-8")
        progress(f"\nReport: {options.output}\nRaw figures: {raw}")
    return results.exit_code(options.check)

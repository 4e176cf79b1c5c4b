"""Compare the storage engine with RocksDB's db_bench. This runs `scripts/bench engine`, and prints it as ratios."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from benchmark.command import at_least, check_names, new_parser, size
from benchmark.figure import JSON, Figure, Limit
from benchmark.measurement import Plan, progress
from benchmark.runner import measure
from benchmark.sections.engine import MEASUREMENTS, STEPS, number_text, usage_line
from local_cluster import ROOT


def row_of(figure: Figure) -> JSON:
    row: JSON = {"workload": figure.title, "ours": figure.ours, "peer": figure.peer, "ratio": figure.value}
    if (limit := figure.limit) and figure.peer is None:
        # A figure without a peer is shown relative to its limit.
        row |= {"ours": figure.value, "peer": limit.bound, "ratio": figure.value / limit.bound}
        limit = Limit(min=1.0) if limit.is_minimum else Limit(max=1.0)
    if figure.verdict:
        row |= {"bound": figure.problem.removeprefix("expected ") or str(limit), "missed": figure.is_missed}
    return row | figure.more


def lines(rows: list[JSON]) -> Iterator[str]:
    yield f"{'':48} {'ours':>16} {'peer':>16} {'ratio':>8}  bound"
    for row in rows:
        mark = "MISSED" if row.get("missed") else "ok" if "bound" in row else ""
        yield (f"{row['workload']:48} {number_text(row['ours']):>16} {number_text(row['peer']):>16} "
               f"{row['ratio']:8.2f}  {row.get('bound', ''):14} {mark}")
        yield from (f"    {usage_line(side, usage, row['found'])}" for side, usage in row.get("detail", {}).items())


def main() -> int:
    parser = new_parser(__doc__)
    add = parser.add_argument
    add("--quick", action="store_true", help="run one round with 200,000 keys of 32/256 bytes")
    add("--keys", type=at_least(1), default=0, help="use this many keys (default 1,000,000)")
    add("--rounds", type=at_least(1), default=1, help="repeat the A-B-B-A sequence this many times (default 1)")
    add("--size", type=size, action="append", default=[], metavar="KEY/VALUE",
        help="set the key and value sizes in bytes; may be repeated (default 32/256 and 16/100)")
    add("--workloads", default="", help="run only these comma-separated workloads and their prerequisites")
    add("--directory", type=Path, default=tempfile.gettempdir(), help="store the data here (default %(default)s)")
    add("--kvbench", help="measure this program (default: build it from this checkout)")
    options = parser.parse_args()
    only = re.findall(r"[^,;\s]+", options.workloads)
    check_names(parser, "workload", only, list(STEPS))
    if not options.kvbench:
        subprocess.run([ROOT / "scripts/build-release", "kvbench"], check=True, stdout=sys.stderr)
    program = options.kvbench or str(ROOT / ".build/release/kvbench")
    os.environ["KVBENCH"] = shutil.which(program) or program
    plan = Plan(rounds=options.rounds, keys=options.keys, is_quick=options.quick, only=only, sizes=options.size)
    results = measure(MEASUREMENTS, plan, options.directory, on_figure=lambda figure: None)
    rows = [row_of(figure) for figure in results.figures]
    print(json.dumps(rows, indent=2) if options.json else "\n".join(lines(rows)), flush=True)
    for row in rows:
        if row.get("missed"):
            progress(f"missed: {row['workload']}: ratio {row['ratio']:.3f}, the target is {row['bound']}")
    return results.exit_code(options.check)

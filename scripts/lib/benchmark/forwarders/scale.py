"""Measure how a local cluster grows, moves its groups and repairs them, in about 25 minutes.

This runs `scripts/bench scale`, and prints one sentence for each result.
"""

import json
import os
import re
import subprocess
import sys

from benchmark.command import at_least, catalog, check_names, new_parser
from benchmark.figure import JSON, Figure
from benchmark.measurement import Plan
from benchmark.runner import measure
from benchmark.sections.scale import MEASUREMENTS
from local_cluster import ROOT


def row_of(figure: Figure) -> JSON:
    test, bound = re.split("[/:-]", figure.name)[1], figure.limit and figure.limit.max
    return {"test": test, "figure": figure.value, "bound": bound, "met": not figure.is_missed, "text": figure.detail}


def line(figure: Figure) -> str:
    return f"{row_of(figure)['test']:9}{figure.detail}{'  MISSED' if figure.is_missed else ''}"


def main() -> int:
    known, parser = {one.name: one for one in MEASUREMENTS}, new_parser(__doc__)
    parser.epilog = "\n".join(catalog({"measurements": MEASUREMENTS}))
    add, positive = parser.add_argument, at_least(0.001)
    add("--only", default=",".join(known), metavar="NAMES", help="run only these comma-separated measurements")
    add("--moves", type=at_least(1), default=20, metavar="N", help="measure this many moves (default 20)")
    add("--steady-minutes", type=positive, default=10, metavar="M", help="run the steady load this long (default 10)")
    add("--repair-gigabytes", type=positive, default=3, metavar="GB", help="lose this much data in repair (default 3)")
    add("--previous", type=os.path.abspath, metavar="KVNODE", help="use followers of this earlier kvnode for hop")
    options = parser.parse_args()
    names, stream = options.only.split(","), sys.stderr if options.json else sys.stdout
    check_names(parser, "measurement", names, list(known))
    if not os.environ.get("KVNODE"):
        subprocess.run([ROOT / "scripts/build-release", "kvnode", "kvctl", "kvbench"], check=True, stdout=sys.stderr)
    plan = Plan(rounds=options.moves, seconds=options.steady_minutes * 60, previous=options.previous,
                repair_gigabytes=options.repair_gigabytes)
    chosen = [known[name] for name in names]
    results = measure(chosen, plan, on_figure=lambda figure: print(line(figure), file=stream, flush=True))
    if options.json:
        print(json.dumps([row_of(figure) for figure in results.figures], indent=2))
    return results.exit_code(options.check)

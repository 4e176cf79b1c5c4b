"""Run measurements, each on a testbed of its own."""

import http.client
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from benchmark import machine
from benchmark.figure import Figure
from benchmark.measurement import Measurement, Plan, progress
from benchmark.results import Results
from benchmark.testbed import Testbed
from local_cluster import ROOT, ClusterError, find_program
from process_usage import raise_file_limit
from stop_signals import exit_on_stop_signals

# Next to the build, because /tmp may be in memory, where a sync costs nothing.
SCRATCH = ROOT / ".build"
PACKAGES = {"redis-server": "redis-server", "redis-benchmark": "redis-tools", "etcd": "etcd-server", "wrk": "wrk",
            "db_bench": "rocksdb-tools", "strace": "strace"}
FAILURES = (ClusterError, OSError, subprocess.SubprocessError, http.client.HTTPException)


def check_machine(programs: set[str], disk_bytes: float, scratch: Path) -> None:
    if "kvrocks" in programs and not shutil.which("kvrocks"):
        raise ClusterError("cannot find kvrocks; install conda-forge's package, and put the program on PATH")
    for program in sorted(programs - PACKAGES.keys() - {"kvrocks"}):
        if not os.environ.get(program.upper()) and not (ROOT / ".build/release" / program).exists():
            raise ClusterError(f"{program} has no release build; run: scripts/build-release {program}")
        find_program(program)
    if missing := [program for program in PACKAGES if program in programs and not shutil.which(program)]:
        packages = " ".join(PACKAGES[program] for program in missing)
        raise ClusterError(f"cannot find {', '.join(missing)}; run: scripts/setup {packages}")
    if (free := shutil.disk_usage(scratch).free) < disk_bytes:
        raise ClusterError(f"the benchmark needs {disk_bytes / 1e9:,.1f} GB in {scratch}, but only {free / 1e9:,.1f} "
                           "GB are free; free some space, or measure with less data")


def show_progress(figure: Figure) -> None:
    progress(f"  {figure.title}: {figure.result}")


def measure(
    measurements: list[Measurement], given: Plan, scratch: Path = SCRATCH,
    on_figure: Callable[[Figure], None] = show_progress,
) -> Results:
    chosen = [(one, plan) for one in measurements if (plan := one.plan(given))]
    programs = {program for one, _ in chosen for program in one.programs.split()}
    scratch.mkdir(exist_ok=True)
    check_machine(programs, max(one.disk_bytes(plan) for one, plan in chosen), scratch)
    raise_file_limit()
    began, results = time.monotonic(), Results(time.strftime("%Y-%m-%d %H:%M %Z"), machine.describe(scratch, programs))
    # The values of these variables may be secret.
    if settings := sorted(name for name in os.environ if name.startswith("KVNODE_")):
        results.notes.append(f"The nodes did not use the default settings, because of {', '.join(settings)}.")
    if given.is_quick or given.keys or given.scale != 1:
        results.notes.append("The minimums are set for a run without --quick, --keys or --scale.")
    for number, (one, plan) in enumerate(chosen, 1):
        progress(f"{one.name} ({number} of {len(chosen)}, after {time.monotonic() - began:.0f} s)")
        if one.method:
            results.methods[one.name] = f"{one.method} Rounds: {plan.rounds}. Seconds per run: {plan.seconds:g}."
        with tempfile.TemporaryDirectory(prefix="bench-", dir=scratch.resolve()) as folder:
            try:
                with Testbed(Path(folder)) as bed:
                    for figure in one.run(bed, plan):
                        figure.group = figure.group or one.title
                        results.measured.setdefault(one.name, []).append(figure)
                        on_figure(figure)
            # A load in which nothing completes ends in a division by zero.
            except (*FAILURES, ZeroDivisionError) as error:
                # The other measurements take minutes, and their figures are still valid.
                results.failures[one.name] = f"{error}{keep_logs(Path(folder))}"
                progress(f"  {one.name} failed: {results.failures[one.name]}")
    results.seconds = round(time.monotonic() - began, 1)
    return results


def keep_logs(folder: Path) -> str:
    """Moves the logs of kv and etcd out of a folder that is about to be removed, and says where they are."""
    kept = Path(f"{folder}-logs")
    for log in list(folder.rglob("[ne][0-9]*.log")):
        kept.mkdir(exist_ok=True)
        log.rename(kept / f"{log.parent.name}-{log.name}")
    return f"; the logs are in {kept}" if kept.exists() else ""


def run_program(main: Callable[[], int]) -> None:
    """Exits with the code of `main`. A signal unwinds the stack, which stops the servers and removes their data."""
    exit_on_stop_signals()
    try:
        sys.exit(main())
    except FAILURES as error:
        sys.exit(f"scripts/{Path(sys.argv[0]).name}: {error}")

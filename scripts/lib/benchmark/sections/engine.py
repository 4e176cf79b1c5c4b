"""Compare the storage engine with RocksDB's db_bench, with the same operations, data and options."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from statistics import median
from subprocess import PIPE
from typing import NamedTuple

from benchmark.comparison import turns
from benchmark.figure import JSON, LIMITS, RATE, RATIO, Figure
from benchmark.loads import kvbench_command
from benchmark.measurement import Figures, Measurement, Plan, progress
from benchmark.testbed import Testbed
from local_cluster import ClusterError

LAUNCHER = [sys.executable, "-IS", str(Path(__file__).parents[1] / "launcher.py")]
# The options that make RocksDB match the engine.
PARITY = {
    "compression_type": "zstd", "compression_level": 3, "bloom_bits": 10, "cache_size": 1 << 30, "block_size": 4096,
    "write_buffer_size": 64 << 20, "max_write_buffer_number": 4, "target_file_size_base": 64 << 20,
    "max_bytes_for_level_base": 256 << 20, "level_compaction_dynamic_level_bytes": 1, "max_background_jobs": 2,
}
DB_BENCH_LINE = re.compile(r"^(\w+)\s*:\s+([0-9.]+) micros/op\s+(\d+) ops/sec.*?(?:\((\d+) of \d+ found\))?\s*$", re.M)
# Only kvbench reports the second row.
FIELDS = ["opsPerSecond", "cpuSeconds", "peakRSSBytes", "bytesWritten", "finalBytes",
          "p50Microseconds", "p99Microseconds", "p999Microseconds", "stallSeconds"]


class Step(NamedTuple):
    workload: str
    starts_empty: bool = False
    writes_tables: bool = False
    threads: int = 1


# Each step is a process of its own, and finds the data that the steps before it left.
STEPS = {
    "fillseq": Step("fillseq", starts_empty=True, writes_tables=True),
    "fillrandom": Step("fillrandom", starts_empty=True, writes_tables=True),
    **{name: Step(name) for name in ("readrandom", "readmissing", "seekrandom", "readseq", "readreverse")},
    "overwrite": Step("overwrite", writes_tables=True),
    "compact": Step("compact"),
    # The amount that it writes depends on its speed, so no later step may use its data.
    "readwhilewriting": Step("readwhilewriting"),
    "fillsync": Step("fillsync", starts_empty=True),
    "fillsync16": Step("fillsync", starts_empty=True, threads=16),
}


def key_count(plan: Plan) -> int:
    return plan.keys or plan.count(1_000_000, quick=200_000)


def steps_for(plan: Plan) -> list[str]:
    needs_data = any(not STEPS[name].starts_empty for name in plan.only)
    return [name for name in STEPS if name in plan.only or name == "fillrandom" and needs_data]


def run_measured(command: list[str], expected_status: int = 0) -> tuple[str, JSON]:
    """The output of a program, and the resources that the kernel counted for it."""
    with subprocess.Popen([*LAUNCHER, *command], stdout=PIPE, stderr=PIPE, errors="replace", process_group=0) as child:
        try:
            text, complaint = child.communicate()
        finally:
            if child.returncode is None:
                os.killpg(child.pid, signal.SIGKILL)
    output, _, last = text.rstrip().rpartition("\n")
    usage = json.loads(last) if child.returncode == 0 else {"status": child.returncode}
    if usage["status"] != expected_status:
        raise ClusterError(f"{' '.join(command)} exited with status {usage['status']}: {complaint[-2_000:]}")
    return output, usage


def run_engine(workloads: str, **flags: object) -> dict[str, JSON]:
    """The report of each workload, with the resources of the whole process."""
    output, usage = run_measured(kvbench_command("engine", workloads=workloads, **flags))
    reports = [json.loads(line) for line in output.splitlines()]
    # kvbench resets the kernel's peak with each workload.
    usage["peakRSSBytes"] = max(report["peakRSSBytes"] for report in (usage, *reports))
    return {report["workload"]: report | usage for report in reports}


def run_db_bench(workloads: str, **flags: object) -> dict[str, JSON]:
    words = [f"--{name}={value}" for name, value in {**PARITY, "benchmarks": workloads, **flags}.items()]
    output, usage = run_measured(["db_bench", *words])
    # The printed rate is a whole number, which is too coarse for one slow operation.
    return {name: {"opsPerSecond": 1e6 / float(micros) if name == "compact" else float(rate),
                   "found": int(found) if found else None, **usage}
            for name, micros, rate, found in DB_BENCH_LINE.findall(output)}


def run_step(side: str, name: str, folder: Path, plan: Plan, size: tuple[int, int]) -> JSON:
    step, count = STEPS[name], key_count(plan)
    os.sync()
    if step.starts_empty:
        shutil.rmtree(folder, ignore_errors=True)
    if step.workload == "fillsync":
        # The count applies to each thread.
        count = plan.count(10_000, quick=2_000) if step.threads == 1 else plan.count(2_500, quick=1_000)
    workloads = step.workload + (",flush,waitforcompaction" if step.writes_tables else "")
    flags = {"db": folder, "num": count, "threads": step.threads, "key_size": size[0], "value_size": size[1],
             "seed": 1 if step.starts_empty else 1_000 + list(STEPS).index(name)}
    if side == "ours":
        reports = run_engine(workloads, **flags)
    else:
        reports = run_db_bench(workloads, use_existing_db=int(not step.starts_empty), **flags)
    if not (report := reports.get(step.workload)):
        raise ClusterError(f"{'kvbench' if side == 'ours' else 'db_bench'} printed no result for {step.workload}")
    progress(f"{size[0]}/{size[1]} {name:22} {side}  {report['opsPerSecond']:12,.0f} ops/s")
    return report | {"finalBytes": sum(path.stat().st_blocks * 512 for path in folder.rglob("*") if path.is_file())}


def ratio(name: str, title: str, ours: float, peer: float, **more: object) -> Figure:
    detail = " / ".join(map(number_text, (ours, peer)))
    return Figure(f"engine/{name}", title, ours / peer if peer else 0.0, RATIO, detail, ours, peer, more=more)


def number_text(number: float) -> str:
    return f"{number:,.0f}" if number >= 100 else f"{number:,.4g}"


def usage_line(side: str, usage: JSON, found: int | None) -> str:
    rss, written, size = (usage[name] / 2**20 for name in ("peakRSSBytes", "bytesWritten", "finalBytes"))
    line = f"{side:5} cpu {usage['cpuSeconds']:.2f} s, rss {rss:.0f} MB, written {written:.0f} MB, size {size:.0f} MB"
    if side == "ours":
        times = "/".join(f"{usage[f'{name}Microseconds']:.1f}" for name in ("p50", "p99", "p999"))
        line += f", p50/p99/p99.9 {times} us, stalled {usage['stallSeconds']:.2f} s"
        line += "" if found is None else f", found {found:,}"
    return line


def step_figures(name: str, size: str, runs: dict[str, list[JSON]]) -> Figures:
    step = STEPS[name]
    title = f"{step.workload}, {step.threads} threads {size}" if step.threads > 1 else f"{name} {size}"
    sides = {side: {field: median(run[field] for run in reports) for field in FIELDS if field in reports[0]}
             for side, reports in runs.items()}
    counts = sorted({run["found"] for reports in runs.values() for run in reports if run.get("found") is not None})
    ours, peer, found = sides["ours"], sides["peer"], min(counts, default=None)
    speed = ratio(f"{name}:{size}", title, ours["opsPerSecond"], peer["opsPerSecond"], found=found, detail=sides)
    speed.detail += "".join(f"\n{usage_line(side, usage, found)}" for side, usage in sides.items())
    # A key that is written during the reads may or may not be found.
    if len(counts) > 1 and name != "readwhilewriting":
        speed.problem = f"expected equal numbers of keys found; got {counts}"
    yield speed
    for key, label, field, applies in (("written", "bytes written", "bytesWritten", step.writes_tables),
                                       ("size", "final size", "finalBytes", step.writes_tables),
                                       ("memory", "peak RSS", "peakRSSBytes", name != "compact")):
        if applies:
            yield ratio(f"{key}:{name}:{size}", f"{title}: {label}", ours[field], peer[field])


def rocksdb(bed: Testbed, plan: Plan) -> Figures:
    for size in plan.sizes or ([(32, 256)] if plan.is_quick else [(32, 256), (16, 100)]):
        runs: dict[str, dict[str, list[JSON]]] = {name: defaultdict(list) for name in steps_for(plan)}
        for side in turns(["ours", "peer"], range(2 * plan.rounds)):
            with bed.part() as part:
                for name in runs:
                    runs[name][side].append(run_step(side, name, part.folder / side, plan, size))
        for name in plan.only:
            yield from step_figures(name, f"{size[0]}/{size[1]}", runs[name])


def internals(bed: Testbed, plan: Plan) -> Figures:
    db, keys, resident = bed.folder / "db", key_count(plan), plan.count(200_000)
    names = ["memtableappend", "dictionaryinsert", "memtableinsert"]
    runs = [run_engine(",".join(names), db=db, num=resident, key_size=16, value_size=100) for _ in range(3)]
    appends, baseline, inserts = (median(run[name]["opsPerSecond"] for run in runs) for name in names)
    allocated = max(run["memtableappend"]["more"]["allocatedBytesPerOp"] for run in runs)
    append = ratio("append", "arena append : dictionary insert", appends, baseline, allocatedBytesPerOp=allocated)
    if not LIMITS["engine/append-allocation"].allows(allocated):
        append.problem = "expected no allocation per append"
    yield append
    yield Figure("engine/inserts", f"memtable inserts/s, {resident:,} resident", inserts, RATE)

    probe = run_engine("fillrandom,flush,waitforcompaction,filters", db=db, num=keys)["filters"]["more"]
    saved = {"lookupsSaved": {"absent": probe["lookupsSavedAbsent"], "present": probe["lookupsSavedPresent"]}}
    yield Figure("engine/false-positives", "filters: false positives", probe["falsePositiveRate"], "of 1", more=saved)

    # A standalone tablet's log keeps room for two segments, even if they are empty.
    left = run_engine("fillseq,deletemost,reclaim", db=db, num=keys, log_segment_size=4 << 20)["reclaim"]["more"]
    for kind, more in (("disk", {"secondsToRest": left["secondsToRest"]}), ("memory", {})):
        title = f"90 % deleted, a minute later: {kind}"
        yield ratio(f"reclaimed:{kind}", title, left[f"{kind}Bytes"], left["liveBytes"], **more)

    flags = {"db": bed.folder / "crash", "num": keys, "memtable_size": 1 << 30}
    run_measured(kvbench_command("engine", workloads="fillrandom,crash", **flags), expected_status=-signal.SIGKILL)
    reports = run_engine("reopen,readseq", **flags)
    yield Figure("engine/reopen", "seconds to open with all keys in the log", reports["reopen"]["seconds"], "s",
                 more={"keys": reports["readseq"]["operations"]})


MEASUREMENTS = [
    Measurement("rocksdb", "The storage engine, relative to RocksDB", rocksdb, "kvbench db_bench", workloads=STEPS),
    Measurement("internals", "The memtable, filters, reclaimed space, and opening after a crash", internals, "kvbench"),
]

"""Turn the raw figures of scripts/bench into results, and judge them against the project's goals."""

import math
import statistics
import typing

from bench_explanations import PAGE, explanation

FORMAT = 2
GOAL_KEYS = 10_000_000
# The share of the processors that other processes may use. Kernel threads that work for the benchmark count as others.
OTHER_PROCESSES_MAX = 0.15
STOLEN_MAX = 0.15
RATIO, MILLISECONDS, MEGABYTES = "", "ms", "MB"
DIGITS = {RATIO: 2, MILLISECONDS: 3, MEGABYTES: 0}
PERCENTILES = {"p50": "50", "p90": "90", "p99": "99", "p999": "99.9", "p9999": "99.99"}
YCSB_TITLES = {"a": "50 % reads, 50 % updates", "b": "95 % reads, 5 % updates", "c": "reads only",
               "d": "95 % reads of the latest, 5 % inserts", "e": "95 % scans, 5 % inserts",
               "f": "50 % reads, 50 % read-modify-writes"}


class Goal(typing.NamedTuple):
    """A ratio must reach its bound. A time or a size must not exceed it."""

    name: str
    title: str
    bound: float
    unit: str = RATIO


GOALS = {
    "Relative to redis-server with appendfsync always": [
        Goal("redis/set-64", "SET, 64 connections", 0.70),
        Goal("redis/set-256", "SET, 256 connections", 0.80),
        Goal("redis/set-pipelined", "SET, 64 connections, pipelined by 16", 1.1)],
    "Relative to redis-server without persistence": [
        Goal("redis/get-64", "linearizable GET, 64 connections", 0.95),
        Goal("redis/get-pipelined", "linearizable GET, pipelined by 16", 0.8)],
    "One connection": [
        Goal("redis/set-single", "SET, median latency", 0.35, MILLISECONDS),
        Goal("redis/get-single", "GET, median latency", 0.10, MILLISECONDS)],
    "Relative to three etcd nodes (kv over the Redis protocol, etcd over gRPC)": [
        Goal("etcd/put", "puts, 256 clients", 4),
        Goal("etcd/get", "linearizable gets, 64 clients", 5)],
    "{keys} keys relative to 100,000, connections spread over all nodes": [
        Goal("large/get", "GET, tables in the page cache", 0.85),
        Goal("large/set", "SET", 0.9)],
    "Connections spread over three nodes, relative to all at the leader": [
        Goal("spread/set", "SET", 0.85),
        Goal("spread/get", "GET", 0.85)],
    "Memory of the leader": [
        Goal("large/memory", "after loading {keys} keys", 400, MEGABYTES)],
}


def count_text(count):
    return f"{count // 1_000_000} million" if count % 1_000_000 == 0 else f"{count:,}"


def median(side, figure):
    return statistics.median(run[figure] for run in side["runs"])


def ratio(sides):
    return median(sides[0], "opsPerSecond") / median(sides[1], "opsPerSecond")


def side_name(side, figures):
    return {"large": f"{count_text(figures['plan']['keys'])} keys", "small": "100,000 keys"}.get(side["name"], side["name"])


def latencies(side):
    """For each operation, the median of each percentile over the rounds, in milliseconds."""
    by_operation = {}
    for run in side["runs"]:
        for operation, latency in run["latencyMicroseconds"].items():
            by_operation.setdefault(operation, []).append(latency)
    return {operation: {name: statistics.median(one[name] for one in found) / 1_000 for name in PERCENTILES}
            for operation, found in by_operation.items()}


def costs(side, figures):
    """The throughput of one side, and the processor time that bounds it."""
    runs = side["runs"]
    return {"name": side_name(side, figures), "opsPerSecond": median(side, "opsPerSecond"),
            "cpuMicroseconds": {role: statistics.median(run["cpuMicroseconds"][role] for run in runs) for role in runs[0]["cpuMicroseconds"]},
            "busy": median(side, "busy"), "stolen": median(side, "stolen")}


def result_text(value, unit):
    """Rounds away from the goal, so that a result that misses its goal never looks equal to it."""
    scale = 10 ** DIGITS[unit]
    rounded = (math.floor if unit == RATIO else math.ceil)(round(value * scale, 6)) / scale
    return f"{rounded:,.{DIGITS[unit]}f} {unit}".strip()


def measured(goal, section, figures):
    """The value for a goal, a few words on its sources, and the costs of its sides."""
    if goal.unit == MEGABYTES:
        sizes = {name: size / 1e6 for name, size in section["leaderBytes"].items()}
        loading = costs({"name": "loading", "runs": [section["load"]]}, figures)
        return sizes["afterLoading"], f"{sizes['afterReads']:,.0f} MB after the reads, peak {sizes['peak']:,.0f} MB", [loading]
    sides = section["comparisons"][goal.name.partition("/")[2]]
    both = [costs(side, figures) for side in sides]
    if goal.unit == MILLISECONDS:
        return median(sides[0], "medianMilliseconds"), f"Redis: {median(sides[1], 'medianMilliseconds'):.3f} ms", both
    detail = f"{both[0]['opsPerSecond']:,.0f} / {both[1]['opsPerSecond']:,.0f} per second"
    rounds = [one["opsPerSecond"] / other["opsPerSecond"] for one, other in zip(sides[0]["runs"], sides[1]["runs"])]
    if len(rounds) > 1:
        detail += f"; rounds {result_text(min(rounds), RATIO)} to {result_text(max(rounds), RATIO)}"
    return ratio(sides), detail, both


def goal_rows(figures):
    """One row for each goal whose section was measured."""
    rows, keys = [], count_text(figures["plan"]["keys"])
    for group, goals in GOALS.items():
        for goal in goals:
            section = figures["sections"].get(goal.name.partition("/")[0])
            if not section:
                continue
            value, detail, sides = measured(goal, section, figures)
            is_met = value >= goal.bound if goal.unit == RATIO else value <= goal.bound
            heading, text = explanation(goal.name)
            bound = f"{goal.bound:.{min(2, DIGITS[goal.unit])}f} {goal.unit}".strip()
            rows.append({"name": goal.name, "group": group.format(keys=keys), "title": goal.title.format(keys=keys),
                         "value": value, "bound": goal.bound, "isMet": is_met, "result": result_text(value, goal.unit),
                         "goal": f"{'≥' if goal.unit == RATIO else '≤'} {bound}", "detail": detail, "costs": sides,
                         "explanation": None if is_met else f'{text} See "{heading}" in {PAGE}.'})
    return rows


def ycsb_rows(figures):
    """For each workload: the throughput of kv and of Redis, and their latencies by operation."""
    comparisons = figures["sections"].get("ycsb", {}).get("comparisons", {})
    return [{"workload": name.upper(), "title": YCSB_TITLES[name], "ratio": ratio(sides),
             "costs": [costs(side, figures) for side in sides], "latencyMilliseconds": [latencies(side) for side in sides]}
            for name, sides in sorted(comparisons.items())]


def summary(rows):
    return f"{sum(row['isMet'] for row in rows)} of {len(rows)} goals met"


def caveats(figures):
    """Sentences about anything that makes this run differ from a complete one with default settings."""
    found = [f"The section {name} failed: {error}" for name, error in figures["failures"].items()]
    runs = {name: [run for sides in section["comparisons"].values() for side in sides for run in side["runs"]]
            for name, section in figures["sections"].items()}
    others = statistics.mean(run["otherProcesses"] for section in runs.values() for run in section)
    if others > OTHER_PROCESSES_MAX:
        found.append(f"Other processes used {others * 100:.0f} % of the processors, which distorts the results. Repeat the run on an idle machine.")
    if slowed := [name for name, section in runs.items() if statistics.mean(run["stolen"] for run in section) > STOLEN_MAX]:
        found.append(f"The hypervisor withheld over {STOLEN_MAX * 100:.0f} % of the processors' time, which distorts the results. "
                     f"Repeat those sections later, with --only {','.join(slowed)}.")
    large = figures["sections"].get("large")
    if large and figures["plan"]["keys"] != GOAL_KEYS:
        found.append(f"The goals for large data and memory are set for 10 million keys. This run loaded {count_text(figures['plan']['keys'])}.")
    if large and not large["stored"]["isSettled"]:
        found.append(f"The large cluster was still busy {large['stored']['settleSeconds']:.0f} s after loading, when the reads began.")
    if large and not large["stored"]["isLocked"]:
        found.append("The leader's tables were read into the page cache, but could not be locked there. Locking needs root.")
    if figures["changedSettings"]:
        found.append(f"The nodes did not use the default settings, because of {', '.join(figures['changedSettings'])}.")
    return found


def as_loaded_text(figures):
    result = result_text(ratio(figures["sections"]["large"]["comparisons"]["get-as-loaded"]), RATIO)
    return f"With the page cache as loading left it, so that blocks may come from the disk, GET reached {result} of its rate with 100,000 keys."


def stored_text(figures):
    stored = figures["sections"]["large"]["stored"]
    return (f"The leader stored {stored['writtenBytes'] / 1e6:,.0f} MB of keys and values in {stored['tableBytes'] / 1e6:,.0f} MB of tables "
            f"({stored['tableBytes'] / stored['writtenBytes']:.0%}) and {stored['memtableBytes'] / 1e6:,.0f} MB of memtables.").replace("%", " %")

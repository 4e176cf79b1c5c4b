"""Describe the machine, and measure which processes use it during a load."""

import os
import platform
import re
import resource
import shutil
import subprocess
from collections.abc import Collection
from pathlib import Path

from benchmark.figure import Run
from benchmark.loads import Load, output_of
from benchmark.testbed import Target
from local_cluster import ROOT, ClusterError, find_program
from process_usage import processor_seconds


def describe(folder: Path, programs: Collection[str]) -> dict[str, str]:
    def ask(*words: object, pattern: str = "(.+)") -> str:
        try:
            return str(re.findall(pattern, output_of(*words))[0]).strip()
        except (ClusterError, IndexError, OSError, subprocess.TimeoutExpired):
            return "unknown"

    model = ask("cat", "/proc/cpuinfo", pattern=r"model name\s*:(.*)")
    found = {
        "Processors": f"{len(os.sched_getaffinity(0))} × {model} ({platform.machine()})",
        "Memory": f"{os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') / 2**30:.1f} GiB",
        "File system": ask("findmnt", "--noheadings", "--output", "FSTYPE", "--target", folder),
        "System": ask("cat", "/etc/os-release", pattern='PRETTY_NAME="(.*)"') + f", kernel {platform.release()}",
        "kv": ask(find_program("kvnode" if "kvnode" in programs else "kvbench"), "--version"),
        "Source tree": ask("git", "-C", ROOT, "describe", "--always", "--dirty"),
    }
    peers = (("Redis", "redis-server", r"v=(\S+)"), ("etcd", "etcd", "etcd Version:(.*)"),
             ("Kvrocks", "kvrocks", r"version (\S+)"))
    for peer, program, pattern in peers:
        if program in programs:
            found[peer] = ask(program, "--version", pattern=pattern)
    if "redis-server" in programs and shutil.which("valkey-server"):
        found["Valkey"] = ask("valkey-server", "--version", pattern=r"v=(\S+)")
    return found


def seconds_by_role(target: Target) -> dict[str, float]:
    # The kernel counts only children that have ended, and the servers outlive the load.
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    servers = {role: sum(map(processor_seconds, pids)) for role, pids in target.processes.items()}
    return {**servers, "load generator": children.ru_utime + children.ru_stime}


def machine_ticks() -> tuple[int, int, int]:
    """The clock ticks of all processors: working, taken by the hypervisor, and in total."""
    user, nice, system, idle, iowait, irq, softirq, stolen = map(int, Path("/proc/stat").read_text().split()[1:9])
    working = user + nice + system + irq + softirq
    return working, stolen, working + stolen + idle + iowait


def metered(load: Load) -> Load:
    """Adds processor times to the runs. The load must not warm up inside a run, as those operations are not counted."""

    def measure(target: Target, seconds: float) -> Run:
        before, ticks = seconds_by_role(target), machine_ticks()
        run = load(target, seconds)
        working, stolen, total = (now - then for now, then in zip(machine_ticks(), ticks, strict=True))
        spent = {role: now - before[role] for role, now in seconds_by_role(target).items()}
        run.cpu = {role: round(time * 1e6 / run.operations, 2) for role, time in spent.items()}
        others = max(0, working - sum(spent.values()) * os.sysconf("SC_CLK_TCK"))
        for name, part in (("busy", working), ("stolen", stolen), ("others", others)):
            run.shares[name] = round(part / max(total, 1), 3)
        return run

    return measure

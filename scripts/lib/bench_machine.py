"""Describe the machine and the programs that scripts/bench measures."""

import os
import pathlib
import platform
import re
import subprocess

from local_cluster import ROOT, find_program


def output_of(*words):
    """The output of a command, or nothing if it fails."""
    try:
        done = subprocess.run(words, capture_output=True, text=True, timeout=30, cwd=ROOT)
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return done.stdout.strip() if done.returncode == 0 else ""


def first_match(pattern, text):
    found = re.search(pattern, text, re.MULTILINE)
    return found.group(1).strip() if found else "unknown"


def machine(folder):
    model = first_match(r"^model name\s*:(.*)", pathlib.Path("/proc/cpuinfo").read_text())
    memory_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    try:
        system = platform.freedesktop_os_release()["PRETTY_NAME"]
    except OSError:
        system = "Linux"
    return {"Processors": f"{len(os.sched_getaffinity(0))} × {model} ({platform.machine()})",
            "Memory": f"{memory_bytes / 2**30:.1f} GiB",
            "File system": output_of("findmnt", "--noheadings", "--output", "FSTYPE", "--target", str(folder)) or "unknown",
            "System": f"{system}, kernel {platform.release()}"}


def versions(peers):
    """The versions of kv, and of those peer programs that take part."""
    found = {"kv": output_of(find_program("kvnode"), "--version") or "unknown",
             "Source tree": output_of("git", "describe", "--always", "--dirty") or "unknown"}
    if "redis-server" in peers:
        found["Redis"] = first_match(r"v=(\S+)", output_of("redis-server", "--version"))
    if "etcd" in peers:
        found["etcd"] = first_match(r"^etcd Version:(.*)", output_of("etcd", "--version"))
    return found


def changed_settings():
    """The names of the environment variables that override the nodes' defaults. Their values may be secret."""
    return sorted(name for name in os.environ if name.startswith("KVNODE_"))

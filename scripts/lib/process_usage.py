"""Read the processor time and memory of a local process."""

import os
import pathlib
import resource
import time


def processor_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident_bytes(pid):
    return int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def peak_resident_bytes(pid):
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) * 1024


def usage(pids, seconds):
    """The processes' memory in MB, and their share of one processor in percent."""
    before, began = sum(map(processor_seconds, pids)), time.monotonic()
    time.sleep(seconds)
    return sum(map(resident_bytes, pids)) / 1e6, 100 * (sum(map(processor_seconds, pids)) - before) / (time.monotonic() - began)


def raise_file_limit():
    """Allows as many open files as possible, also to the servers that are started afterwards."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))

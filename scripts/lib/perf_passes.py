"""Watch running processes with Linux's perf: sample their stacks, and count system calls and function calls."""

import collections
import contextlib
import ctypes
import functools
import os
import pathlib
import platform
import re
import subprocess

ALLOCATING = ("malloc", "calloc", "realloc", "posix_memalign", "aligned_alloc")
COPYING = ("memcpy", "memmove")
# The register with a function's third argument, which is the size of a copy.
THIRD_ARGUMENT = {"x86_64": "%dx", "aarch64": "%x2"}
SAMPLES_PER_SECOND = 1999
# Only one in this many events is recorded. A prime does not fall into step with a loop.
EVENT_PERIOD = 17

Sample = collections.namedtuple("Sample", "pid thread frames")
Frame = collections.namedtuple("Frame", "symbol file is_kernel")


class PerfError(Exception):
    """perf or one of its companions is missing or was refused."""


def gist(text):
    return " ".join(text.split())[:240]


def output_of(*command, text=None):
    try:
        done = subprocess.run(list(map(str, command)), input=text, capture_output=True, text=True, errors="replace")
    except FileNotFoundError:
        raise PerfError(f"{command[0]} is not installed") from None
    if done.returncode != 0:
        raise PerfError(f"{command[0]} {command[1]} failed: {gist(done.stderr)}")
    return done.stdout


@contextlib.contextmanager
def recording(path, pids, options):
    """Records these processes, and the threads that they start, while the block runs."""
    # perf starts its command once it records, and ends with it.
    command = ["perf", "record", "--no-buildid", "--no-buildid-cache", "--no-bpf-event", "-o", str(path), *options,
               "-p", ",".join(map(str, pids)), "--", "sh", "-c", "echo recording; read line; exit 0"]
    try:
        perf = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    except FileNotFoundError:
        raise PerfError("perf is not installed") from None
    try:
        has_started = perf.stdout.readline() == "recording\n"
        if has_started:
            yield
    finally:
        complaints = perf.communicate("\n")[1]
    if not has_started or perf.returncode != 0:
        raise PerfError(f"perf record failed: {gist(complaints)}")
    if "lost" in complaints:
        raise PerfError(f"perf could not keep up: {gist(complaints)}")


def stack_options():
    return ["-e", "cpu-clock", "-F", str(SAMPLES_PER_SECOND), "-g", "-m", "1024"]


def event_options(events):
    return ["-e", events, "-c", str(EVENT_PERIOD), "--no-period", "-m", "1024"]


def samples(path):
    """The recorded stacks, each with its innermost frame first."""
    text = output_of("perf", "script", "-i", path, "-F", "comm,pid,ip,sym,dso", "--no-inline", "--no-demangle")
    for block in text.split("\n\n"):
        head, _, stack = block.strip("\n").partition("\n")
        if found := re.fullmatch(r"\s*(.*?)\s+(\d+)\s*", head):
            frames = [Frame(symbol, file.rpartition("/")[2], len(address) == 16 and address.startswith("ffff"))
                      for address, symbol, file in re.findall(r"^\s*([0-9a-f]+) (.*) \((.*)\)$", stack, re.MULTILINE)]
            yield Sample(int(found[2]), found[1], frames)


def events(path):
    """The process and the text of each recorded event. Each stands for EVENT_PERIOD events."""
    text = output_of("perf", "script", "-i", path, "-F", "pid,trace")
    return [(int(pid), rest) for pid, rest in re.findall(r"^\s*(\d+) (.*)$", text, re.MULTILINE)]


@functools.cache
def system_call_names():
    """The names of this architecture's system calls by number; empty without a C compiler."""
    for compiler in ("cc", "clang"):
        with contextlib.suppress(PerfError):
            macros = output_of(compiler, "-E", "-dM", "-", text="#include <sys/syscall.h>\n")
            return {number: name for name, number in re.findall(r"#define __NR(?:3264)?_(\w+) (\d+)$", macros, re.MULTILINE)}
    return {}


@functools.cache
def definitions(file, is_library):
    """The address and the kind (as `nm` prints it) of each function of interest that the file defines."""
    listing = output_of("nm", "--defined-only", *(["-D"] if is_library else []), file)
    pattern = rf"^([0-9a-f]+) ([TtWi]) ({'|'.join(ALLOCATING + COPYING)})(?:@@.*)?$"
    return {name: (int(address, 16), kind) for address, kind, name in re.findall(pattern, listing, re.MULTILINE)}


def file_offset(file, address):
    for offset, start, size in re.findall(r"LOAD +(\w+) (\w+) \w+ (\w+)", output_of("readelf", "-lW", file)):
        if 0 <= address - int(start, 16) < int(size, 16):
            return address - int(start, 16) + int(offset, 16)
    raise PerfError(f"{file} has no code at {address:#x}")


def chosen_offset(library, name):
    """The C library picks one of several copy functions for the processor. It picks the same one for this process."""
    address = ctypes.cast(getattr(ctypes.CDLL(library), name), ctypes.c_void_p).value
    for start, end, offset in re.findall(r"^(\w+)-(\w+) \S+ (\w+)", pathlib.Path("/proc/self/maps").read_text(), re.MULTILINE):
        if int(start, 16) <= address < int(end, 16):
            return address - int(start, 16) + int(offset, 16)
    raise PerfError(f"cannot find {name} in {library}")


@functools.cache
def entry_points(program, names):
    """The file and offset that the program's calls of each function reach. As for the linker, the first definition wins."""
    files = [program, *re.findall(r"(/\S+) \(0x", output_of("ldd", program))]
    points = set()
    for name in names:
        for file in files:
            if found := definitions(file, file != program).get(name):
                address, kind = found
                points.add((os.path.realpath(file), chosen_offset(file, name) if kind == "i" else file_offset(file, address)))
                break
    return points


@contextlib.contextmanager
def probes(programs, names):
    """Defines an event for the calls of these functions, and yields its name. Its text has the third argument as `size`."""
    group = f"kv_profile_{os.getpid()}"
    register = THIRD_ARGUMENT.get(platform.machine())
    argument = f" size={register}:u64" if register else ""
    points = set().union(*(entry_points(program, names) for program in programs))
    try:
        for number, (file, offset) in enumerate(sorted(points)):
            output_of("perf", "probe", "-x", file, "-a", f"{group}:call{number}={offset:#x}{argument}")
        yield f"{group}:*"
    finally:
        with contextlib.suppress(PerfError):
            output_of("perf", "probe", "-d", f"{group}:*")

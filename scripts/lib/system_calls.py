"""Run a program under strace, and read the system calls of all its threads and child processes.

One strace process stops each thread at the start and at the end of a call, and lets it continue only after printing
the event. If one event causes another, even in a different process, the trace therefore has them in that order.
"""

import dataclasses
import pathlib
import re
from collections.abc import Iterable, Iterator

STRING_BYTES_MAX = 8 << 20
LINE = re.compile(r"(\d+)\s+(?:<\.\.\. (\w+) resumed>|(\w+)\()")
UNFINISHED = " <unfinished ...>"


@dataclasses.dataclass(frozen=True)
class Event:
    """The start or the end of a system call."""

    thread: int
    name: str
    is_end: bool
    # The arguments as strace prints them, and at the end also the result.
    text: str

    @property
    def file(self) -> str:
        """The path or socket that the first argument refers to."""
        found = re.match(r"\d+<([^>]*)>", self.text)
        return unescape(found[1]).decode(errors="replace") if found else ""

    @property
    def strings(self) -> list[bytes]:
        return [unescape(part) for part in self.text.split('"')[1::2]]

    @property
    def last_argument(self) -> int:
        return int(self.text.rpartition(",")[2].partition(")")[0])

    @property
    def result(self) -> int:
        """The return value; -1 if the call failed or never returned."""
        found = re.match(r"\d+", self.text.rpartition(" = ")[2])
        return int(found[0]) if found else -1


def unescape(text: str) -> bytes:
    return bytes.fromhex(text.replace("\\x", "")) if text.startswith("\\x") else text.encode()


def strace_command(output: pathlib.Path, calls: Iterable[str]) -> list[str]:
    """The start of a command line whose trace `read_events` understands."""
    options = ["-f", "--seccomp-bpf", "-qq", "-y", "-xx", "-s", str(STRING_BYTES_MAX)]
    return ["strace", *options, "-o", str(output), "-e", "trace=" + ",".join(calls)]


def read_events(lines: Iterable[str]) -> Iterator[Event]:
    unfinished: dict[int, str] = {}
    for line in lines:
        if not (found := LINE.match(line)):
            continue
        thread, text = int(found[1]), line[found.end() :].rstrip("\n")
        if found[2]:
            yield Event(thread, found[2], True, unfinished.pop(thread, "") + text)
        elif text.endswith(UNFINISHED):
            unfinished[thread] = text.removesuffix(UNFINISHED)
            yield Event(thread, found[3], False, unfinished[thread])
        else:
            yield Event(thread, found[3], False, text)
            yield Event(thread, found[3], True, text)

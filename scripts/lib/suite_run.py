"""Run parts of the test program in processes of their own."""

import contextlib
import dataclasses
import fcntl
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time
import uuid
from collections.abc import Callable

import suite_events
from suite_plan import Lane, Part

ROOT = pathlib.Path(__file__).resolve().parents[2]
LOGS = ROOT / ".build/test-logs"
# `swift test` would hold the lock of the build folder, and so allow only one part at a time.
PROGRAM = [str(ROOT / ".build/debug/kvPackageTests.xctest"), "--testing-library", "swift-testing"]
# Below the ports that Linux gives to outgoing connections.
PORTS = range(20_000, 32_000)
POLL_SECONDS = 0.05
CRASH_CAUSE = re.compile(r"Fatal error|Precondition failed|Assertion failed|Program crashed")
# Every process of this run inherits the mark, even a node that has a session of its own.
MARK = {"TEST_RUN_OF_KV": str(uuid.uuid4())}
# The scripts that tests call would otherwise prefer a release build, which may be older.
DEBUG_PROGRAMS = {name.upper(): str(ROOT / ".build/debug" / name)
                  for name in ("kvnode", "kvctl", "kvbench", "sstdump", "walreplay")}


class RunError(Exception):
    """The tests could not be started."""


@dataclasses.dataclass(frozen=True)
class Outcome:
    part: Part
    results: suite_events.Results
    seconds: float
    log: pathlib.Path
    # The messages of each failure, by the name of its test. A crash is a failure too.
    failures: dict[str, list[str]]


def list_tests(pattern: str) -> list[str]:
    """The names of the tests that match a regular expression."""
    if not os.path.exists(PROGRAM[0]):
        raise RunError("the tests are not built; run `make test`")
    listed = subprocess.run([*PROGRAM, "--list-tests"], cwd=ROOT, capture_output=True, text=True, check=False)
    if listed.returncode != 0:
        raise RunError(f"the test program ended with code {listed.returncode}:\n{listed.stderr}")
    names = map(suite_events.without_place, listed.stdout.splitlines())
    try:
        return [name for name in names if re.search(pattern, name)]
    except re.error as error:
        raise RunError(f"'{pattern}' is not a regular expression: {error}") from error


def filter_for(part: Part, others: set[str]) -> str:
    """A regular expression that selects the part's tests and none of the others.

    It names whole modules and suites if it can, because Swift Testing matches long expressions slowly."""
    prefixes: set[str] = set()
    for test in part.tests:
        if not any(test.startswith(prefix) for prefix in prefixes):
            candidates = (test[:found.end()] for found in re.finditer(r"[./]", test))
            prefixes.add(next((one for one in candidates if not any(name.startswith(one) for name in others)), test))
    return "^(" + "|".join(re.sub(r"[][\\.^$*+?(){}|]", r"\\\g<0>", prefix) for prefix in sorted(prefixes)) + ")"


class Running:
    """The process of a part."""

    def __init__(self, part: Part, others: set[str], ports: range) -> None:
        self.part = part
        self.started = time.monotonic()
        self.log = LOGS / (re.sub(r"\W+", "-", f"{part.kind} {part.name}") + ".log")
        self.events = self.log.with_suffix(".jsonl")
        self.events.touch()
        command = [*PROGRAM, "--filter", filter_for(part, others), "--event-stream-output-path", str(self.events),
                   "--event-stream-version", "0"]
        if part.is_background:
            # Ahead of CI's release build, which has the lowest priority.
            command = [str(ROOT / "scripts/lib/at-low-priority"), "-n", "15", *command]
        environment = os.environ | DEBUG_PROGRAMS | MARK | part.environment
        environment["KV_PORTS"] = f"{ports.start}-{ports.stop}"
        with self.log.open("wb") as output:
            self.process = subprocess.Popen(command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=output,
                                            stderr=subprocess.STDOUT, process_group=0)

    def outcome(self) -> Outcome:
        with self.events.open(encoding="utf-8", errors="replace") as lines:
            results = suite_events.read(lines)
        failures = dict(results.issues)
        missing = set(self.part.tests) - results.seconds.keys() - results.skipped.keys()
        if missing or (self.process.returncode != 0 and not failures):
            output = self.log.read_text(errors="replace").splitlines()
            failures[self.part.name] = [
                f"The process ended with code {self.process.returncode}, and {len(missing)} tests have no result.",
                # The backtrace that follows the cause of a crash has hundreds of lines.
                *[line for line in output if CRASH_CAUSE.search(line)][-3:],
                *(f"running: {name}" for name in results.unfinished[:20]),
                *output[-40:]]
        return Outcome(self.part, results, time.monotonic() - self.started, self.log, failures)


def kill_leftovers() -> None:
    """End the nodes of tests that were interrupted or crashed."""
    marks = {f"{name}={value}".encode() for name, value in MARK.items()}
    for file in pathlib.Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if marks <= set(file.read_bytes().split(b"\0")):
                os.kill(int(file.parent.name), signal.SIGKILL)


def run_lanes(lanes: list[Lane], everything: set[str], report: Callable[[Outcome], None]) -> list[Outcome]:
    """Each slot has its own ports, so that no test takes the port of another test's stopped node."""
    slots = [slot for lane in lanes for slot in [(list(lane.parts), lane.after)] * lane.width]
    share = len(PORTS) // len(slots)
    running: dict[int, Running] = {}
    outcomes: list[Outcome] = []
    try:
        while running or any(queue for queue, _ in slots):
            for slot, (queue, after) in enumerate(slots):
                if slot in running and running[slot].process.poll() is not None:
                    outcomes.append(running.pop(slot).outcome())
                    report(outcomes[-1])
                if slot not in running and queue and all(any(one.part is part for one in outcomes) for part in after):
                    part = queue.pop(0)
                    running[slot] = Running(part, everything - set(part.tests), PORTS[slot * share:(slot + 1) * share])
            time.sleep(POLL_SECONDS)
    finally:
        for one in running.values():
            if one.process.poll() is None:
                os.killpg(one.process.pid, signal.SIGTERM)
            one.process.wait()
        kill_leftovers()
    return outcomes


def run(lanes: list[Lane], report: Callable[[Outcome], None]) -> list[Outcome]:
    with LOGS.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print("Waiting for another run of the tests, which uses the same ports and logs.", flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir()
        return run_lanes(lanes, set(list_tests("")), report)

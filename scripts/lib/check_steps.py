"""Steps of a check that must succeed, at once or after a while."""

import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMMAND_SECONDS = 60
WAIT_SECONDS = 30
EXIT_SKIPPED = 77


class CheckError(Exception):
    """What was checked is at fault."""


class UnsupportedError(Exception):
    """This machine cannot run the check."""


def say(text: str) -> None:
    print(text, flush=True)


def run(*command: str | Path, given: str = "", seconds: float = COMMAND_SECONDS) -> str:
    """Return the output of a command that must succeed; `given` is its input."""
    words = " ".join(map(str, command))
    try:
        done = subprocess.run(command, input=given, capture_output=True, text=True, timeout=seconds, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CheckError(f"{words}: {error}") from error
    if done.returncode:
        raise CheckError(f"{words} exited with {done.returncode}: {(done.stdout + done.stderr).strip()[-2000:]}")
    return done.stdout.strip()


def eventually(action: Callable[[], object], seconds: float = WAIT_SECONDS) -> None:
    """Repeat an action until it succeeds, for example while the nodes elect a leader."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            action()
            return
        except CheckError as error:
            if time.monotonic() > deadline:
                raise CheckError(f"still failing after {seconds} s: {error}") from error
            time.sleep(0.3)


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise CheckError(f"{what} is {found!r} instead of {wanted!r}")


def expect_in(what: str, text: str, part: str) -> None:
    if part not in text:
        raise CheckError(f"{what} lacks {part!r}: {text[-2000:]}")


def expect_refusal(reason: str, action: Callable[[], object]) -> None:
    try:
        action()
    except CheckError as error:
        expect_in("the refusal", str(error), reason)
    else:
        raise CheckError(f"a step succeeded, but had to fail with {reason!r}")


def need(*programs: str) -> None:
    if missing := [program for program in programs if not shutil.which(program)]:
        raise UnsupportedError(f"not installed: {', '.join(missing)}; --help lists the packages")


def exit_code(check: Callable[[], int | None]) -> int:
    """Run a script's check, and report why it failed or was skipped."""
    try:
        return check() or 0
    except UnsupportedError as error:
        say(f"skipped: {error}")
        return EXIT_SKIPPED
    except CheckError as error:
        print(f"{Path(sys.argv[0]).name}: {error}", file=sys.stderr)
        return 1

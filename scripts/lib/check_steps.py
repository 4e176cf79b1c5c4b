"""Steps of a check that must succeed, at once or after a while."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMMAND_SECONDS = 60
WAIT_SECONDS = 30


class CheckError(Exception):
    """What was checked is at fault."""


class UnsupportedError(Exception):
    """This machine cannot run the check."""


def run(*command: str | Path) -> str:
    """Return the output of a command that must succeed."""
    words = " ".join(map(str, command))
    try:
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CheckError(f"{words}: {error}") from error
    if done.returncode:
        raise CheckError(f"{words} exited with {done.returncode}: {(done.stdout + done.stderr).strip()[-2000:]}")
    return done.stdout.strip()


def eventually(action: Callable[[], object]) -> None:
    """Repeat an action until it succeeds, for example while the nodes elect a leader."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        try:
            action()
            return
        except CheckError as error:
            if time.monotonic() > deadline:
                raise CheckError(f"still failing after {WAIT_SECONDS} s: {error}") from error
            time.sleep(0.3)


def expect(what: str, found: str, wanted: str) -> None:
    if found != wanted:
        raise CheckError(f"{what} is {found!r} instead of {wanted!r}")

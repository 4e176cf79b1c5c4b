"""Let a script clean up when it is told to stop. By default, Python skips every `finally` after SIGTERM or SIGHUP."""

import atexit
import math
import signal
import sys
import time

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
GRACE_SECONDS = 20.0


def exit_on_stop_signals() -> None:
    """From now on, a stop signal unwinds the main thread. The cleanup then ignores further signals for a while."""
    stopped_at = -math.inf

    def stop(number: int, _: object) -> None:
        nonlocal stopped_at
        if time.monotonic() - stopped_at < GRACE_SECONDS:
            return
        stopped_at = time.monotonic()
        if number == signal.SIGINT:
            atexit.register(die_from_interrupt)
        sys.exit(128 + number)

    for number in STOP_SIGNALS:
        is_under_nohup = number == signal.SIGHUP and signal.getsignal(number) == signal.SIG_IGN
        if not is_under_nohup:
            signal.signal(number, stop)


def die_from_interrupt() -> None:
    """A shell leaves its loop after Ctrl-C only if the script dies from the signal."""
    sys.stdout.flush()
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)

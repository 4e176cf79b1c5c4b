"""Let a script clean up when it is told to stop. By default, Python skips every `finally` after SIGTERM or SIGHUP."""

import signal
import sys

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def exit_on_stop_signals() -> None:
    """From now on, a stop signal unwinds the main thread, and the exit code is 128 plus the signal's number."""

    def stop(number: int, _: object) -> None:
        # A second signal must not interrupt the cleanup.
        for other in STOP_SIGNALS:
            signal.signal(other, signal.SIG_IGN)
        sys.exit(128 + number)

    for number in STOP_SIGNALS:
        is_under_nohup = number == signal.SIGHUP and signal.getsignal(number) == signal.SIG_IGN
        if not is_under_nohup:
            signal.signal(number, stop)

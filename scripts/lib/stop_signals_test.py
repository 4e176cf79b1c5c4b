"""Tests of stop_signals, each in a process of its own."""

import pathlib
import signal
import subprocess
import sys
import unittest

SCRIPT = """
import signal, stop_signals
signal.pthread_sigmask(signal.SIG_SETMASK, [])
signal.signal(signal.SIGHUP, signal.{hangup})
stop_signals.exit_on_stop_signals()
try:
    signal.raise_signal(signal.{name})
    print("went on")
finally:
    {cleanup}
    print("cleaned up")
"""


def run(name, hangup="SIG_DFL", cleanup="pass"):
    script = SCRIPT.format(name=name, hangup=hangup, cleanup=cleanup)
    done = subprocess.run([sys.executable, "-c", script], cwd=pathlib.Path(__file__).parent,
                          capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


class StopSignals(unittest.TestCase):
    def test_each_signal_runs_the_cleanup(self):
        for name, code in (("SIGINT", -signal.SIGINT), ("SIGTERM", 143), ("SIGHUP", 129)):
            self.assertEqual(run(name), (code, "cleaned up\n"))

    def test_a_second_signal_does_not_interrupt_the_cleanup(self):
        self.assertEqual(run("SIGTERM", cleanup="signal.raise_signal(signal.SIGINT)"), (143, "cleaned up\n"))

    def test_a_signal_after_the_grace_period_interrupts_the_cleanup(self):
        cleanup = "stop_signals.GRACE_SECONDS = 0; signal.raise_signal(signal.SIGHUP)"
        self.assertEqual(run("SIGTERM", cleanup=cleanup), (129, ""))

    def test_a_script_under_nohup_survives_a_hangup(self):
        self.assertEqual(run("SIGHUP", hangup="SIG_IGN"), (0, "went on\ncleaned up\n"))


if __name__ == "__main__":
    unittest.main()

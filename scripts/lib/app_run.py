"""Supervise the processes of one framework, and judge its journal. apps/harness.py describes the journal."""

import collections
import contextlib
import os
import re
import signal
import subprocess
import time

from app_catalog import APPS, ROUND_JOBS, ROUND_SECONDS

RESTART_SECONDS = 1
UNPACED_ROUND_JOBS = 10
# This many jobs in a row must succeed before the first kill and after the last one.
STREAK_JOBS = 2 * ROUND_JOBS
# A line of a log that reports an error, or that ends a Python traceback.
ERROR_LINE = re.compile(r"^(?:[\w.]+(?:Error|Exception)\b|\S.*\b(?:ERROR|CRITICAL)\b).*", re.MULTILINE)
# redis-py replaces some error codes with the names of its classes.
FAILOVER_ERROR = re.compile(r"UNKNOWN|TRYAGAIN|CLUSTERDOWN|TryAgainError|ClusterDownError")

Verdict = collections.namedtuple("Verdict", "jobs lost repeated kept errors restarts problems")


class Process:
    """A command in a process group of its own, so that its children end with it."""

    def __init__(self, command, log, environment):
        self.command = command
        self.log = log
        self.environment = environment
        self.restarts = 0
        self.start()

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, cwd=self.log.parent, env=self.environment, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, start_new_session=True)
        self.started = time.monotonic()

    def stop(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def supervise(self):
        if time.monotonic() > self.started + RESTART_SECONDS and self.process.poll() is not None:
            self.stop()
            self.restarts += 1
            self.start()


class Journal:
    def __init__(self, path):
        path.touch()
        self.path = path
        self.offset = 0
        # For each event, how often each job had it.
        self.jobs = collections.defaultdict(collections.Counter)
        self.details = collections.defaultdict(list)

    def read(self):
        with open(self.path, "rb") as file:
            file.seek(self.offset)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self.offset += len(line)
                event, job, detail = line[:-1].decode().split(" ", 2)
                self.jobs[event][int(job)] += 1
                if detail:
                    self.details[event].append(f"job {job}: {detail}")


class AppRun:
    """The producer never stops, because some frameworks recover jobs only while others arrive."""

    def __init__(self, framework, url, folder, is_paced=True, sentinels=""):
        folder.mkdir()
        self.framework = framework
        self.journal = Journal(folder / "journal")
        environment = {**os.environ, "PYTHONPATH": str(APPS), "PYTHONUNBUFFERED": "1", "APP_URL": url, "APP_JOURNAL": str(self.journal.path),
                       "APP_SENTINELS": sentinels,
                       "APP_ROUND_JOBS": str(ROUND_JOBS if is_paced else UNPACED_ROUND_JOBS), "APP_ROUND_SECONDS": str(ROUND_SECONDS if is_paced else 0)}
        self.processes = [Process(command, folder / f"process-{index}.log", environment)
                          for index, command in enumerate(framework.command_lines(url))]
        self.problems = []
        # A streak counts from this job on.
        self.calm_from = 0
        # The jobs before this one are judged.
        self.judged_end = None
        self.recovered_at = None
        self.was_restarted_to_recover = False

    def supervise(self):
        self.journal.read()
        for process in self.processes:
            process.supervise()

    def stop(self):
        for process in self.processes:
            process.stop()

    def restarts(self):
        return sum(process.restarts for process in self.processes)

    def streak_end(self):
        """The job after the first streak of successes, or None."""
        succeeded, length = self.journal.jobs["answered" if self.framework.has_results else "done"], 0
        for job in range(self.calm_from, len(self.journal.jobs["sent"])):
            length = length + 1 if job in succeeded else 0
            if length == STREAK_JOBS:
                return job + 1
        return None

    def has_started(self):
        """Whether it works, or has failed although no node was killed."""
        return bool(self.streak_end() or self.restarts() or self.journal.details["error"])

    def check_start(self):
        if self.restarts():
            self.problems.append("a process exited before any node was killed")
        elif self.journal.details["error"]:
            self.problems.append(f"a call failed before any node was killed: {self.journal.details['error'][0]}")
        elif not self.streak_end():
            self.problems.append("it completed too few jobs before any node was killed")

    def check_errors(self):
        """Accepts only the errors of a failover, from the producer and in the workers' logs."""
        logged = [line for process in self.processes for line in ERROR_LINE.findall(process.log.read_text(errors="replace"))]
        others = [line for line in self.journal.details["error"] + logged if not FAILOVER_ERROR.search(line)]
        self.problems += [f"no failover explains this error: {line[:300]}" for line in others[:3]]
        if self.restarts() and not logged:
            self.problems.append("a process exited without logging an error")

    def begin_calm(self):
        self.calm_from = len(self.journal.jobs["sent"])

    def undone(self):
        end = self.judged_end or len(self.journal.jobs["sent"])
        return {job for job in self.journal.jobs["acknowledged"] if job < end and job not in self.journal.jobs["done"]}

    def lost(self):
        return sorted(self.undone() - self.journal.jobs["kept"].keys())

    def settle(self, kills):
        """Takes one step of the recovery after the last kill, and returns whether waiting longer is pointless."""
        if not self.judged_end:
            self.judged_end, self.recovered_at = self.streak_end(), time.monotonic()
            return False
        if time.monotonic() < self.recovered_at + self.framework.recovery_seconds:
            return not self.undone()
        if self.lost() and self.framework.recovers_by_restart and not self.was_restarted_to_recover:
            self.was_restarted_to_recover = True
            for process in self.processes[1:]:
                process.stop()
        return len(self.lost()) <= kills * self.framework.losses_max

    def verdict(self, kills):
        jobs, lost, problems = self.journal.jobs, self.lost(), self.problems + self.journal.details["wrong"][:3]
        end = self.judged_end or len(jobs["sent"])
        repeats = sorted(job for job, count in jobs["done"].items() for _ in range(count - 1) if job < end)
        kept = sorted(self.undone() & jobs["kept"].keys())
        if not self.problems:
            if not self.judged_end:
                problems.append("it did not resume after the last kill")
            for verb, found, most in (("lost", lost, self.framework.losses_max), ("repeated", repeats, self.framework.repeats_max),
                                      ("set aside", kept, 1)):
                if len(found) > kills * most:
                    problems.append(f"it {verb} {len(found)} jobs, but its design explains at most {kills * most}: {found[:20]}")
        return Verdict(sum(job < end for job in jobs["acknowledged"]), len(lost), len(repeats), len(kept),
                       len(self.journal.details["error"]), self.restarts(), problems)

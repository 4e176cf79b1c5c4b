"""Run the transfers of bank.py and take backups while scripts/chaos injects faults, and check both afterwards."""

import collections
import contextlib
import random
import subprocess
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor

from bank import BankError, Outcomes, Teller, book_reads, check_books, open_accounts, outcomes_of
from benchmark.testbed import Testbed
from local_cluster import ClusterError, LocalCluster, say
from placement import wait_for_rest
from redis_server import Client
from upgrade_load import ask_until_served
from upgrade_writes import Outcome

TELLERS = 6
TRANSFERS_PER_AUDIT = 10
AUDITS_PER_CONNECTION = 3
RETRY_SECONDS = 0.2
BACKUP_PAUSE_SECONDS_MAX = 30
# At least this share of the intended transfers must succeed, so that an unavailable cluster cannot pass.
SUCCESS_SHARE_MIN = 0.05


class BankLoad:
    def __init__(self, cluster: LocalCluster, seed: int, rate: float, seconds: float) -> None:
        self._cluster = cluster
        self._rate = rate
        self._seconds = seconds
        self._tellers = [Teller(number, seed) for number in range(TELLERS)]
        # The outcomes that were known when each backup began, by its name.
        self._backups: dict[str, Outcomes] = {}
        self._backup_failures: list[str] = []
        self._stop = threading.Event()
        self._threads = ThreadPoolExecutor(TELLERS + 1)
        self._runs: list[Future[None]] = []

    def start(self) -> None:
        if len(wait_for_rest(self._cluster).groups) < 2:
            raise ClusterError("the cluster did not divide its group, so no transfer would span groups")
        with contextlib.closing(Client(self._cluster.nodes[0].resp)) as client:
            open_accounts(client)
        self._runs = [self._threads.submit(self._transfer, teller) for teller in self._tellers]
        self._runs.append(self._threads.submit(self._back_up))

    def check(self) -> None:
        """Raises the first error that a thread has met so far."""
        for run in self._runs:
            if run.done():
                run.result()

    def stop(self) -> None:
        self._stop.set()

    def finish(self) -> None:
        """Stops the load, and checks the cluster and every backup. All faults must have been repaired."""
        self.stop()
        self._threads.shutdown()
        self.check()
        self._check_books(self._cluster, outcomes_of(self._tellers))
        for uses_scripts, kind in ((False, "WATCH and MULTI"), (True, "scripts")):
            tellers = [teller for teller in self._tellers if teller.uses_scripts == uses_scripts]
            counts = collections.Counter(outcome for teller in tellers for outcome in teller.outcomes)
            audits = sum(teller.audits for teller in tellers)
            say(f"transfers with {kind}: {', '.join(f'{counts[one]} {one.name.lower()}' for one in Outcome)}; "
                f"{audits} audits saw the right sum")
            if not audits or counts[Outcome.ACKNOWLEDGED] < SUCCESS_SHARE_MIN * self._rate * self._seconds / 2:
                raise ClusterError(f"too few transfers or audits with {kind} succeeded")
        if self._backup_failures:
            say(f"{len(self._backup_failures)} backups failed during faults; the last: {self._backup_failures[-1]}")
        if not self._backups:
            raise ClusterError("no backup succeeded; run for longer")
        for name in self._backups:
            self._check_backup(name)
        say(f"the cluster and {len(self._backups)} restored backups have the right sum, and match their ledgers")

    def _transfer(self, teller: Teller) -> None:
        while not self._stop.is_set():
            try:
                with contextlib.closing(Client(random.choice(list(self._cluster.nodes)).resp, timeout=15)) as client:
                    for step in ([teller.transfer] * TRANSFERS_PER_AUDIT + [teller.audit]) * AUDITS_PER_CONNECTION:
                        due = time.monotonic() + TELLERS / self._rate
                        step(client)
                        if self._stop.wait(due - time.monotonic()):
                            return
            except BankError:
                raise
            except ClusterError:
                self._stop.wait(RETRY_SECONDS)

    def _back_up(self) -> None:
        while not self._stop.wait(min(BACKUP_PAUSE_SECONDS_MAX, self._seconds / 8)):
            name, known = f"backup-{len(self._backups) + len(self._backup_failures)}", outcomes_of(self._tellers)
            try:
                self._cluster.kvctl("snapshot", "save", self._cluster.directory / "backups", "--name", name)
                self._backups[name] = known
            except (ClusterError, subprocess.TimeoutExpired) as error:
                self._backup_failures.append(str(error))

    def _check_backup(self, name: str) -> None:
        def restore(new: LocalCluster) -> None:
            plan, [node] = new.directory / "plan.yaml", new.nodes
            plan.write_text(new.kvctl("snapshot", "plan", f"{node.id}=127.0.0.1:{node.peer}={node.data}") + "\n")
            new.kvctl("snapshot", "restore", self._cluster.directory / "backups" / name, "--plan", plan)

        try:
            with Testbed(self._cluster.directory) as bed, bed.part() as part:
                self._check_books(part.cluster(nodes=1, before_start=restore), self._backups[name])
        except ClusterError as error:
            raise ClusterError(f"the restore of {name} failed its check: {error}") from error

    @staticmethod
    def _check_books(cluster: LocalCluster, known: Outcomes) -> None:
        check_books(known, ask_until_served(cluster, book_reads(known)))

"""Steady writes and transfers whose times are recorded, so that a restore to any time can be judged."""

import contextlib
import dataclasses
import math
import random
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor

from bank import BankError, Teller, book_reads, check_books, open_accounts, outcome_of
from local_cluster import ClusterError, LocalCluster
from redis_server import Client
from upgrade_load import ask_until_served
from upgrade_writes import Outcome

WRITERS = 8
TELLERS = 4
VALUE_BYTES = 200
CONNECTION_SECONDS = 3
RETRY_SECONDS = 0.1
KEYS_PER_READ = 500


@dataclasses.dataclass
class Attempt:
    """One write or transfer. Times are seconds since 1970."""

    due: float
    sent: float
    answered: float = math.inf
    outcome: Outcome = Outcome.UNKNOWN

    def outcome_at(self, moment: float, tolerance: float) -> Outcome:
        """ACKNOWLEDGED if a restore to `moment` must have the write, and REFUSED if it must not."""
        if self.outcome is Outcome.REFUSED or self.sent > moment + tolerance:
            return Outcome.REFUSED
        return self.outcome if self.answered < moment - tolerance else Outcome.UNKNOWN


def key_of(writer: int, number: int) -> bytes:
    return b"write:%d:%d" % (writer, number)


def value_of(key: bytes) -> bytes:
    return random.Random(key).randbytes(VALUE_BYTES)


def percentile(values: Sequence[float], share: float) -> float:
    return sorted(values)[math.ceil(share * len(values)) - 1]


class TimedLoad:
    def __init__(self, cluster: LocalCluster, seed: int, write_rate: float, transfer_rate: float) -> None:
        self._cluster = cluster
        self._rates = write_rate / WRITERS, transfer_rate / TELLERS
        self._tellers = [Teller(number, seed) for number in range(TELLERS)]
        self.writes: list[list[Attempt]] = [[] for _ in range(WRITERS)]
        self.transfers: list[list[Attempt]] = [[] for _ in range(TELLERS)]
        self._stop = threading.Event()
        self._runs: list[Future[None]] = []

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with contextlib.closing(Client(self._cluster.nodes[0].resp)) as client:
            open_accounts(client)
        with ThreadPoolExecutor(WRITERS + TELLERS) as threads:
            try:
                for step, count, rate in ((self._write, WRITERS, self._rates[0]),
                                          (self._transfer, TELLERS, self._rates[1])):
                    self._runs += [threads.submit(self._repeat, step, number, rate) for number in range(count)]
                yield
            finally:
                self._stop.set()
        self.check()

    def check(self) -> None:
        """Raises the first error that a thread has met so far."""
        for run in self._runs:
            if run.done():
                run.result()

    def latencies(self, start: float, end: float) -> list[float]:
        """Counts from the time at which each write was due, so that a stall also counts for the writes behind it."""
        return [one.answered - one.due for writes in self.writes for one in list(writes)
                if start <= one.due < end and one.outcome is Outcome.ACKNOWLEDGED]

    def check_restored(self, restored: LocalCluster, moment: float, tolerance: float) -> str:
        """Compares a cluster that was restored to `moment` with the history, and describes what it holds."""
        known = {teller.ledger: [one.outcome_at(moment, tolerance) for one in attempts]
                 for teller, attempts in zip(self._tellers, self.transfers, strict=True)}
        books = ask_until_served(restored, book_reads(known))
        check_books(known, books)
        count, error = 0, 0.0
        for attempt, key, value in self._read_writes(restored):
            wanted, is_stored = attempt.outcome_at(moment, tolerance), isinstance(value, bytes)
            if wanted is (Outcome.REFUSED if is_stored else Outcome.ACKNOWLEDGED):
                raise BankError(f"{key.decode()} is {'present' if is_stored else 'missing'}; it was sent at "
                                f"{attempt.sent - moment:+.3f} s, and {attempt.outcome.name.lower()} at "
                                f"{attempt.answered - moment:+.3f} s")
            if is_stored and value != value_of(key):
                raise BankError(f"{key.decode()} has a value that was never written")
            count += is_stored
            if is_stored or attempt.outcome is Outcome.ACKNOWLEDGED:
                error = max(error, attempt.sent - moment if is_stored else moment - attempt.answered)
        transfers = sum(len(ledger) - 1 for ledger in books[-TELLERS:])
        return f"{count} writes, {transfers} transfers, the right sum; off by at most {error * 1000:.1f} ms"

    def _read_writes(self, cluster: LocalCluster) -> Iterator[tuple[Attempt, bytes, object]]:
        for writer, attempts in enumerate(self.writes):
            for start in range(0, len(attempts), KEYS_PER_READ):
                batch = attempts[start:start + KEYS_PER_READ]
                keys = [key_of(writer, start + offset) for offset in range(len(batch))]
                yield from zip(batch, keys, ask_until_served(cluster, [[b"MGET", *keys]])[0][1:], strict=True)

    def _repeat(self, step: Callable[[Client, int, float], None], number: int, rate: float) -> None:
        """Changes the node every few seconds, and drops the requests that were due while it had no connection."""
        while not self._stop.is_set():
            try:
                with contextlib.closing(Client(random.choice(list(self._cluster.nodes)).resp, timeout=15)) as client:
                    due = time.time()
                    for _ in range(math.ceil(CONNECTION_SECONDS * rate)):
                        due += random.expovariate(rate)
                        if self._stop.wait(due - time.time()):
                            return
                        step(client, number, due)
            except BankError:
                raise
            except ClusterError:
                self._stop.wait(RETRY_SECONDS)

    def _write(self, client: Client, writer: int, due: float) -> None:
        key = key_of(writer, len(self.writes[writer]))
        command, attempt = [b"SET", key, value_of(key)], Attempt(due, time.time())
        self.writes[writer].append(attempt)
        attempt.outcome = outcome_of(client.ask([command]))
        attempt.answered = time.time()

    def _transfer(self, client: Client, number: int, due: float) -> None:
        teller, attempts, sent = self._tellers[number], self.transfers[number], time.time()
        try:
            teller.transfer(client)
        finally:
            # A transfer whose reads fail is never sent.
            if len(teller.outcomes) > len(attempts):
                attempts.append(Attempt(due, sent, time.time(), teller.outcomes[-1]))

"""Keep a local cluster under load while scripts/upgrade-test restarts its nodes, and verify the writes afterwards."""

import concurrent.futures
import contextlib
import itertools
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Protocol

from local_cluster import ClusterError, LocalCluster, Node, find_program
from redis_server import Client
from upgrade_writes import COLLECTIONS, STRING, Command, DataType, Outcome, element, problems

# Only a failing run reaches this limit, so it is long enough for a busy machine.
WAIT_SECONDS_MAX = 300
POLL_SECONDS = 0.05
# Enough keys to spread each type over the groups.
KEYS_PER_TYPE = 32
BATCH_RECORDS = 1000
# These errors guarantee that the request had no effect, and are expected while a node restarts.
REFUSALS = ("-CLUSTERDOWN", "-TRYAGAIN", "-OVERLOADED", "-LOADING", "-MASTERDOWN", "-READONLY")


def is_error(reply: object, *codes: str) -> bool:
    """Whether the reply is an error with one of these codes, or any error if no code is given."""
    return isinstance(reply, str) and reply.startswith(codes or "-")


def ask_until_served(cluster: LocalCluster, commands: list[Command], node: Node | None = None) -> list[Any]:
    """The replies to commands that are safe to repeat, from the first node unless one is given."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    with contextlib.closing(Client((node or cluster.nodes[0]).resp)) as client:
        while True:
            replies: list[Any] = client.ask(commands)
            refusal = next((reply for reply in replies if is_error(reply, "-UNKNOWN", *REFUSALS)), None)
            if refusal is None:
                return replies
            if time.monotonic() > deadline:
                raise ClusterError(f"{commands[0][0].decode()} was refused for {WAIT_SECONDS_MAX} s: {refusal}")
            time.sleep(POLL_SECONDS)


class Writer(Protocol):
    """A client that writes until it is stopped, and remembers the outcomes of all its runs."""

    name: str
    # The number of acknowledged writes.
    count: int

    def run(self, stop: threading.Event) -> None: ...

    def verify(self) -> None: ...


class TypeWriter:
    """Adds elements to the keys of one type, one at a time, and records each outcome."""

    def __init__(self, cluster: LocalCluster, data_type: DataType, first_node: int) -> None:
        self.name = data_type.name
        self.count = 0
        self._cluster = cluster
        self._type = data_type
        ports = [node.resp for node in cluster.nodes]
        self._ports = itertools.islice(itertools.cycle(ports), first_node, None)
        self._outcomes: dict[bytes, list[Outcome]] = {f"{self.name}:{n}".encode(): [] for n in range(KEYS_PER_TYPE)}
        self._keys = itertools.cycle(self._outcomes)

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                client = Client(next(self._ports))
            except ClusterError:
                # The node is restarting, so the next node is tried.
                stop.wait(POLL_SECONDS)
                continue
            with contextlib.closing(client):
                while not stop.is_set() and self._write(client) is Outcome.ACKNOWLEDGED:
                    self.count += 1
            stop.wait(POLL_SECONDS)

    def _write(self, client: Client) -> Outcome:
        key = next(self._keys)
        command = self._type.write(key, element(len(self._outcomes[key])))
        try:
            reply = client.call(*command)
        except ClusterError:
            reply = "-UNKNOWN the connection broke"
        if is_error(reply, "-UNKNOWN"):
            outcome = Outcome.UNKNOWN
        elif is_error(reply, *REFUSALS):
            outcome = Outcome.REFUSED
        elif is_error(reply):
            raise ClusterError(f"{b' '.join(command).decode()} failed at port {client.port}: {reply}")
        else:
            outcome = Outcome.ACKNOWLEDGED
        self._outcomes[key].append(outcome)
        return outcome

    def verify(self) -> None:
        for key, outcomes in self._outcomes.items():
            [reply] = ask_until_served(self._cluster, [self._type.read(key)])
            if is_error(reply):
                raise ClusterError(f"cannot read the key {key.decode()}: {reply}")
            if found := problems(outcomes, self._type.elements(reply), self._type.keeps_order):
                raise ClusterError(f"the key {key.decode()} has wrong elements: {'; '.join(found)}")


class Importer:
    """Feeds new keys to `kvctl import`, which must get them all through with the client library's retries."""

    def __init__(self, cluster: LocalCluster, records_min: int) -> None:
        self.name = "imported keys"
        self.count = 0
        self._cluster = cluster
        self.records_min = records_min

    def run(self, stop: threading.Event) -> None:
        """Imports until `stop` is set and this run has written its minimum of records."""
        first = self.count
        command = [find_program("kvctl"), "import", "-", "--format", "tsv", "--in-flight", "16"]
        environment = self._cluster.client_environment()
        with tempfile.TemporaryFile() as log:
            process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=log, stderr=log)
            assert process.stdin
            try:
                # If the import ends early, its exit code and log give the reason.
                with contextlib.suppress(BrokenPipeError), process.stdin as pipe:
                    while not stop.is_set() or self.count - first < self.records_min:
                        numbers = range(self.count, self.count + BATCH_RECORDS)
                        # An import that hangs would block this write forever.
                        watchdog = threading.Timer(WAIT_SECONDS_MAX, process.kill)
                        watchdog.start()
                        try:
                            pipe.write(b"".join(b"key-%d\tvalue %d\n" % (number, number) for number in numbers))
                            pipe.flush()
                        finally:
                            watchdog.cancel()
                        self.count += BATCH_RECORDS
                if process.wait(WAIT_SECONDS_MAX) != 0:
                    log.seek(0)
                    said = log.read().decode(errors="replace").strip()[-500:]
                    raise ClusterError(f"the import failed with exit code {process.returncode}: {said}")
            finally:
                process.kill()
                process.wait()

    def verify(self) -> None:
        for start in range(0, self.count, BATCH_RECORDS):
            numbers = range(start, start + BATCH_RECORDS)
            replies = ask_until_served(self._cluster, [[b"GET", b"key-%d" % number] for number in numbers])
            for number, reply in zip(numbers, replies, strict=True):
                if reply != b"value %d" % number:
                    raise ClusterError(f"the imported key key-{number} reads {reply!r} instead of 'value {number}'")
        scan = ["scan", "key-", "--keys-only", "--limit", 2 * self.count]
        found = len(self._cluster.kvctl(*scan, timeout=WAIT_SECONDS_MAX).splitlines())
        if found != self.count:
            raise ClusterError(f"a scan found {found} imported keys, but {self.count} were written")


class Load:
    """An import, one writer for each type, and further writers."""

    def __init__(self, cluster: LocalCluster, records_min: int, further: list[Writer]) -> None:
        types = [STRING, *COLLECTIONS]
        self._writers: list[Writer] = [*(TypeWriter(cluster, one, index) for index, one in enumerate(types)), *further]
        self._importer = Importer(cluster, records_min)
        self._clients: list[Writer] = [self._importer, *self._writers]

    @property
    def writer_names(self) -> list[str]:
        return list(dict.fromkeys(writer.name for writer in self._writers))

    @property
    def summary(self) -> str:
        writes = sum(writer.count for writer in self._writers)
        return f"{self._importer.count} imported keys and {writes} other acknowledged writes"

    @contextlib.contextmanager
    def running(self) -> Iterator[Callable[[], None]]:
        """Writes during the block. It yields a function that waits until every client has made progress."""
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(self._clients)) as threads:
            runs = [threads.submit(client.run, stop) for client in self._clients]
            try:
                yield lambda: self._wait_for_progress(runs)
            except BaseException:
                # A run that has failed or was interrupted should end at once.
                self._importer.records_min = 0
                raise
            finally:
                stop.set()
        for run in runs:
            run.result()

    def _wait_for_progress(self, runs: list[concurrent.futures.Future[None]]) -> None:
        # Each writer gets around to all its keys, and so to all groups.
        targets = {client: client.count + KEYS_PER_TYPE for client in self._clients}
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while stalled := [client.name for client, target in targets.items() if client.count < target]:
            # A client ends early only with an error, which `result` raises.
            for run in concurrent.futures.wait(runs, POLL_SECONDS).done:
                run.result()
            if time.monotonic() > deadline:
                raise ClusterError(f"these writes made no progress for {WAIT_SECONDS_MAX} s: {', '.join(stalled)}")

    def verify(self) -> None:
        """Raises an error unless every acknowledged write is stored. The load must not be running."""
        for client in self._clients:
            client.verify()

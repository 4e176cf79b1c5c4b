"""The servers, threads and faults of one part of scripts/check-etcd."""

import contextlib
import itertools
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from benchmark.etcd import Etcd
from benchmark.testbed import Testbed, target_of, wait_until
from local_cluster import LocalCluster

# Only a failing check waits this long, so the time allows for debug programs on an overloaded machine.
PATIENCE_SECONDS = 120
Result = TypeVar("Result")


@dataclass(frozen=True)
class Options:
    seed: int
    seconds: float
    rate: float
    scale: float
    is_quick: bool
    is_self_test: bool


def in_background(action: Callable[[], Result]) -> Future[Result]:
    """Unlike an executor's thread, this one does not keep a failed check from exiting."""
    future: Future[Result] = Future()

    def run() -> None:
        try:
            future.set_result(action())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


class Trial(Testbed):
    def __init__(self, folder: Path, options: Options) -> None:
        super().__init__(folder)
        self.options = options
        self.loops: list[Future[None]] = []

    def kv(self, nodes: int = 3, settings: Mapping[str, str] | None = None) -> LocalCluster:
        # A single node is never killed, so only an overloaded machine could make its requests time out.
        patience = {"request.timeout": "100s", "request.leader_wait": "1m"} if nodes == 1 else {}
        return self.cluster({**patience, **(settings or {})}, nodes=nodes, has_etcd=True)

    def single_etcd(self, snapshot: Path | None = None) -> int:
        """Starts an etcd of one member, and returns its port."""
        return Etcd(self.new_folder("etcd"), self, nodes=1, snapshot=snapshot).leader()

    def own(self, process: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def steps(self, least: int) -> Iterator[int]:
        """Counts from 1 until --seconds have passed, and at least to `least`."""
        deadline = time.monotonic() + self.options.seconds
        return itertools.takewhile(lambda step: step <= least or time.monotonic() < deadline, itertools.count(1))

    @contextlib.contextmanager
    def repeating(self, action: Callable[[], object], pause: float) -> Iterator[None]:
        """Repeats an action on another thread. Its error is raised by `wait`, or at the end of the block."""
        ended = threading.Event()

        def repeat() -> None:
            while not ended.wait(pause):
                action()

        self.loops.append(loop := in_background(repeat))
        try:
            yield
        finally:
            ended.set()
        loop.result()

    def wait(self, condition: Callable[[], object], awaited: str, pause: float = 0.05) -> None:
        def is_met() -> object:
            for loop in filter(Future.done, self.loops):
                loop.result()
            return condition()

        wait_until(is_met, awaited, PATIENCE_SECONDS, pause)

    def kill_leaders(self, cluster: LocalCluster, writes: Callable[[], int], writes_between: int) -> int:
        """Kills and restarts leaders, with acknowledged writes before and after each kill. Returns the kills."""

        def wait_for_writes() -> None:
            wanted = writes() + writes_between
            self.wait(lambda: writes() >= wanted, "writes to succeed")

        kills = 0
        for _ in self.steps(least=2):
            wait_for_writes()
            killed = cluster.kill(cluster.wait_leader(PATIENCE_SECONDS).id)
            kills += 1
            wait_for_writes()
            cluster.start(killed.id, PATIENCE_SECONDS)
            # This fails if a node has crashed by itself.
            target_of(cluster)
        return kills


def ports_of(cluster: LocalCluster) -> list[int]:
    return [node.etcd for node in cluster.nodes]

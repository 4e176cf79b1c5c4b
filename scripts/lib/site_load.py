"""Keep clients running while their nodes die or change roles, and remember when each write was acknowledged."""

import contextlib
import itertools
import math
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from bank import BankError, Teller, outcome_of
from local_cluster import ClusterError, LocalCluster, Node
from placement import keys_by_group, layout
from redis_server import Client
from upgrade_writes import Outcome

RECONNECT_SECONDS = 0.05
REPLY_SECONDS_MAX = 30

Key = TypeVar("Key")
Step = Callable[[Client], object]


@contextlib.contextmanager
def running(steps: Sequence[Step], nodes: Sequence[Node], pause: float) -> Iterator[Callable[[], None]]:
    """Repeats each step at one of the nodes during the block. It yields a function that raises a step's error."""
    stop = threading.Event()

    def repeat(step: Step, node: Node) -> None:
        while not stop.is_set():
            try:
                with contextlib.closing(Client(node.resp, timeout=REPLY_SECONDS_MAX)) as client:
                    while not stop.is_set():
                        step(client)
                        stop.wait(pause)
            except BankError:
                raise
            except ClusterError:
                stop.wait(RECONNECT_SECONDS)

    def check() -> None:
        for run in runs:
            if run.done():
                run.result()

    with ThreadPoolExecutor(len(steps)) as threads:
        runs = [threads.submit(repeat, step, node) for step, node in zip(steps, itertools.cycle(nodes))]
        try:
            yield check
        finally:
            stop.set()
    check()


class Acknowledgements(dict[Key, float]):
    """When each write was acknowledged, in seconds since 1970. Other threads may read it while its client runs."""

    def first_after(self, moment: float) -> float:
        return min((when for when in list(self.values()) if when > moment), default=math.inf)

    def has_one_after(self, moment: float) -> bool:
        return self.first_after(moment) < math.inf

    def longest_pause(self, start: float, end: float) -> float:
        """The longest time between two acknowledgements, of those that overlap the period."""
        times = itertools.pairwise(list(self.values()))
        return max((later - earlier for earlier, later in times if earlier < end and later > start), default=0)

    def drop_after(self, moment: float) -> list[Key]:
        late = [key for key, when in self.items() if when >= moment]
        for key in late:
            del self[key]
        return late


class GroupWriter:
    """Writes new keys to one group, one at a time. Each key is its own value."""

    def __init__(self, tag: bytes) -> None:
        self._keys = (b"{%s}:%d" % (tag, number) for number in itertools.count())
        self.acknowledged = Acknowledgements[bytes]()

    def write(self, client: Client) -> None:
        key = next(self._keys)
        if outcome_of(client.ask([[b"SET", key, key]])) is Outcome.ACKNOWLEDGED:
            self.acknowledged[key] = time.time()

    def forget_after(self, moment: float) -> None:
        self.acknowledged.drop_after(moment)


def group_writers(cluster: LocalCluster) -> list[GroupWriter]:
    groups = layout(cluster).groups
    return [GroupWriter(keys[0]) for keys in keys_by_group(groups, 100 * len(groups)).values()]


def missing_keys(writers: Sequence[GroupWriter], ask: Callable[[list[list[bytes]]], list[object]]) -> list[bytes]:
    """The acknowledged keys that the store does not have."""
    keys = [key for writer in writers for key in writer.acknowledged]
    return [key for key, value in zip(keys, ask([[b"GET", key] for key in keys]), strict=True) if value != key]


class TimedTeller(Teller):
    def __init__(self, number: int, seed: int) -> None:
        super().__init__(number, seed)
        self.acknowledged = Acknowledgements[int]()

    def transfer(self, client: Client) -> None:
        number = len(self.outcomes)
        super().transfer(client)
        if self.outcomes[number:] == [Outcome.ACKNOWLEDGED]:
            self.acknowledged[number] = time.time()

    def forget_after(self, moment: float) -> None:
        """Lets the store lose the later transfers, but only as a whole."""
        for number in self.acknowledged.drop_after(moment):
            self.outcomes[number] = Outcome.UNKNOWN

"""Write new keys in the background, and remember which were acknowledged and how long each took."""

import contextlib
import hashlib
import itertools
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from local_cluster import ClusterError
from redis_server import Client

VALUE_BYTES = 1_024
BULK_PIPELINE = 200
PACED_PIPELINE = 8


def value_of(key: bytes) -> bytes:
    """An incompressible value that need not be stored for the check."""
    return hashlib.shake_128(key).digest(VALUE_BYTES)


@contextlib.contextmanager
def repeating(step: Callable[[Client], object], ports: list[int], seconds: float) -> Iterator[None]:
    """During the block, calls `step` at this interval with a connection to each port."""
    stop = threading.Event()

    def repeat(port: int) -> None:
        with contextlib.closing(Client(port)) as client:
            began = 0.0
            while not stop.wait(began + seconds - time.monotonic()):
                began = time.monotonic()
                step(client)

    with ThreadPoolExecutor(len(ports)) as threads:
        running = [threads.submit(repeat, port) for port in ports]
        try:
            yield
        finally:
            stop.set()
    for one in running:
        one.result()


class RecordedWrites:
    def __init__(self) -> None:
        self.acknowledged: list[bytes] = []
        self.errors: list[str] = []
        # When each pipeline was sent, and when its last reply arrived.
        self.waits: list[tuple[float, float]] = []
        self.numbers = itertools.count()

    def send(self, client: Client, count: int = PACED_PIPELINE) -> None:
        keys = [b"recorded:%09d" % next(self.numbers) for _ in range(count)]
        commands, began = [[b"SET", key, value_of(key)] for key in keys], time.monotonic()
        replies = client.ask(commands)
        self.waits.append((began, time.monotonic()))
        self.acknowledged.extend([key for key, reply in zip(keys, replies, strict=True) if reply == "+OK"])
        self.errors.extend([reply for reply in replies if reply != "+OK"])

    def fill(self, client: Client, count: int) -> None:
        while len(self.acknowledged) < count:
            self.send(client, BULK_PIPELINE)
            if len(self.errors) > count / 2:
                raise ClusterError(f"writes to port {client.port} keep failing: {self.errors[-1]}")
        self.errors.clear()

    def running(self, ports: list[int], rate: float) -> contextlib.AbstractContextManager[None]:
        """Sends up to `rate` writes a second during the block."""
        return repeating(self.send, ports, len(ports) * PACED_PIPELINE / rate)

    def longest_wait(self, start: float, end: float) -> float:
        """The seconds that the slowest pipeline took, of those that overlap the period."""
        return max((answered - sent for sent, answered in self.waits if sent < end and answered > start), default=0)

    def count_lost(self, client: Client) -> int:
        lost = 0
        for start in range(0, len(self.acknowledged), BULK_PIPELINE):
            keys = self.acknowledged[start:start + BULK_PIPELINE]
            for key, reply in zip(keys, client.ask([[b"GET", key] for key in keys]), strict=True):
                if isinstance(reply, str) and reply.startswith("-"):
                    raise ClusterError(f"GET on port {client.port} failed: {reply}")
                lost += reply != value_of(key)
        return lost

"""Cache keys with CLIENT TRACKING while scripts/upgrade-test restarts nodes, and check that no cache stays stale."""

import contextlib
import itertools
import threading
import time

from local_cluster import ClusterError, LocalCluster, Node
from redis_server import Client
from upgrade_load import KEYS_PER_TYPE, POLL_SECONDS, Writer, ask_until_served, is_error
from upgrade_writes import Command

# Long enough for an election on a busy machine, after which all keys are invalidated.
STALE_SECONDS_MAX = 60
RENEWAL = b"redis.call('GET', KEYS[1]) redis.call('PEXPIRE', KEYS[1], 86400000) return redis.call('GET', KEYS[1])"


class StaleCache(Exception):
    """A client was neither told of a change nor disconnected."""


class Cache:
    """A RESP3 connection with the keys that it has read, and that were not invalidated since."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.keys: set[bytes] = set()

    def call(self, *words: bytes) -> object:
        reply: object = self._client.call(*words)
        while reply == ">2":
            _, keys = self._read(), self._read()
            self.keys -= set(keys[1:]) if isinstance(keys, list) else set(self.keys)
            reply = self._read()
        return reply

    def _read(self) -> object:
        try:
            return self._client.read()
        except OSError as error:
            raise ClusterError(f"the connection to port {self._client.port} broke: {error}") from None


class CachingClient:
    """Reads a key at one node, changes it at the next node, and waits for the invalidation."""

    def __init__(self, cluster: LocalCluster, number: int, options: list[bytes], uses_script: bool) -> None:
        self.name = "keys that clients cache"
        self.count = 0
        self._cluster = cluster
        self._number = number
        self._options = options
        self._uses_script = uses_script
        self._keys = itertools.cycle(b"cached:%d:%d" % (number, key) for key in range(KEYS_PER_TYPE))

    def run(self, stop: threading.Event) -> None:
        pairs = itertools.pairwise(itertools.cycle(self._cluster.nodes))
        for near, far in itertools.islice(pairs, self._number, None):
            try:
                self._use(near, far, stop)
            except StaleCache as error:
                raise ClusterError(str(error)) from None
            except ClusterError:
                # A node is restarting. A real client empties its cache when it loses the connection.
                pass
            if stop.wait(POLL_SECONDS):
                return

    def _use(self, near: Node, far: Node, stop: threading.Event) -> None:
        with (contextlib.closing(Client(near.resp, protocol=3)) as reader,
              contextlib.closing(Client(far.resp)) as writer):
            cache = Cache(reader)
            if is_error(cache.call(b"CLIENT", b"TRACKING", b"ON", *self._options)):
                return
            # Moving on covers every pair of an old and a new node.
            for key in itertools.islice(self._keys, KEYS_PER_TYPE // 4):
                if stop.is_set() or is_error(cache.call(*self._read(key))):
                    return
                cache.keys.add(key)
                if is_error(writer.call(b"INCR", key)):
                    return
                deadline = time.monotonic() + STALE_SECONDS_MAX
                while cache.call(b"PING") and key in cache.keys:
                    if time.monotonic() > deadline:
                        raise StaleCache(f"node {near.id} missed a write to {key.decode()} at node {far.id}")
                    time.sleep(POLL_SECONDS / 10)
                self.count += 1

    def _read(self, key: bytes) -> Command:
        return [b"EVAL", RENEWAL, b"1", key] if self._uses_script else [b"GET", key]

    def verify(self) -> None:
        """Each invalidation was checked while the client ran."""


def caching_clients(cluster: LocalCluster) -> list[Writer]:
    """One client for each mode of tracking; none if the running release cannot track keys."""
    if is_error(ask_until_served(cluster, [[b"CLIENT", b"TRACKING", b"ON"]])[0]):
        return []
    modes = [([], False), ([b"NOLOOP"], True), ([b"BCAST", b"PREFIX", b"cached:2:"], False)]
    return [CachingClient(cluster, number, *mode) for number, mode in enumerate(modes)]

"""Start kv, Redis and etcd on loopback ports, and stop them again."""

import contextlib
import shutil
import socket
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmark.etcd import Etcd
from local_cluster import ClusterError, LocalCluster
from process_usage import usage
from redis_server import Client, redis_server

QUIET = {"logging.level": "warning"}
SILENCE_SECONDS_MAX = 60
# A cluster counts as settled if its nodes together use less than this share of one processor.
SETTLED_PERCENT_MAX = 20


@dataclass(frozen=True)
class Target:
    """The ports of a store, with the leader's first, and its process ids by role."""

    ports: list[int]
    processes: dict[str, list[int]]

    @property
    def leader(self) -> int:
        return self.ports[0]

    @property
    def followers(self) -> list[int]:
        """A single server stands in for its followers."""
        return self.ports[1:] or self.ports

    @property
    def pids(self) -> list[int]:
        return [pid for pids in self.processes.values() for pid in pids]


# The leader may change, so it is looked up before each run.
Store = Callable[[], Target]


def target_of(cluster: LocalCluster, protocol: str = "resp") -> Target:
    leader = cluster.wait_leader()
    for node in cluster.nodes:
        if not node.pid:
            raise ClusterError(f"node {node.id} exited; its log ends with\n{node.log_tail()}")
    followers = [node for node in cluster.nodes if node is not leader]
    ports = [getattr(node, protocol) for node in (leader, *followers)]
    return Target(ports, {"leader": [leader.pid], "followers": [node.pid for node in followers]})


def store_of(cluster: LocalCluster, protocol: str = "resp") -> Store:
    return lambda: target_of(cluster, protocol)


def node_metrics(cluster: LocalCluster, name: str) -> list[float]:
    return [node.metric(name) for node in cluster.nodes]


def term_sum(cluster: LocalCluster) -> int:
    """The sum of all groups' terms, which every election raises."""
    terms: dict[str, int] = {}
    for node in cluster.nodes:
        if not (status := node.status(timeout=30)):
            raise ClusterError(f"node {node.id} does not answer; its log ends with\n{node.log_tail()}")
        for group in status["groups"]:
            terms[group["id"]] = max(terms.get(group["id"], 0), int(group["term"]))
    return sum(terms.values())


def settle(cluster: LocalCluster, seconds_max: float) -> bool:
    """Waits for flushes and compactions, and returns whether they finished in time."""
    deadline, pids = time.monotonic() + seconds_max, target_of(cluster).pids
    while time.monotonic() < deadline:
        if usage(pids, 0.5)[1] < SETTLED_PERCENT_MAX and not any(node_metrics(cluster, "kv_compaction_backlog_bytes")):
            return True
    return False


class Testbed(contextlib.ExitStack):
    """Owns the servers and connections of one measurement. Their files are in `folder`."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder

    def new_folder(self, name: str) -> Path:
        return Path(tempfile.mkdtemp(prefix=f"{name}-", dir=self.folder))

    @contextlib.contextmanager
    def part(self) -> Iterator["Testbed"]:
        """A testbed that ends before this one. After an error, its files stay for the sake of the logs."""
        with self.enter_context(Testbed(self.new_folder("part"))) as part:
            yield part
        shutil.rmtree(part.folder)

    def cluster(
        self, settings: Mapping[str, str] = QUIET, *, nodes: int = 3, zones: int = 0, program: str | None = None,
        folder: Path | None = None, before_start: Callable[[LocalCluster], None] = lambda cluster: None,
        has_sentinels: bool = False, has_etcd: bool = False,
    ) -> LocalCluster:
        cluster = LocalCluster(folder or self.new_folder("kv"))
        cluster.program = program
        self.callback(cluster.stop)
        cluster.define(nodes, "auto", settings, zones, sentinels=has_sentinels, etcd=has_etcd)
        before_start(cluster)
        cluster.start(timeout=90)
        return cluster

    def redis(self, *flags: str, is_synced: bool = True, program: str = "redis-server") -> Store:
        persistence = ["--appendonly", "yes" if is_synced else "no", "--appendfsync", "always"]
        port = self.enter_context(redis_server(*persistence, *flags, program=program, parent=self.folder))
        client = self.client(port)
        pid = int(client.call(b"INFO", b"server").partition(b"process_id:")[2].split()[0])

        @self.callback
        def end_log_rewrite() -> None:
            # The child process that rewrites the log would outlive a killed server.
            with contextlib.suppress(ClusterError):
                client.call(b"CONFIG", b"SET", b"appendonly", b"no")

        return lambda: Target([port], {"server": [pid]})

    def etcd(self, keys: int = 0, value_bytes: int = 0) -> Store:
        etcd = Etcd(self.new_folder("etcd"), self)
        etcd.fill(keys, value_bytes)

        def target() -> Target:
            leader, pids = etcd.leader(), {port: process.pid for port, process in etcd.processes.items()}
            return Target([leader], {"leader": [pids.pop(leader)], "followers": list(pids.values())})

        return target

    def client(self, port: int) -> Client:
        return self.enter_context(contextlib.closing(Client(port)))


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), SILENCE_SECONDS_MAX)


def receive(connection: socket.socket, size_max: int = 1 << 16) -> bytes:
    if not (piece := connection.recv(size_max)):
        raise ClusterError("the server closed a connection; see its log")
    return piece


def expect(reply: object, expected: object, command: str) -> None:
    if reply != expected:
        raise ClusterError(f"{command} returned {reply!r} instead of {expected!r}; see the server's log")


def wait_until(condition: Callable[[], object], awaited: str, seconds_max: float, pause: float = 0.02) -> None:
    deadline = time.monotonic() + seconds_max
    while not condition():
        if time.monotonic() > deadline:
            raise ClusterError(f"timed out after {seconds_max} s while waiting for {awaited}")
        time.sleep(pause)

"""Start the Redis servers that a listener is compared with: a single Redis, a Redis Cluster or a sentinel."""

import contextlib
import time
from collections.abc import Callable, Iterator
from typing import Any

from local_cluster import POLL_SECONDS, ClusterError, free_ports
from redis_server import Client, redis_server

WAIT_SECONDS = 30


def call(port: int, *words: object) -> Any:
    with contextlib.closing(Client(port)) as client:
        return client.call(*(word if isinstance(word, bytes) else str(word).encode() for word in words))


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise ClusterError(f"waited {WAIT_SECONDS} s for {what}; see the servers' logs")
        time.sleep(POLL_SECONDS)


def mode_of(port: int) -> str:
    """The role of a listener: standalone, cluster or sentinel."""
    hello = call(port, "HELLO", 2)
    return str(hello[hello.index(b"mode") + 1].decode())


def master_name_of(port: int) -> str:
    """The name of the master that a sentinel watches; empty for other listeners."""
    role = call(port, "ROLE")
    return str(role[2][1].decode()) if role[1] == b"sentinel" else ""


def master_first(ports: list[int]) -> list[int]:
    """The ports of cluster listeners, starting with the master of all slots."""
    for port in ports:
        if any("myself,master" in line and line.endswith(" 0-16383") for line in nodes(port)):
            return [port, *(other for other in ports if other != port)]
    raise ClusterError("none of the cluster listeners leads all slots; name those of all nodes, and use one group")


def nodes(port: int) -> list[str]:
    return list(call(port, "CLUSTER", "NODES").decode().splitlines())


@contextlib.contextmanager
def peers(mode: str, master_name: str, has_replica: bool = True, program: str = "redis-server") -> Iterator[list[int]]:
    """Runs servers with a listener's role, and yields their ports; a cluster's master comes before its replica."""
    with contextlib.ExitStack() as stack:

        def start(*arguments: object, sentinel: str = "") -> int:
            words = [] if sentinel else ["--repl-diskless-sync-delay", "0", *map(str, arguments)]
            return int(stack.enter_context(redis_server(*words, program=program, sentinel=sentinel)))

        if mode == "standalone":
            yield [start()]
        elif mode == "cluster":
            buses = free_ports(2 if has_replica else 1)
            members = [start("--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses]
            form_cluster(members, buses[0])
            yield members
        else:
            master = start()
            replica = start("--replicaof", "127.0.0.1", master)
            wait_for("Redis's replica", lambda: b"link_status:up" in call(replica, "INFO", "replication"))
            sentinels = [start(sentinel=f"sentinel monitor {master_name} 127.0.0.1 {master} 1\n") for _ in range(2)]
            wait_for("Redis's sentinels", lambda: all(
                call(sentinels[0], "SENTINEL", kind, master_name)[1:] for kind in ("REPLICAS", "SENTINELS")))
            yield sentinels[:1]


def form_cluster(members: list[int], bus: int) -> None:
    """Gives all slots to the first member, and makes the second, if any, its replica."""
    master, master_id = members[0], call(members[0], "CLUSTER", "MYID")
    call(master, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    if len(members) > 1:
        call(members[1], "CLUSTER", "MEET", "127.0.0.1", master, bus)
        wait_for("Redis's replica", lambda: call(members[1], "CLUSTER", "REPLICATE", master_id) == "+OK")

    def is_formed() -> bool:
        # CLUSTER SLOTS lists a replica only once it has replicated something.
        call(master, "FLUSHALL")
        return all(
            b"cluster_state:ok" in call(port, "CLUSTER", "INFO")
            and len(call(port, "CLUSTER", "SLOTS")[1]) == 3 + len(members)
            for port in members
        )

    wait_for("the Redis Cluster", is_formed)

"""Loads that one or many clients could use to starve the others, or to unseat a leader.

A load is a generator: it prepares its data and connections, yields once, and then runs the part that is measured.
"""

import base64
import http.client
import json
import random
import selectors
import socket
import ssl
import struct
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field

from benchmark.measurement import Plan
from benchmark.testbed import Testbed, connect, expect
from local_cluster import ClusterError
from redis_server import Client, encoded

MIB = 1 << 20
SECONDS_MAX = 60
Steps = Iterator[None]


@dataclass(frozen=True)
class Stage:
    """The leader's ports, and the testbed that closes the connections."""

    bed: Testbed
    plan: Plan
    port: int
    etcd_port: int
    tls: ssl.SSLContext | None

    def client(self) -> Client:
        return self.bed.enter_context(closing(Client(self.port, tls=self.tls)))

    def crowd(self, count: int, first_bytes: bytes, port: int = 0) -> list[socket.socket]:
        """Connections that have all sent the same bytes."""
        connections = [self.bed.enter_context(connect(port or self.port)) for _ in range(count)]
        for connection in connections:
            connection.sendall(first_bytes)
        return connections

    def etcd(self, path: str, body: Mapping[str, object]) -> dict[str, object]:
        with closing(http.client.HTTPConnection("127.0.0.1", self.etcd_port, timeout=SECONDS_MAX)) as link:
            link.request("POST", f"/v3/{path}", json.dumps(body).encode())
            answer: dict[str, object] = json.load(link.getresponse())
        if "header" not in answer:
            raise ClusterError(f"{path} failed: {answer}")
        return answer


@dataclass(frozen=True)
class Load:
    title: str
    steps: Callable[[Stage], Steps]
    settings: Mapping[str, str] = field(default_factory=dict)
    has_tls: bool = False
    # A write of another client has to wait for an atomic write of its group, so only reads are timed.
    holds_writes: bool = False


def receive_all(connections: list[socket.socket], byte_count: int = 1, ending: bytes = b"") -> None:
    """Reads until each connection has had this many bytes, and the last read has held `ending`."""
    room, deadline = bytearray(MIB), time.monotonic() + SECONDS_MAX
    with selectors.DefaultSelector() as waiting:
        for connection in connections:
            waiting.register(connection, selectors.EVENT_READ, [byte_count])
        while waiting.get_map():
            if time.monotonic() > deadline:
                raise ClusterError(f"{len(waiting.get_map())} clients did not get their replies")
            for key, _ in waiting.select(1):
                assert isinstance(key.fileobj, socket.socket)
                if not (count := key.fileobj.recv_into(room)):
                    raise ClusterError("the node closed a client's connection")
                key.data[0] -= count
                if key.data[0] <= 0 and room.find(ending, 0, count) >= 0:
                    waiting.unregister(key.fileobj)


def fill(client: Client, count: int) -> None:
    for start in range(0, count, 5_000):
        pairs = [word for number in range(start, start + 5_000) for word in (b"user:%d" % number, b"v")]
        expect(client.call(b"MSET", *pairs), "+OK", "MSET")


def noise(size: int) -> bytes:
    return random.Random(size).randbytes(size)


def text(key: str) -> str:
    return base64.b64encode(key.encode()).decode()


def fan_out(stage: Stage) -> Steps:
    subscribers = stage.crowd(stage.plan.count(3_000, quick=300), encoded([b"SUBSCRIBE", b"news"]))
    receive_all(subscribers, ending=b":1\r\n")
    yield
    stage.crowd(1, encoded([b"PUBLISH", b"news", b"x" * 1_000]) * 1_000)
    receive_all(subscribers, 1_000_000)


def handshakes(stage: Stage) -> Steps:
    def greeting() -> bytes:
        assert stage.tls
        output = ssl.MemoryBIO()
        with suppress(ssl.SSLWantReadError):
            stage.tls.wrap_bio(ssl.MemoryBIO(), output, server_hostname="127.0.0.1").do_handshake()
        return output.read()

    greetings = [greeting() for _ in range(stage.plan.count(800, quick=100))]
    connections = stage.crowd(len(greetings), b"")
    yield
    for connection, hello in zip(connections, greetings, strict=True):
        connection.sendall(hello)
    receive_all(connections)


def mgets(client_count: int, key_count: int) -> Callable[[Stage], Steps]:
    def steps(stage: Stage) -> Steps:
        count = stage.plan.count(key_count, quick=key_count // 10)
        request = encoded([b"MGET", *(b"k%d" % number for number in range(count))])
        yield
        receive_all(stage.crowd(client_count, request), len(b"$-1\r\n") * count)

    return steps


def long_command(
    head: list[bytes], count: int, reply: bytes, after_key: tuple[bytes, ...] = (), clients: int = 1,
) -> Load:
    """A command that names many keys, from each client; `reply` ends its reply."""
    def steps(stage: Stage) -> Steps:
        numbers = range(stage.plan.count(count, quick=count // 10))
        request = encoded([*head, *(word for number in numbers for word in (b"k%d" % number, *after_key))])
        yield
        receive_all(stage.crowd(clients, request), ending=reply)

    title = f"{head[0].decode()} with {count:,} keys or arguments"
    if clients == 1:
        return Load(title, steps, holds_writes=True)
    return Load(f"{clients} times {title}", steps, {"memory.limit": "512MiB"}, holds_writes=True)


def dead_pipelines(stage: Stage) -> Steps:
    expect(stage.client().call(b"SET", b"large", noise(4_000_000)), "+OK", "SET")
    yield
    connections = stage.crowd(4, encoded([b"GET", b"large"]) * 1_000)
    time.sleep(0.1)
    for connection in connections:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()
    time.sleep(1)


def counts(stage: Stage) -> Steps:
    fill(stage.client(), stage.plan.count(800_000, quick=50_000))
    yield
    connections = stage.crowd(64, encoded([b"DBSIZE"]))
    stage.etcd("kv/range", {"key": text("/a/"), "range_end": text("/a0")})
    receive_all(connections)


def restores(stage: Stage) -> Steps:
    peer = stage.bed.client(stage.bed.redis(is_synced=False)().leader)
    expect(peer.call(b"SET", b"a", b"\x55" * stage.plan.count(15 * MIB, quick=MIB)), "+OK", "SET")
    payload = peer.call(b"DUMP", b"a")
    yield
    receive_all(stage.crowd(48, encoded([b"RESTORE", b"day", b"0", payload, b"REPLACE"])))


def large_script(stage: Stage) -> Steps:
    source = b"local v = string.rep('x', 2^20) for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, v) end return 1"
    yield
    expect(stage.client().call(b"EVAL", source, b"1", b"{s}", b"%d" % stage.plan.count(100, quick=5)), ":1", "EVAL")


def large_getset(stage: Stage) -> Steps:
    client, value = stage.client(), noise(stage.plan.count(100 * MIB, quick=5 * MIB))
    expect(client.call(b"SET", b"large", value), "+OK", "SET")
    yield
    expect(client.call(b"GETSET", b"large", value) == value, True, "GETSET")


def large_exec(stage: Stage) -> Steps:
    client, value = stage.client(), noise(MIB)
    writes = [[b"SET", b"{e}%d" % number, value] for number in range(stage.plan.count(100, quick=5))]
    yield
    expect(client.ask([[b"MULTI"], *writes, [b"EXEC"]])[-1], ["*"] + ["+OK"] * len(writes), "EXEC")


def blocked_clients(stage: Stage) -> Steps:
    client, count = stage.client(), stage.plan.count(10_000, quick=500)
    connections = stage.crowd(count, encoded([b"BLPOP", b"jobs", b"0"]))
    deadline = time.monotonic() + SECONDS_MAX
    while b"blocked_clients:%d" % count not in client.call(b"INFO", b"clients") and time.monotonic() < deadline:
        time.sleep(0.2)
    yield
    expect(client.call(b"RPUSH", b"jobs", *[b"job"] * count), f":{count}", "RPUSH")
    receive_all(connections, ending=b"job\r\n")


def tracking_clients(stage: Stage) -> Steps:
    commands = [b"HELLO", b"3"], [b"CLIENT", b"TRACKING", b"ON"], [b"GET", b"cached"]
    connections = stage.crowd(stage.plan.count(10_000, quick=500), b"".join(map(encoded, commands)))
    receive_all(connections, ending=b"_\r\n")
    yield
    expect(stage.client().call(b"FLUSHALL"), "+OK", "FLUSHALL")
    receive_all(connections, ending=b"invalidate")


def watchers(stage: Stage) -> Steps:
    body = json.dumps({"create_request": {"key": text("/k")}}).encode()
    request = b"POST /v3/watch HTTP/1.1\r\nHost: kv\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
    connections = stage.crowd(stage.plan.count(10_000, quick=500), request, stage.etcd_port)
    receive_all(connections, ending=b"created")
    yield
    for _ in range(3):
        stage.etcd("kv/put", {"key": text("/k"), "value": text("v")})
        receive_all(connections, ending=b"events")


def prefix_deletion(stage: Stage) -> Steps:
    count = stage.plan.count(1_000_000, quick=110_000) // 5_000 * 5_000
    for start in range(0, count, 5_000):
        keys = (text(f"/registry/events/default/e{number}") for number in range(start, start + 5_000))
        stage.etcd("kv/txn", {"success": [{"request_put": {"key": key, "value": "dg=="}} for key in keys]})
    yield
    answer = stage.etcd("kv/deleterange", {"key": text("/registry/events/"), "range_end": text("/registry/events0")})
    expect(answer.get("deleted"), str(count), "the deletion")


LARGE_WRITES = {"limits.value_bytes": "128MiB", "limits.atomic_bytes": "128MiB", "memory.limit": "2048MiB"}
LOADS = {
    "fan-out": Load("1,000 messages for 3,000 subscribers", fan_out),
    "handshakes": Load("800 TLS handshakes", handshakes, has_tls=True),
    "long-mget": Load("an MGET of a million keys", mgets(1, 1_000_000)),
    "long-exists": long_command([b"EXISTS"], 1_000_000, b":0\r\n"),
    "long-del": long_command([b"DEL"], 300_000, b":0\r\n"),
    "longest-del": long_command([b"DEL"], 1_000_000, b":0\r\n"),
    "many-dels": long_command([b"DEL"], 500_000, b":0\r\n", clients=8),
    "many-exists": long_command([b"EXISTS"], 1_000_000, b":0\r\n", clients=8),
    "long-mset": long_command([b"MSET"], 500_000, b"+OK\r\n", (b"v",)),
    "long-sunion": long_command([b"SUNION"], 1_000_000, b"*0\r\n"),
    "long-eval": long_command([b"EVAL", b"return 1", b"0"], 1_000_000, b":1\r\n"),
    "many-mgets": Load("24 MGETs of 10,000 keys", mgets(24, 10_000)),
    "dead-pipelines": Load("4,000 GETs of 4 MB whose clients leave", dead_pipelines),
    "counts": Load("64 counts of 800,000 keys", counts),
    "restores": Load("48 compressed RESTOREs of 15 MiB", restores, {"memory.limit": "512MiB"}),
    "large-script": Load("a script that writes 100 MiB", large_script, LARGE_WRITES, holds_writes=True),
    "large-getset": Load("a GETSET of 100 MiB", large_getset, LARGE_WRITES, holds_writes=True),
    "large-exec": Load("an EXEC of 100 MiB", large_exec, LARGE_WRITES, holds_writes=True),
    "blocked": Load("10,000 blocked clients that wake together", blocked_clients),
    "tracking": Load("10,000 tracking clients at a FLUSHALL", tracking_clients),
    "watchers": Load("10,000 etcd watchers of one key", watchers),
    "prefix-deletion": Load("an etcd deletion of a million keys", prefix_deletion,
                            {"etcd.transaction_operations": "5000"}, holds_writes=True),
}

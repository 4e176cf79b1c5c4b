"""Play dialogues of several connections on a listener and on its peer, and compare what each connection receives.

A step is a line such as `a: RPUSH q 1; LLEN q`: a connection's name, and commands that it sends together. `$b` stands
for the id of connection b. Each step goes to Redis first, which shows how many replies and pushes to wait for.

On `resp`, a, b and d connect to different nodes, and c to the node of b. On `resp_cluster`, they all connect to the
master, and r connects to a replica.
"""

import contextlib
import re
import select
import shlex
import socket
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from redis_peers import wait_for
from redis_server import Client, encoded

Reply = str | bytes | list[Any]

REPLY_SECONDS = 10
# How long to listen for replies and pushes that Redis did not send.
SILENCE_SECONDS = 0.05
NODE_OF_CONNECTION = {"a": 0, "b": 1, "c": 1, "d": 2}
# The fields of INFO and CLUSTER INFO from which clients conclude what kind of server they have.
TELLING_FIELDS = {
    "INFO": [
        "redis_mode", "role", "cluster_enabled", "master_link_status", "pubsub_channels", "pubsub_patterns",
        "pubsubshard_channels",
    ],
    "CLUSTER": ["cluster_state", "cluster_slots_assigned", "cluster_slots_ok", "cluster_slots_fail", "cluster_size"],
    "sentinel": ["redis_mode", "role", "cluster_enabled", "sentinel_masters"],
}


@dataclass(frozen=True)
class Mismatch:
    """The steps up to a difference, and what one connection received after the last step."""

    steps: list[str]
    connection: str
    ours: object
    theirs: object


def parsed(data: bytes, start: int) -> tuple[Reply, int]:
    """A reply in the notation of `Client`, and its end; raises ValueError if it is incomplete."""
    end = data.index(b"\r\n", start) + 2
    kind, rest = chr(data[start]), data[start + 1:end - 2]
    if kind in "$=" and rest != b"-1":
        if len(data) < end + int(rest) + 2:
            raise ValueError
        return data[end + (4 if kind == "=" else 0):end + int(rest)], end + int(rest) + 2
    if kind in "*%~>" and rest != b"-1":
        parts: list[Any] = [kind]
        for _ in range(int(rest) * (2 if kind == "%" else 1)):
            part, end = parsed(data, end)
            parts.append(part)
        return parts, end
    return kind + rest.decode(errors="replace"), end


class Connection:
    def __init__(self, port: int) -> None:
        self.client = Client(port)
        self.id = str(self.client.call(b"CLIENT", b"ID"))[1:]
        self.socket: socket.socket = self.client.socket
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.unparsed = b""
        self.is_closed = False

    def receive(self, count: int = 0, seconds: float = 0) -> list[Reply]:
        """All that has arrived, after waiting up to `seconds` for `count` replies and pushes."""
        found: list[Reply] = []
        deadline = time.monotonic() + seconds
        while not self.is_closed:
            patience = max(0, deadline - time.monotonic()) if len(found) < count else 0
            if not select.select([self.socket], [], [], patience)[0]:
                break
            data = b""
            with contextlib.suppress(ConnectionResetError):
                data = self.socket.recv(1 << 16)
            self.unparsed += data
            with contextlib.suppress(ValueError):
                while True:
                    reply, end = parsed(self.unparsed, 0)
                    self.unparsed = self.unparsed[end:]
                    found += single_invalidations(reply)
            if not data:
                self.is_closed = True
                found.append("(closed)")
        return found


def single_invalidations(reply: Reply) -> list[Reply]:
    """One push for each invalidated key, because servers group the keys differently."""
    if isinstance(reply, list) and reply[:2] == [">", b"invalidate"] and isinstance(reply[2], list):
        return [[">", b"invalidate", key] for key in reply[2][1:]]
    return [reply]


class Side(contextlib.ExitStack):
    """The connections of one dialogue to the listeners, or to their peers."""

    def __init__(self, mode: str, ports: list[int]) -> None:
        super().__init__()
        self.mode, self.ports = mode, ports
        self.connections: dict[str, Connection] = {}
        self.observers = [self.enter_context(contextlib.closing(Client(port))) for port in ports]

    def reset(self) -> None:
        """Removes the keys, and waits until the servers have forgotten the previous dialogue's connections."""
        if self.mode == "sentinel":
            return
        self.observers[0].call(b"FLUSHALL")
        for observer in self.observers:
            observer.call(b"CONFIG", b"SET", b"notify-keyspace-events", b"")
        wait_for("the end of all subscriptions", lambda: self.total(rb"(?:blocked_clients|pubsub\w+)") == 0)

    def total(self, field: bytes) -> int:
        texts = (observer.call(b"INFO", b"clients", b"stats") for observer in self.observers)
        return sum(int(value) for text in texts for value in re.findall(rb"\n" + field + rb":(\d+)", text))

    def connection(self, name: str) -> Connection:
        if name not in self.connections:
            place = NODE_OF_CONNECTION[name] if self.mode == "standalone" else int(name == "r")
            self.connections[name] = Connection(self.ports[place % len(self.ports)])
            self.callback(self.connections[name].client.close)
        return self.connections[name]

    def send(self, name: str, commands: list[list[str]]) -> None:
        def word(text: str) -> bytes:
            return (self.connection(text[1]).id if re.fullmatch(r"\$[a-d]", text) else text).encode()

        self.connection(name).socket.sendall(b"".join(encoded([word(text) for text in words]) for words in commands))

    def settle(self) -> None:
        """Returns once Redis has sent all that follows from the commands so far; it has only one thread."""
        for observer in self.observers * 3:
            observer.call(b"PING")


def play(mode: str, ports: list[int], peer_ports: list[int], steps: list[str]) -> Iterator[Mismatch]:
    """Plays the steps, except those of a blocked connection; only a dialogue of one connection outlasts a mismatch."""
    with Side(mode, ports) as ours, Side(mode, peer_ports) as theirs:
        ours.reset()
        theirs.reset()
        played: list[str] = []
        blocked: set[str] = set()
        for step in steps:
            name, _, text = step.partition(": ")
            if name in blocked:
                continue
            played.append(step)
            commands = [shlex.split(command) for command in text.split("; ")]
            theirs.send(name, commands)
            theirs.settle()
            ours.send(name, commands)
            for other, connection in theirs.connections.items():
                expected = connection.receive()
                found = ours.connections[other].receive(len(expected), REPLY_SECONDS)
                words = [word.upper() for word in commands[0]] if other == name and len(commands) == 1 else []
                if essences(words, found) != essences(words, expected):
                    is_alone = all(one.startswith(name) for one in steps) and len(found) == len(expected)
                    yield Mismatch(played[-1:] if is_alone else played, other, *(
                        essences(words, received) for received in (found, expected)))
                    if not is_alone:
                        return
                if not all(map(is_push, expected)):
                    blocked.discard(other)
                elif other == name and not expected:
                    blocked.add(name)
            if name in blocked:
                wait_for(f"`{step}` to block", lambda: ours.total(b"blocked_clients") == len(blocked))
        time.sleep(SILENCE_SECONDS)
        for name, connection in ours.connections.items():
            if extra := connection.receive():
                yield Mismatch(played, name, extra, [])


def is_push(reply: Reply) -> bool:
    return isinstance(reply, list) and reply[0] == ">"


def essences(words: list[str], received: list[Reply]) -> tuple[object, ...]:
    """The replies, messages and invalidations; the order between these three is not promised."""
    pushes = [reply for reply in received if is_push(reply)]
    return (
        [essence(words, reply) for reply in received if not is_push(reply)],
        [push for push in pushes if push[1] != b"invalidate"],
        sorted(repr(push) for push in pushes if push[1] == b"invalidate"),
    )


def essence(words: list[str], reply: Reply) -> object:
    """A reply without the addresses, ids and numbers in which two servers of one kind differ."""
    if isinstance(reply, str) and reply.startswith("-"):
        # kv adds advice to some errors, and numbers the lines of scripts differently.
        known = re.match(r"-MOVED \d+|-ERR unknown command '\w+'|-ERR No such master with that name", reply)
        return known[0] if known else reply.partition(" script: ")[0]
    match words:
        case ["HELLO", *_] if isinstance(reply, list):
            return {name: value for name, value in fields(reply).items() if name not in (b"id", b"version")}
        case ["INFO", *_] | ["CLUSTER", "INFO"] if isinstance(reply, bytes):
            lines = dict(line.split(":", 1) for line in reply.decode().splitlines() if ":" in line)
            listed = sum(bool(re.fullmatch(r"slave\d+", name)) for name in lines)
            names = TELLING_FIELDS["sentinel" if "sentinel_masters" in lines else words[0]]
            telling = {name: lines.get(name) for name in names}
            return telling, listed == int(lines.get("connected_slaves", 0)), listed > 0
        case ["CLUSTER", "NODES"] if isinstance(reply, bytes):
            rows = [line.split() for line in reply.splitlines()]
            # This node's flags, and each node's role, link and slots.
            own = [row[2] for row in rows if b"myself" in row[2]]
            return own, {(row[2].removeprefix(b"myself,"), *row[7:]) for row in rows}
        case ["CLUSTER", "SHARDS"] if isinstance(reply, list):
            shards = [fields(shard) for shard in reply[1:]]
            return [(shard[b"slots"], {described(node, b"role") for node in shard[b"nodes"][1:]}) for shard in shards]
        case ["SENTINEL", "MASTER", *_] if isinstance(reply, list):
            return described(reply, b"flags")
        case ["SENTINEL", "MASTERS" | "REPLICAS" | "SLAVES" | "SENTINELS", *_] if isinstance(reply, list):
            return {described(entry, b"flags") for entry in reply[1:]}
        case ["ROLE"] if isinstance(reply, list):
            return reply[1], outline(reply)
        case ["CONFIG", "GET", *_] if isinstance(reply, list):
            return {name: re.sub(rb" \d+$", b"", value) for name, value in fields(reply).items()}
        case ["PUBSUB", "CHANNELS" | "SHARDCHANNELS", *_] if isinstance(reply, list):
            return sorted(reply[1:])
        case ["CLUSTER", "SLOTS" | "MYID", *_] | ["SENTINEL" | "WAIT", *_]:
            return outline(reply)
    return reply


def fields(reply: list[Any]) -> dict[bytes, Any]:
    return dict(zip(reply[1::2], reply[2::2], strict=True))


def described(reply: list[Any], telling: bytes) -> object:
    """The names of the fields that describe a server, and the value of one of them."""
    return reply[0], frozenset(fields(reply)), fields(reply)[telling]


def outline(reply: Reply) -> object:
    """The types in a reply; a run of equal lists counts once, because the number of nodes differs."""
    if not isinstance(reply, list):
        return "$" if isinstance(reply, bytes) else reply if reply[1:] == "-1" else reply[0]
    parts = [reply[0], *map(outline, reply[1:])]
    pairs = zip([None, *parts], parts, strict=False)
    return [part for before, part in pairs if part != before or isinstance(part, str)]

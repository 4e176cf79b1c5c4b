"""Send given commands over many connections, each of which has one command in flight."""

import contextlib
import selectors
import time
from dataclasses import dataclass, field

from benchmark.loads import Commands
from local_cluster import ClusterError
from redis_server import Client, encoded

PATIENCE_SECONDS = 300
RETRY_PAUSE_SECONDS = 0.01


@dataclass
class Exchange:
    # The seconds until each command was accepted, in ascending order.
    waits: list[float] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    argument_bytes: int = 0

    def wait(self, percentile: float) -> float:
        return self.waits[min(len(self.waits) - 1, int(len(self.waits) * percentile / 100))]


def exchange(port: int, commands: Commands, connections: int) -> Exchange:
    """Repeats a command that is refused. The value that a GET or HGET returns must start with its last argument."""
    result, waiting = Exchange(), iter(commands)
    flying: dict[Client, tuple[list[bytes], float]] = {}

    def send_next(client: Client) -> None:
        if words := next(waiting, None):
            result.argument_bytes += sum(map(len, words[1:]))
            flying[client] = words, time.monotonic()
            client.socket.sendall(encoded(words))

    def receive(client: Client) -> None:
        (words, began), reply = flying[client], client.read()
        if isinstance(reply, str) and reply.startswith("-"):
            if time.monotonic() - began > PATIENCE_SECONDS:
                raise ClusterError(f"{words[0].decode()} was refused for {PATIENCE_SECONDS} s: {reply}")
            result.refusals.append(reply)
            time.sleep(RETRY_PAUSE_SECONDS)
            client.socket.sendall(encoded(words))
            return
        if words[0].endswith(b"GET") and not (isinstance(reply, bytes) and reply.startswith(words[-1])):
            raise ClusterError(f"{b' '.join(words).decode()} returned a wrong value: {reply[:40]!r}")
        result.waits.append(time.monotonic() - began)
        del flying[client]
        send_next(client)

    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        for _ in range(connections):
            client = stack.enter_context(contextlib.closing(Client(port, timeout=PATIENCE_SECONDS)))
            selector.register(client.socket, selectors.EVENT_READ, client)
            send_next(client)
        while flying:
            if not (ready := selector.select(PATIENCE_SECONDS)):
                raise ClusterError(f"the server on port {port} did not reply for {PATIENCE_SECONDS} s; see its log")
            for key, _ in ready:
                receive(key.data)
    result.waits.sort()
    return result

"""Start a cluster, write to all its nodes, and stop it; scripts/sync-proof runs this under strace.

Usage: sync_load.py DIRECTORY NODES CLIENTS WRITES. The last line of output is the number of acknowledged writes.

Each client first has its number echoed, which identifies its socket in the trace. Every later reply is one line, and
answers the client's next write.
"""

import concurrent.futures
import re
import socket
import sys

from local_cluster import LocalCluster
from stop_signals import exit_on_stop_signals

GREETING = re.compile(rb"\$\d+\r\nsync-client:(\d+)\r\n")
KEY = re.compile(rb"sync-key:\d+:\d+;")
TIMEOUT_SECONDS = 60
# The last writes of each client are long. The logs then switch from direct to buffered I/O, and start new segments.
LONG_WRITES = 8
LONG_BYTES, SHORT_BYTES = 40_000, 100


def key_of(client: int, number: int) -> bytes:
    return b"sync-key:%d:%d;" % (client, number)


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def write(port: int, client: int, count: int) -> int:
    """Returns the number of acknowledged writes; every second client pipelines them."""
    depth, acknowledged = 4 if client % 2 else 1, 0
    with socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS) as link, link.makefile("rb") as replies:
        link.sendall(command(b"ECHO", b"sync-client:%d" % client))
        if not GREETING.fullmatch(reply := replies.readline() + replies.readline()):
            raise ConnectionError(f"port {port} answered ECHO with {reply!r}")
        for first in range(0, count, depth):
            numbers = range(first, min(count, first + depth))
            value = b"v" * (LONG_BYTES if first >= count - LONG_WRITES else SHORT_BYTES)
            link.sendall(b"".join(command(b"SET", key_of(client, number), value) for number in numbers))
            acknowledged += sum(replies.readline() == b"+OK\r\n" for _ in numbers)
    return acknowledged


def main() -> None:
    nodes, clients, writes = map(int, sys.argv[2:])
    exit_on_stop_signals()
    cluster = LocalCluster(sys.argv[1])
    cluster.define(nodes, "auto", {"log.segment_bytes": "1MiB"})
    try:
        cluster.start(timeout=TIMEOUT_SECONDS)
        ports = [cluster.nodes[client % nodes].resp for client in range(clients)]
        with concurrent.futures.ThreadPoolExecutor(clients) as pool:
            print(sum(pool.map(write, ports, range(clients), [writes] * clients)))
    finally:
        cluster.stop(timeout=0)


if __name__ == "__main__":
    main()

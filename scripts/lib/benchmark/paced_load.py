"""Send one command at a fixed rate in the background, which redis-benchmark cannot do."""

import contextlib
import select
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from benchmark.figure import Run
from benchmark.loads import CONNECTIONS
from local_cluster import ClusterError
from redis_server import Client, encoded

POLL_SECONDS = 0.05


@contextlib.contextmanager
def paced_load(port: int, command: list[bytes], rate: float) -> Iterator[Run]:
    """Sends during the block, one request at a time per connection. Afterwards, the run has the achieved rate."""
    run, stop, request = Run(0), threading.Event(), encoded(command)

    def send(idle: list[Client]) -> None:
        clients, began, sent = {client.socket: client for client in idle}, time.monotonic(), 0
        while not stop.is_set():
            while (pause := began + sent / rate - time.monotonic()) <= 0 and idle:
                idle.pop().socket.sendall(request)
                sent += 1
            for connection in select.select(list(clients), [], [], pause if idle else POLL_SECONDS)[0]:
                if str(reply := clients[connection].read()).startswith("-"):
                    raise ClusterError(f"{command[0].decode()} on port {port} failed: {reply}")
                idle.append(clients[connection])
                run.operations += 1
        run.rate = run.operations / (time.monotonic() - began)

    with contextlib.ExitStack() as stack, ThreadPoolExecutor() as threads:
        clients = [stack.enter_context(contextlib.closing(Client(port))) for _ in range(CONNECTIONS)]
        sending = threads.submit(send, clients)
        try:
            yield run
        finally:
            stop.set()
    sending.result()

"""Offer several local ports at one address, as a TCP load balancer does."""

import asyncio
import collections
import contextlib
import threading


class Balancer:
    """Gives each connection to the next port that accepts it. If either side closes a connection, the other side is closed too."""

    def __init__(self, ports):
        self.ports = collections.deque(ports)
        # The port that serves each client.
        self.clients = {}
        self.loop = asyncio.new_event_loop()
        self.server = self.loop.run_until_complete(asyncio.start_server(self.accept, "127.0.0.1", 0))
        self.port = self.server.sockets[0].getsockname()[1]
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def connections(self, port):
        return list(self.clients.values()).count(port)

    def disconnect_all(self):
        for client in list(self.clients):
            self.loop.call_soon_threadsafe(client.close)

    async def accept(self, reader, writer):
        self.ports.rotate()
        for port in list(self.ports):
            try:
                far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
            except OSError:
                continue
            self.clients[writer] = port
            await asyncio.gather(self.carry(reader, far_writer), self.carry(far_reader, writer))
            del self.clients[writer]
            break
        writer.close()

    async def carry(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                writer.write(data)
                await writer.drain()

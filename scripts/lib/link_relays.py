"""Relay the nodes' peer connections, so that tests can slow down a link or cut it in either direction.

A relay identifies the calling node by the process that owns the connection. As with TCP, a cut link loses no data.
Delivery resumes when the link is restored.
"""

import asyncio
import contextlib
import os
import threading


def connection_owners(pids):
    """The node that owns the local end of each connection of these processes, by local and remote port."""
    nodes = {}
    for number, pid in pids.items():
        with contextlib.suppress(OSError):
            for name in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(OSError):
                    nodes[os.readlink(f"/proc/{pid}/fd/{name}")] = number
    with open("/proc/net/tcp", encoding="ascii") as table:
        return {(int(words[1][-4:], 16), int(words[2][-4:], 16)): nodes[name] for words in map(str.split, table)
                if (name := f"socket:[{words[9]}]") in nodes}


class Links:
    """All relays, in a thread of their own."""

    def __init__(self, pids):
        # Asked for the processes by node.
        self.pids = pids
        self.cuts = set()
        self.delays = {}
        self.ports = {}
        self.passed = 0
        self.loop = asyncio.new_event_loop()
        self.owners = None
        thread = threading.Thread(target=self.run, daemon=True)
        thread.start()

    def run(self):
        asyncio.set_event_loop(self.loop)
        self.loop.run_forever()

    def call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(10)

    def relay(self, node, target):
        """Makes the relay of a node, whose own port is `target`; returns the port of the relay."""
        async def listen():
            server = await asyncio.start_server(lambda r, w: self.accept(node, target, r, w), "127.0.0.1", 0)
            return server.sockets[0].getsockname()[1]
        self.ports[node] = self.call(listen())
        return self.ports[node]

    def cut(self, source, target):
        self.cuts.add((source, target))

    def delay(self, source, target, seconds):
        self.delays[(source, target)] = seconds

    def heal(self):
        self.cuts.clear()
        self.delays.clear()

    async def caller(self, writer):
        """The node that opened a connection.

        Connections that arrive together share one search. Otherwise the handshakes of a large cluster would time out."""
        self.owners = None
        await asyncio.sleep(0)
        if self.owners is None:
            self.owners = connection_owners(self.pids())
        return self.owners.get((writer.get_extra_info("peername")[1], writer.get_extra_info("sockname")[1]))

    async def accept(self, node, target, reader, writer):
        source = await self.caller(writer)
        try:
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
        except OSError:
            writer.close()
            return
        await asyncio.gather(self.carry((source, node), reader, far_writer), self.carry((node, source), far_reader, writer))

    async def carry(self, link, reader, writer):
        try:
            while True:
                data = await reader.read(1 << 16)
                if not data:
                    break
                if self.delays.get(link):
                    await asyncio.sleep(self.delays[link])
                while link in self.cuts:
                    await asyncio.sleep(0.01)
                writer.write(data)
                self.passed += len(data)
                await writer.drain()
        except (OSError, asyncio.CancelledError):
            pass
        finally:
            writer.close()

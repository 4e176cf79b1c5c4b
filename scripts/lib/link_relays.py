"""Relay the nodes' peer connections, so that tests can slow down a link or cut it in either direction.

A relay identifies the calling node by the process that owns the connection, unless it serves only one caller. As with
TCP, a cut link loses no data. Delivery resumes when the link is restored. A delay does not limit a link's throughput.
"""

import asyncio
import contextlib
import os
import selectors
import threading

# A delayed link collects data for this long after each chunk, so that a busy link costs little processor time.
GATHER_SECONDS = 0.003
CHUNK_BYTES = 1 << 18
CHUNKS_IN_FLIGHT_MAX = 64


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

    def __init__(self, pids, is_precise=False):
        """Precise links keep delays below a millisecond, but cost more processor time and suit only small clusters."""
        self.is_precise = is_precise
        # Asked for the processes by node.
        self.pids = pids
        self.cuts = set()
        self.delays = {}
        self.ports = {}
        self.passed = 0
        # epoll rounds a timeout up to whole milliseconds, and select does not.
        self.loop = asyncio.SelectorEventLoop(selectors.SelectSelector()) if is_precise else asyncio.new_event_loop()
        self.owners = None
        self.servers = []
        self.connections = set()
        thread = threading.Thread(target=self.run, daemon=True)
        thread.start()

    def run(self):
        asyncio.set_event_loop(self.loop)
        self.loop.run_forever()
        self.loop.close()

    def close(self):
        async def end():
            for server in self.servers:
                server.close()
            for connection in self.connections:
                connection.cancel()
            await asyncio.gather(*self.connections, return_exceptions=True)
        self.call(end())
        self.loop.call_soon_threadsafe(self.loop.stop)

    def call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(10)

    def relay(self, node, target, source=None):
        """Makes the relay of a node, whose own port is `target`; returns the port of the relay.

        If only one node will call this relay, `source` names it."""
        def connected(reader, writer):
            connection = asyncio.ensure_future(self.accept(source, node, target, reader, writer))
            self.connections.add(connection)
            connection.add_done_callback(self.connections.discard)

        async def listen():
            self.servers.append(await asyncio.start_server(connected, "127.0.0.1", 0, limit=CHUNK_BYTES))
            return self.servers[-1].sockets[0].getsockname()[1]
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

    async def accept(self, source, node, target, reader, writer):
        source = source or await self.caller(writer)
        try:
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target, limit=CHUNK_BYTES)
        except OSError:
            writer.close()
            return
        await asyncio.gather(self.carry((source, node), reader, far_writer), self.carry((node, source), far_reader, writer))

    async def carry(self, link, reader, writer):
        chunks = asyncio.Queue(CHUNKS_IN_FLIGHT_MAX)
        collecting = asyncio.ensure_future(self.collect(link, reader, chunks))
        try:
            while True:
                due, data = await chunks.get()
                if due > self.loop.time():
                    await asyncio.sleep(due - self.loop.time())
                if not data:
                    break
                while link in self.cuts:
                    await asyncio.sleep(0.01)
                writer.write(data)
                self.passed += len(data)
                await writer.drain()
        except (OSError, asyncio.CancelledError):
            pass
        finally:
            collecting.cancel()
            writer.close()

    async def collect(self, link, reader, chunks):
        """Queues each chunk with the time at which it is due. An empty chunk ends the connection."""
        while True:
            try:
                data = await reader.read(CHUNK_BYTES)
            except OSError:
                data = b""
            delay = self.delays.get(link, 0)
            await chunks.put((self.loop.time() + delay, data))
            if not data:
                return
            if delay and not self.is_precise:
                await asyncio.sleep(GATHER_SECONDS)

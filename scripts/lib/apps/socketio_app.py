"""Emit Socket.IO events from one process, through the store and a server in another process, to a WebSocket client."""

import asyncio
import pathlib
import sys
import time

import socketio
from aiohttp import web

import harness

CONNECTED = pathlib.Path("connected")


async def serve():
    server = socketio.AsyncServer(client_manager=socketio.AsyncRedisManager(harness.URL))
    application = web.Application()
    server.attach(application)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    client = socketio.AsyncClient()
    client.on("job", harness.work)
    client.on("hello", CONNECTED.touch)
    await client.connect(f"http://127.0.0.1:{runner.addresses[0][1]}", transports=["websocket"], wait_timeout=30)
    await client.wait()


def emit():
    manager = socketio.RedisManager(harness.URL, write_only=True)
    # Events reach only the servers that have already subscribed.
    while not CONNECTED.exists():
        manager.emit("hello", ())
        time.sleep(0.2)
    harness.produce(lambda job: manager.emit("job", job))


if sys.argv[1:] == ["worker"]:
    asyncio.run(serve())
else:
    emit()

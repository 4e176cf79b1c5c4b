"""Send messages through the channel layer of Django Channels, in turn to a channel and to its group."""

import asyncio
import sys

from channels_redis.core import RedisChannelLayer

import harness

# A receive blocks for 5 s, which is also redis-py's default timeout.
layer = RedisChannelLayer(hosts=[{"address": harness.URL, "socket_timeout": 15}], capacity=1_000, expiry=300)


async def join():
    await layer.group_add("room", "member")


async def send(job):
    message = {"type": "job", "job": job}
    await (layer.group_send("room", message) if job % 2 else layer.send("member", message))


async def receive():
    while True:
        harness.work((await layer.receive("member"))["job"])


if sys.argv[1:] == ["worker"]:
    asyncio.run(receive())
else:
    harness.produce_async(join, send)

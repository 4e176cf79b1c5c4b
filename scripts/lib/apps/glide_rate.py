"""Print how many requests per second GLIDE completes over its one connection. Usage: glide_rate.py PORT SECONDS"""

import asyncio
import sys
import time

from glide import GlideClient, GlideClientConfiguration, NodeAddress, Script  # type: ignore[import-not-found]

TASKS = 100
TIMEOUT_MILLISECONDS = 10_000
RATE_LIMITER = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 600) end return n"


async def requests_per_second(port: int, seconds: float) -> float:
    """Each task alternates between a rate limiter's script and a GET."""
    address = NodeAddress("127.0.0.1", port)
    client = await GlideClient.create(GlideClientConfiguration([address], request_timeout=TIMEOUT_MILLISECONDS))
    script = Script(RATE_LIMITER)
    await client.invoke_script(script, keys=["limit:first"])

    async def work(number: int) -> int:
        count = 0
        while time.monotonic() < began + seconds:
            await client.invoke_script(script, keys=[f"limit:{number}"])
            await client.get(f"page:{number}")
            count += 2
        return count

    began = time.monotonic()
    rate = sum(await asyncio.gather(*map(work, range(TASKS)))) / (time.monotonic() - began)
    await client.close()
    return rate


print(asyncio.run(requests_per_second(int(sys.argv[1]), float(sys.argv[2]))))

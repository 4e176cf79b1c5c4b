"""Print how many jobs per second BullMQ's addBulk adds. Usage: bullmq_bulk_rate.py PORT SECONDS"""

import asyncio
import sys
import time

from bullmq import Queue  # type: ignore[import-not-found]

JOBS = [{"name": "job", "data": {"text": "v" * 32}}] * 2_000


async def jobs_per_second(port: int, seconds: float) -> float:
    queue = Queue(f"bench-{time.time_ns()}", {"connection": f"redis://127.0.0.1:{port}"})
    # The first call also loads the script.
    await queue.addBulk(JOBS[:1])
    began, count = time.monotonic(), 0
    while time.monotonic() < began + seconds:
        count += len(await queue.addBulk(JOBS))
    rate = count / (time.monotonic() - began)
    await queue.close()
    return rate


print(asyncio.run(jobs_per_second(int(sys.argv[1]), float(sys.argv[2]))))

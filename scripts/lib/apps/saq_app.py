"""Enqueue SAQ jobs and read their results."""

import asyncio

import harness
from saq import Queue  # type: ignore[import-not-found]


async def double(context: object, *, job: int) -> int:
    return harness.work(job)


queue = Queue.from_url(harness.URL)
# By default, a worker looks for interrupted jobs once a minute.
settings = {"queue": queue, "functions": [double], "concurrency": 3, "timers": {"sweep": 20}}

if __name__ == "__main__":
    run = asyncio.new_event_loop().run_until_complete
    harness.produce(lambda job: run(queue.enqueue("double", job=job, retries=10)),
                    lambda handle: harness.poll(lambda: run(queue.job(handle.key)).result))

"""Enqueue arq jobs and read their results."""

import asyncio

from arq import create_pool
from arq.connections import RedisSettings

import harness

SETTINGS = RedisSettings.from_dsn(harness.URL)


async def double(context, job):
    return harness.work(job)


class WorkerSettings:
    functions = [double]
    redis_settings = SETTINGS
    max_jobs = 3
    # An interrupted job runs again 10 s after this timeout, which is five minutes by default.
    job_timeout = 5


class Producer:
    async def start(self):
        self.pool = await create_pool(SETTINGS)

    async def send(self, job):
        handle = await self.pool.enqueue_job("double", job)
        # arq reports a connection that broke during its transaction like a job id that is taken.
        if handle is None:
            raise ConnectionError("enqueue_job returned None")
        return handle

    async def result(self, handle):
        try:
            return await handle.result(timeout=harness.RESULT_SECONDS, poll_delay=0.1)
        except asyncio.TimeoutError:
            return None


if __name__ == "__main__":
    producer = Producer()
    harness.produce_async(producer.start, producer.send, producer.result)

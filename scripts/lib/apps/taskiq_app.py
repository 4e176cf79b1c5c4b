"""Run taskiq tasks through a stream and read their results."""

from taskiq.exceptions import TaskiqResultTimeoutError
from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker

import harness

# By default, a worker claims an unacknowledged message after ten minutes.
broker = RedisStreamBroker(harness.URL, idle_timeout=10_000).with_result_backend(RedisAsyncResultBackend(harness.URL))


@broker.task(task_name="double")
async def double(job):
    return harness.work(job)


async def result(handle):
    try:
        return (await handle.wait_result(timeout=harness.RESULT_SECONDS)).return_value
    except TaskiqResultTimeoutError:
        return None


if __name__ == "__main__":
    harness.produce_async(broker.startup, double.kiq, result)

"""Run BullMQ jobs and read their results. A third of the jobs are delayed, and a third have a priority."""

import asyncio
import sys
from typing import Any

import harness
from bullmq import Job, Queue, Worker  # type: ignore[import-not-found]

JOB_OPTIONS = [{}, {"delay": 200}, {"priority": 1}]
# By default, an interrupted job returns to the queue after up to a minute, and a worker pauses for 15 s after an error.
RECOVERY = {"lockDuration": 8_000, "stalledInterval": 2_000, "maxStalledCount": 10, "runRetryDelay": 1_000}


async def double(job: Any, token: str) -> int:
    return harness.work(job.data["job"])


async def work() -> None:
    worker = Worker("jobs", double, {"connection": harness.URL, "autorun": False, **RECOVERY})
    worker.on("error", print)
    await worker.run()


def produce() -> None:
    run, queue = asyncio.new_event_loop().run_until_complete, Queue("jobs", {"connection": harness.URL})
    harness.produce(lambda job: run(queue.add("double", {"job": job}, dict(JOB_OPTIONS[job % len(JOB_OPTIONS)]))),
                    lambda handle: harness.poll(lambda: run(Job.fromId(queue, handle.id)).returnvalue))


if sys.argv[1:] == ["worker"]:
    asyncio.run(work())
else:
    produce()

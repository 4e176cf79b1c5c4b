"""Enqueue RQ jobs and read their results."""

from redis import Redis
from rq import Queue

import harness

queue = Queue(connection=Redis.from_url(harness.URL))


def result(job):
    latest = job.latest_result(timeout=harness.RESULT_SECONDS)
    return latest and latest.return_value


def is_kept(job):
    """RQ moves an interrupted job from the first two places to the failed jobs, a few minutes later."""
    return any(job.id in place.get_job_ids() for place in (queue.intermediate_queue, queue.started_job_registry, queue.failed_job_registry))


harness.produce(lambda job: queue.enqueue(harness.work, job), result, is_kept)

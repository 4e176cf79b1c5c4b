"""Keep APScheduler's jobs in the store. Schedulers cannot share a job store, so one process adds and runs the jobs."""

import datetime
import threading

from apscheduler.events import EVENT_SCHEDULER_STARTED
from apscheduler.jobstores.redis import RedisJobStore
from apscheduler.schedulers.blocking import BlockingScheduler
from redis import ConnectionPool

import harness

store = RedisJobStore(connection_pool=ConnectionPool.from_url(harness.URL))
scheduler = BlockingScheduler(jobstores={"default": store}, timezone="UTC", jobstore_retry_interval=1)


def send(job):
    soon = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=1)
    scheduler.add_job(harness.work, "date", [job], run_date=soon, misfire_grace_time=None)


# A scheduler that has not started keeps new jobs in memory.
scheduler.add_listener(lambda event: threading.Thread(target=harness.produce, args=[send], daemon=True).start(), EVENT_SCHEDULER_STARTED)
scheduler.start()

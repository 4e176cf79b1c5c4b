"""Keep Celery's schedule in the store with RedBeat. Each job is an entry that is due once."""

import datetime
import time

from redbeat import RedBeatSchedulerEntry
from redbeat.schedules import rrule
from redis import Redis

import harness
from celery_app import app

BACKLOG_JOBS_MAX = 24

redis = Redis.from_url(harness.URL)
app.conf.redbeat_redis_url = harness.URL
app.conf.beat_max_loop_interval = 0.5
# A restarted scheduler waits for its predecessor's lock, by default for 25 minutes.
app.conf.redbeat_lock_timeout = 10


def send(job):
    # On a busy machine, the scheduler and the worker would fall further and further behind.
    while redis.zcount("redbeat::schedule", 0, "+inf") + redis.llen("celery") >= BACKLOG_JOBS_MAX:
        time.sleep(0.5)
    once = rrule("SECONDLY", dtstart=app.now() + datetime.timedelta(seconds=2), count=1)
    RedBeatSchedulerEntry(f"job-{job}", "double", once, args=[job], app=app).save()


if __name__ == "__main__":
    harness.produce(send)

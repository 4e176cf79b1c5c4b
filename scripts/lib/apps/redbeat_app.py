"""Keep Celery's schedule in the store with RedBeat. Each job is an entry that is due once."""

import datetime

from redbeat import RedBeatSchedulerEntry
from redbeat.schedules import rrule

import harness
from celery_app import app

app.conf.redbeat_redis_url = harness.URL
app.conf.beat_max_loop_interval = 0.5
# A restarted scheduler waits for its predecessor's lock, by default for 25 minutes.
app.conf.redbeat_lock_timeout = 10


def send(job):
    once = rrule("SECONDLY", dtstart=app.now() + datetime.timedelta(seconds=2), count=1)
    RedBeatSchedulerEntry(f"job-{job}", "double", once, args=[job], app=app).save()


if __name__ == "__main__":
    harness.produce(send)

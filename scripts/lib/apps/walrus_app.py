"""Pass jobs through a consumer group of walrus. The worker takes a lock and stores each result as an indexed model."""

import sys

import walrus

import harness

database = walrus.Database.from_url(harness.URL)
group = database.consumer_group("workers", ["jobs"], consumer="worker")


class Result(walrus.Model):
    __database__ = database
    job = walrus.TextField(primary_key=True)
    label = walrus.TextField(index=True)
    value = walrus.IntegerField()


def consume():
    group.create(mkstream=True)
    # After a restart, the entries that were read but not acknowledged come first.
    pending = [entry["message_id"] for entry in group.jobs.pending()]
    entries = group.jobs.claim(*pending) if pending else []
    while True:
        for entry, fields in entries:
            job = int(fields[b"job"])
            with database.lock("results", ttl=2_000):
                Result.create(job=str(job), label=f"job-{job}", value=harness.work(job))
            group.jobs.ack(entry)
        entries = group.jobs.read(count=1, block=1_000) or []


def send(job):
    database.Stream("jobs").add({"job": job})
    return job


def find(job):
    try:
        return next((result.value for result in Result.query(Result.label == f"job-{job}")), None)
    except KeyError:
        # A model that is saved again is deleted first.
        return None


if sys.argv[1:] == ["worker"]:
    consume()
else:
    # Walrus creates a stream with an entry 0-1, which fails if a job comes first.
    harness.poll(lambda: database.exists("jobs") or None)
    harness.produce(send, lambda job: harness.poll(lambda: find(job)))

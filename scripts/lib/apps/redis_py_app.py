"""Run a queue with redis-py's Sentinel client: write to the master, and read the results from a replica."""

import sys
import time

import harness
import redis  # type: ignore[import-not-found]

sentinel = redis.Sentinel(harness.SENTINELS, min_other_sentinels=2, socket_timeout=5, db=harness.DATABASE)
master = sentinel.master_for(harness.MASTER_NAME)
replica = sentinel.slave_for(harness.MASTER_NAME, protocol=2)


def send(job: int) -> int:
    master.rpush("queue", job)
    return job


def result(job: int) -> int | None:
    value = harness.poll(lambda: replica.get(f"result:{job}"))
    return None if value is None else int(value)


def work() -> None:
    while True:
        try:
            if job := master.lindex("taken", 0) or master.blmove("queue", "taken", 1):
                master.pipeline().set(f"result:{int(job)}", harness.work(int(job))).lrem("taken", 1, job).execute()
        except redis.RedisError as error:
            print(repr(error))
            time.sleep(0.1)


if sys.argv[1:] == ["worker"]:
    work()
else:
    harness.produce(send, result)

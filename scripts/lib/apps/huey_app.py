"""Run Huey tasks and read their results."""

from huey import RedisHuey

import harness

huey = RedisHuey("app", url=harness.URL)


@huey.task()
def double(job):
    return harness.work(job)


if __name__ == "__main__":
    # Huey names a task after its module, which must not be __main__.
    import huey_app
    harness.produce(huey_app.double, lambda handle: harness.poll(handle.get))

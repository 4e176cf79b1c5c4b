"""Use the store as Celery's broker and result backend."""

from celery import Celery, exceptions

import harness

URL = ";".join(f"sentinel://{host}:{port}/{harness.DATABASE}" for host, port in harness.SENTINELS) or harness.URL
app = Celery("celery_app", broker=URL, backend=URL)
# By default, a job that a worker reserved before it lost its connection returns to the queue after an hour.
app.conf.broker_transport_options = {"visibility_timeout": 5, "unacked_restore_interval": 1, "unacked_restore_throttle": 1}
if harness.SENTINELS:
    app.conf.broker_transport_options["master_name"] = harness.MASTER_NAME
    app.conf.result_backend_transport_options = {"master_name": harness.MASTER_NAME}


@app.task(name="double")
def double(job):
    return harness.work(job)


def result(handle):
    try:
        return handle.get(timeout=harness.RESULT_SECONDS)
    except exceptions.TimeoutError:
        return None


if __name__ == "__main__":
    harness.produce(double.delay, result)

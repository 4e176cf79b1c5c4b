"""Send messages to a Dramatiq actor and read its results."""

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results, ResultTimeout
from dramatiq.results.backends import RedisBackend

import harness

# By default, the messages of a worker that has gone return to the queue after a minute or more.
broker = RedisBroker(url=harness.URL, heartbeat_timeout=10_000, maintenance_chance=200_000)
broker.add_middleware(Results(backend=RedisBackend(url=harness.URL)))
dramatiq.set_broker(broker)


@dramatiq.actor(store_results=True, min_backoff=500, max_backoff=2_000)
def double(job):
    return harness.work(job)


def result(message):
    try:
        return message.get_result(block=True, timeout=harness.RESULT_SECONDS * 1_000)
    except ResultTimeout:
        return None


if __name__ == "__main__":
    harness.produce(double.send, result)

"""Give the applications of scripts/apps their address, a loop that sends jobs, and a journal.

The journal is a file, so the evidence does not depend on the store under test. Each line is `EVENT JOB DETAIL`:

  sent          the producer is about to send the job
  acknowledged  the framework accepted the job
  done          a worker ran the job
  answered      the producer read the job's result, and it was right
  kept          the job was not run, but the framework lists it for an operator to requeue
  wrong         the application read a wrong value
  error         a call of the producer failed

Job n computes 2n. The producer never resends a job, so every repetition comes from the framework or the store.
"""

import asyncio
import itertools
import os
import time
from collections.abc import Callable
from typing import Any

URL = os.environ["APP_URL"]
# With sentinels, the host in the URL is the master's name.
SENTINELS = [(host, int(port)) for host, _, port in (one.partition(":") for one in os.environ.get("APP_SENTINELS", "").split(",") if one)]
MASTER_NAME, DATABASE = URL.split("/")[2], int(URL.split("/")[3])
JOURNAL = os.environ["APP_JOURNAL"]
ROUND_JOBS = int(os.environ["APP_ROUND_JOBS"])
ROUND_SECONDS = float(os.environ["APP_ROUND_SECONDS"])
RESULT_SECONDS = 2


def note(event, job, detail=""):
    # A single append is not interleaved with those of other processes.
    with open(JOURNAL, "a", encoding="utf-8") as file:
        file.write(f"{event} {job} {' '.join(detail.split())[:300]}\n")


def work(job: int) -> int:
    note("done", job)
    return 2 * job


def poll(read: Callable[[], Any]) -> Any:
    """The first value other than None that `read` returns within RESULT_SECONDS, or None."""
    deadline = time.monotonic() + RESULT_SECONDS
    while (value := read()) is None and time.monotonic() < deadline:
        time.sleep(0.1)
    return value


def produce(send: Callable[[int], Any], result: Callable[[Any], Any] | None = None, is_kept: Callable[[Any], bool] | None = None) -> None:
    """Sends jobs in rounds, for ever.

    `send(job)` returns a handle. `result(handle)` waits briefly, and returns the result or None. `is_kept(handle)` is
    asked about jobs without a result.
    """
    with open(JOURNAL, encoding="utf-8") as file:
        jobs = itertools.count(sum(line.startswith("sent ") for line in file))
    unanswered = {}
    while True:
        began, handles = time.monotonic(), {}
        for job in itertools.islice(jobs, ROUND_JOBS):
            note("sent", job)
            if outcome := attempt(job, send, job):
                handles[job] = outcome[0]
                note("acknowledged", job)
        for job, handle in handles.items() if result else ():
            outcome = attempt(job, result, handle)
            if outcome == [2 * job]:
                note("answered", job)
            elif outcome and outcome != [None]:
                note("wrong", job, f"its result is {outcome[0]!r}")
            elif is_kept:
                unanswered[job] = handle
        for job, handle in list(unanswered.items()):
            if attempt(job, is_kept, handle) == [True]:
                note("kept", job)
                del unanswered[job]
        time.sleep(max(0, began + ROUND_SECONDS - time.monotonic()))


def attempt(job, function, argument):
    """A list with the function's value, or an empty list if it failed."""
    try:
        return [function(argument)]
    except Exception as error:  # Each framework wraps the client's errors in types of its own.
        note("error", job, f"{type(error).__name__}: {error}")
        return []


def produce_async(start, send, result=None):
    """Like `produce`, for coroutines. `start()` runs first, on the same event loop."""
    run = asyncio.new_event_loop().run_until_complete
    run(start())
    produce(lambda job: run(send(job)), result and (lambda handle: run(result(handle))))

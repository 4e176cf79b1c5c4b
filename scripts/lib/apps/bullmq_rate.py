"""Print how many jobs BullMQ adds and completes per second. Usage: bullmq_rate.py URL WORKERS SECONDS"""

import asyncio
import sys
import time

from bullmq import Queue, Worker  # type: ignore[import-not-found]

# Without a limit, the producers would outrun the workers.
BACKLOG_PER_WORKER = 8
WARMUP_SECONDS = 0.5
WARMUPS_MAX = 20


async def jobs_per_second(url: str, count: int, seconds: float) -> float:
    """Runs `count` workers and as many producers on a new queue."""
    name, room = f"bench-{time.time_ns()}", asyncio.Semaphore(count * BACKLOG_PER_WORKER)
    completed, is_running = 0, True
    errors: list[object] = []

    async def process(job: object, token: str) -> str:
        return "done"

    def count_job(*_: object) -> None:
        nonlocal completed
        completed += 1
        room.release()

    async def produce() -> None:
        queue = Queue(name, {"connection": url})
        while await room.acquire() and is_running:
            await queue.add("job", {"text": "v" * 32}, {"removeOnComplete": True})
        await queue.close()

    workers = [Worker(name, process, {"connection": url}) for _ in range(count)]
    for worker in workers:
        worker.on("completed", count_job)
        for event in ("error", "failed"):
            worker.on(event, lambda *details: errors.append(details))
    producers = [asyncio.create_task(produce()) for _ in range(count)]
    # Connecting takes a while, so the warm-up lasts until jobs complete.
    for _ in range(WARMUPS_MAX):
        await asyncio.sleep(WARMUP_SECONDS)
        if completed > count or errors:
            break
    before, began = completed, time.monotonic()
    await asyncio.sleep(seconds)
    rate, is_running = (completed - before) / (time.monotonic() - began), False
    if errors:
        raise RuntimeError(f"a worker failed: {errors[0]}")
    for _ in producers:
        room.release()
    await asyncio.gather(*producers, *(worker.close(force=True) for worker in workers))
    return rate


print(asyncio.run(jobs_per_second(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]))))

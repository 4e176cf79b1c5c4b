"""Share object files between two users of ccache, who have no local cache.

A job compiles a new source file as the first user. It is done when the second user gets the same object from the store.
"""

import filecmp
import os
import random
import subprocess
import time
from pathlib import Path

import harness

# Every streak of successes that scripts/apps waits for includes one large object.
LARGE_EVERY = 2 * harness.ROUND_JOBS
LARGE_BYTES, SMALL_BYTES = 50 << 20, 50 << 10
FETCHES_MAX = 10
# ccache does not cache a file that contains the directive's name in one piece, because it cannot see the data change.
SOURCE = 'int job = {job};\n__asm__(".section .rodata; .inc" "bin \\"data\\", 0, {size}");\n'


def compile_as(user: str, job: int, **settings: str) -> set[str]:
    """Returns the names of the counters that ccache raised."""
    log = Path(f"{user}.log").resolve()
    log.write_text("")
    settings |= {"DIR": str(Path(user).resolve()), "STATSLOG": str(log), "REMOTE_STORAGE": harness.URL,
                 "REMOTE_ONLY": "1", "NODIRECT": "1"}
    subprocess.run(["ccache", "gcc", "-c", f"{job}.c", "-o", f"{user}-{job}.o"], check=True,
                   env={**os.environ, **{f"CCACHE_{name}": value for name, value in settings.items()}})
    return set(log.read_text().split())


def has_failed(counters: set[str]) -> bool:
    """If the store fails, ccache compiles the file itself and succeeds."""
    return bool(counters & {"remote_storage_error", "remote_storage_timeout"})


def store(job: int) -> int:
    Path(f"{job}.c").write_text(SOURCE.format(job=job, size=SMALL_BYTES if job % LARGE_EVERY else LARGE_BYTES))
    if has_failed(compile_as("first", job)):
        raise RuntimeError("ccache could not store the object")
    return job


def fetch(job: int) -> int | str | None:
    for _ in range(FETCHES_MAX):
        if not has_failed(counters := compile_as("second", job, READONLY="1")):
            break
        time.sleep(1)
    else:
        return None
    objects = Path(f"first-{job}.o"), Path(f"second-{job}.o")
    is_same = filecmp.cmp(*objects, shallow=False)
    for path in objects:
        path.unlink()
    if "preprocessed_cache_hit" not in counters:
        return "a cache miss"
    return harness.work(job) if is_same else "another object"


# ccache compresses its entries, so only random bytes stay large.
Path("data").write_bytes(random.Random(1).randbytes(LARGE_BYTES))
harness.produce(store, fetch)

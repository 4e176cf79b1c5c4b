"""Measure what a server's requests cost while its tables are not in the kernel's page cache."""

import contextlib
import os
import re
import signal
import subprocess
import threading
import time
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from benchmark.closed_loop import Exchange, exchange
from benchmark.loads import Commands
from local_cluster import ClusterError
from process_usage import peak_resident_bytes, processor_seconds

# A server that writes less than this while it is watched has finished its compactions.
SETTLED_BYTES_MAX = 200_000
SETTLE_SECONDS_MAX = 3_600


@dataclass(frozen=True)
class Cost:
    """What one load cost the server, including the compactions that it caused."""

    traffic: Exchange
    processor_seconds: float
    written_bytes: int
    peak_bytes: int
    table_bytes: int


@dataclass(frozen=True)
class ColdServer:
    port: int
    pid: int
    folder: Path

    def io_counter(self, name: str) -> int:
        return int(Path(f"/proc/{self.pid}/io").read_text().split(f"{name}:")[1].split()[0])

    def tables(self) -> Iterator[tuple[Path, os.stat_result]]:
        """The tables and the files of large values."""
        for folder, _, names in os.walk(self.folder):
            for path in (Path(folder, name) for name in names if name.endswith((".sst", ".blob"))):
                with contextlib.suppress(FileNotFoundError):
                    yield path, path.stat()

    @property
    def table_bytes(self) -> int:
        return sum(status.st_size for _, status in self.tables())

    def uncache(self) -> None:
        for path, status in self.tables():
            # The kernel would write the last pages of a growing file twice.
            if time.time() - status.st_mtime > 0.5:
                with contextlib.suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    @contextlib.contextmanager
    def cold(self, pause: float) -> Iterator[None]:
        def repeat() -> None:
            while not is_over.wait(pause):
                self.uncache()

        is_over, thread = threading.Event(), threading.Thread(target=repeat)
        self.uncache()
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()

    def settle(self, seconds: int) -> None:
        """Waits until the server has written next to nothing for `seconds`."""
        counts = deque([self.io_counter("write_bytes")], maxlen=seconds + 1)
        for _ in range(SETTLE_SECONDS_MAX):
            if len(counts) > seconds and counts[-1] - counts[0] <= SETTLED_BYTES_MAX:
                return
            time.sleep(1)
            counts.append(self.io_counter("write_bytes"))
        raise ClusterError(f"the server on port {self.port} still writes {SETTLE_SECONDS_MAX} s after its load")

    def cost(self, commands: Commands, connections: int, quiet_seconds: int) -> Cost:
        """Sends the commands, and waits for `quiet_seconds` without writes; 0 is for a load that only reads."""
        # This resets the peak of the resident memory.
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")
        with self.cold(1 if quiet_seconds else 0.25):
            seconds, written = processor_seconds(self.pid), self.io_counter("write_bytes")
            traffic = exchange(self.port, commands, connections)
            self.settle(quiet_seconds)
            seconds, written = processor_seconds(self.pid) - seconds, self.io_counter("write_bytes") - written
        return Cost(traffic, seconds, written, peak_resident_bytes(self.pid), self.table_bytes)

    def file_reads(self, commands: Commands) -> list[int]:
        """The sizes of all reads from files while the server runs the commands."""
        calls = self.folder / "calls.txt"
        words = ["strace", "-f", "-s", "0", "-e", "trace=pread64,preadv,preadv2", "-o", str(calls), "-p", str(self.pid)]
        with self.cold(1), subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as tracer:
            try:
                if tracer.stderr and "attached" not in (line := tracer.stderr.readline()):
                    raise ClusterError(f"cannot trace the server: {line.strip()}; run the benchmark as root")
                exchange(self.port, commands, 1)
            finally:
                tracer.send_signal(signal.SIGINT)
                tracer.communicate()
        return [int(size) for size in re.findall(r"= ([1-9]\d*)$", calls.read_text(), re.MULTILINE)]

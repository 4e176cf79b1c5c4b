"""Start Kvrocks with settings that match a node with a memory limit of 256 MiB."""

import subprocess
from pathlib import Path

from benchmark.testbed import Testbed, wait_until
from local_cluster import ClusterError, free_ports, is_free

# Sizes are in MiB, except for `block_size` and `min_blob_size`.
ROCKSDB_SETTINGS = {
    "block_cache_size": 96, "write_buffer_size": 32, "max_write_buffer_number": 2, "target_file_size_base": 32,
    "compression": "zstd", "compression_level": -1, "compression_start_level": 0, "block_size": 8192,
    "enable_blob_files": "yes", "min_blob_size": 4096,
    "write_options.sync": "yes", "wal_ttl_seconds": 0, "wal_size_limit_mb": 0,
}


def start_kvrocks(bed: Testbed, folder: Path) -> tuple[int, int]:
    """Returns the server's port and process id."""
    port, settings, log = free_ports(1)[0], folder / "kvrocks.conf", folder / "kvrocks.log"
    lines = ["bind 127.0.0.1", f"port {port}", f"dir {folder / 'data'}"]
    lines += [f"rocksdb.{name} {value}" for name, value in ROCKSDB_SETTINGS.items()]
    settings.write_text("\n".join(lines) + "\n")
    with log.open("w") as output:
        process = subprocess.Popen(["kvrocks", "-c", settings], stdout=output, stderr=output)
    bed.callback(process.wait)
    bed.callback(process.kill)
    wait_until(lambda: process.poll() is not None or not is_free(port), "Kvrocks to listen", 60, pause=0.2)
    if process.poll() is not None:
        raise ClusterError(f"kvrocks exited at startup: {log.read_text()[-500:]}")
    return port, process.pid

"""Keep tables in the kernel's page cache while a benchmark reads them."""

import contextlib
import ctypes
import mmap
import pathlib

LIBC = ctypes.CDLL(None, use_errno=True)
# mlockall's flag for the mappings that exist now, from <sys/mman.h>.
MCL_CURRENT = 1


@contextlib.contextmanager
def tables_in_page_cache(node):
    """Reads a node's tables into the page cache, and yields whether they are locked there.

    Some virtual machines evict idle pages although memory is free. Locking needs root, or a high `ulimit -l`.
    """
    with contextlib.ExitStack() as maps:
        for path in (*pathlib.Path(node.data).rglob("*.sst"), *pathlib.Path(node.data).rglob("*.blob")):
            # A compaction may have removed the file, or not yet written to it.
            with contextlib.suppress(FileNotFoundError, ValueError), open(path, "rb") as file:
                maps.enter_context(mmap.mmap(file.fileno(), 0, mmap.MAP_SHARED | mmap.MAP_POPULATE, mmap.PROT_READ))
        maps.callback(LIBC.munlockall)
        yield LIBC.mlockall(MCL_CURRENT) == 0

"""Assign each sample of a profile to a stage of a write or a read.

The innermost frame that matches a pattern decides. So general code, such as an array's, counts for its caller.
A pattern sees `MODULE FUNCTION` for Swift, and `FILE FUNCTION` for other code. The first matching row wins.
"""

import functools
import re

from perf_passes import PerfError, output_of

KERNEL = [
    ("kernel: scheduler", r" (_*schedule|try_to_wake_up|_*wake_up|futex_|do_futex|eventfd_|hrtimer_|\w*timerfd)"),
    ("kernel: network", r" (_*tcp_|_*sock_|inet_|_*ip_|net_rx|ep_|do_epoll)"),
    ("kernel: disk", r" (ext4_|xfs_|btrfs_|jbd2_|_*blk_|virtblk_|nvme_|_*iomap_|filemap_|vfs_fsync|\w*sys_(pread|pwrite|f\w*sync))"),
    ("kernel: memory", r"page_fault|mem_abort|sys_(mmap|munmap|madvise|brk|mprotect)"),
]
USER = [
    ("allocator", r"^libmimalloc| (_?mi_\w+|(__libc_|_int_|c)?(malloc|calloc|realloc|free|memalign)\w*|tcache_\w+|unlink_chunk\S*"
                  r"|swift_(slowAlloc|slowDealloc|alloc|dealloc)\w*)$"),
    ("reference counting", r" _*swift_(nonatomic_)?(retain|release|bridgeObjectRe|isUniquely|weak|unowned)|RefCounts"),
    ("copying", r" _*mem(cpy|move)"),
    ("decompression", r"^libzstd| (ZSTD|HUF|FSE)_"),
    ("flush and compaction", r"^KVStorage .*(Compaction|SSTableBuilder|SSTableWriting|BlockPipeline)"),
    ("reading blocks", r"^KVStorage .*(SSTable|Block|Bloom|IndexFences|ReadScratch)"),
    ("looking up keys", r"^KVStorage .*(ReadView|Tablet\.(get|read|look))|^KV(Shard|Replication) .*(ShardReader|ShardView|DiskAnswer|ReadLookups)"),
    ("applying", r"^KVCollections |^KV(Shard|Replication) .*(ShardStateMachine|StagedEntry|Savepoint|ShardGroupMachine|[Aa]ppl(y|ier))"),
    ("log", r"^KVLog |^KVReplication .*(NodeLog|LogThread|GroupLogIndex|LogDurability)"),
    ("peer transport", r"^KV(Peer|Transport) |^KVReplication .*Outbox"),
    ("routing and forwarding", r"^KV(Node|NodeCore|Routing|Operations) |^KVReplication .*Prox(y|ied)"),
    ("Raft", r"^KVRaft |^KVReplication .*(GroupReplica|LeaderTerm|Proposals|LoggedWrites|PendingReads)"),
    ("parsing and replying", r"^(KVRESP|KVRedisCommands|KVAccess) "),
    ("event loop", r"^NIOPosix |^NIOCore .*(Channel|EventLoop)|^KVPosix .*Thread"),
    ("generating load", r"^kvbench "),
]
# zstd keeps no frame pointers, so the stacks of these threads do not say for whom it works.
BACKGROUND_THREADS = ("flush", "background")
STAGES = [name for name, _ in KERNEL] + ["kernel: other"] + [name for name, _ in reversed(USER)] + ["other"]


def readable_names(samples):
    """The demangled name of each symbol. Without Swift's tools, a name stays mangled."""
    symbols = sorted({frame.symbol for sample in samples for frame in sample.frames})
    try:
        return dict(zip(symbols, output_of("swift", "demangle", "--simplified", text="\n".join(symbols)).split("\n")))
    except PerfError:
        return dict(zip(symbols, symbols))


@functools.cache
def stage_of_frame(frame, name):
    owner = frame.file
    if found := re.match(r"\$s(\d*)", frame.symbol):
        # A mangled name starts with the length of its module's name, unless that is the standard library.
        owner = frame.symbol[found.end():][:int(found[1])] if found[1] else "Swift"
    return next((stage for stage, pattern in (KERNEL if frame.is_kernel else USER) if re.search(pattern, f"{owner} {name}")), None)


def stage_of(sample, names):
    is_kernel = bool(sample.frames) and sample.frames[0].is_kernel
    if not is_kernel and sample.thread.startswith(BACKGROUND_THREADS):
        return "flush and compaction"
    stages = (stage_of_frame(frame, names[frame.symbol]) for frame in sample.frames if frame.is_kernel == is_kernel)
    return next(filter(None, stages), "kernel: other" if is_kernel else "other")

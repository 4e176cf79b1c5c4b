package import KVEnvironment
package import KVReplication

/// The disk, threads, clock and randomness of a node, either real or simulated.
package struct NodeEnvironment: Sendable {
    /// The file system for everything but the log; it records its operations in `diskActivity`.
    package var fileSystem: any FileSystem {
        get { WatchedFileSystem(unwatchedFileSystem, diskActivity) }
        set { unwatchedFileSystem = newValue }
    }
    package let diskActivity = DiskActivity()
    /// The file system for the log, which may have a disk of its own.
    private(set) var unwatchedFileSystem: any FileSystem
    /// The scheduler that owns all of the node's mutable state.
    package var home: any Scheduler
    /// The thread that writes and syncs the log.
    package var logThread: any Scheduler
    /// Threads for block reads.
    package var readers: any WorkerPool
    /// Threads that prepare entries and build the memtables of large ones.
    ///
    /// A group uses one thread at a time, possibly for seconds, so the pool should be able to grow.
    package var preparers: any WorkerPool
    /// Threads for long scans, kept apart so that they delay no other work.
    package var scanners: any WorkerPool
    /// The threads that search for expired rows.
    ///
    /// They form a separate pool, so that long scans cannot delay the search.
    package var sweepers: any WorkerPool
    /// Threads for short file operations that must not wait behind compactions: manifests, log segments and snapshot
    /// chunks.
    package var errands: any WorkerPool
    /// Threads for compaction and checkpoints; lower priority.
    package var background: any WorkerPool
    /// The threads that flush memtables.
    ///
    /// Flushes must not wait behind compactions, because full memtables block writers.
    package var flushers: any WorkerPool
    /// The loops on which groups apply entries and look up keys; nil if the home scheduler does all of that.
    package var groupLoops: (any ParallelLoops)?
    package var clock: any Clock
    package var randomness: any Randomness
    /// Whether the process may keep a further file open without using its reserve; called on any thread.
    package var hasSpareDescriptors: @Sendable () -> Bool = { true }

    package init(
        fileSystem: any FileSystem,
        home: any Scheduler,
        logThread: any Scheduler,
        readers: any WorkerPool,
        scanners: (any WorkerPool)? = nil,
        sweepers: (any WorkerPool)? = nil,
        errands: (any WorkerPool)? = nil,
        background: any WorkerPool,
        flushers: any WorkerPool,
        clock: any Clock,
        randomness: any Randomness
    ) {
        unwatchedFileSystem = fileSystem
        self.home = home
        self.logThread = logThread
        self.readers = readers
        preparers = readers
        self.scanners = scanners ?? readers
        self.sweepers = sweepers ?? readers
        self.errands = errands ?? background
        self.background = background
        self.flushers = flushers
        self.clock = clock
        self.randomness = randomness
    }
}

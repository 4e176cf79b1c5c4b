package import KVEnvironment

/// Where a node runs: the real machine, or the simulator's.
package struct NodeEnvironment: Sendable {
    /// Files.
    package var fileSystem: any FileSystem
    /// Where all state is touched.
    package var home: any Scheduler
    /// Where the log is written and synced.
    package var logThread: any Scheduler
    /// Threads for block reads.
    package var readers: any WorkerPool
    /// For reads of many rows, which nothing else may have to wait for.
    package var scanners: any WorkerPool
    /// Where leaders search for expired rows, which must not wait behind long scans.
    package var sweepers: any WorkerPool
    /// Threads for short work with files, behind no compaction: manifests, segments of the log that come and go, pieces of snapshots.
    package var errands: any WorkerPool
    /// Threads for compaction and checkpoints; lower priority.
    package var background: any WorkerPool
    /// Threads for flushes, which writers wait for where memtables are full: behind no compaction.
    package var flushers: any WorkerPool
    /// The loops on which groups apply entries and look up keys; nil if the home scheduler does all of that.
    package var groupLoops: (any ParallelLoops)?
    /// Time.
    package var clock: any Clock
    /// Chance.
    package var randomness: any Randomness

    /// An environment with these parts.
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
        self.fileSystem = fileSystem
        self.home = home
        self.logThread = logThread
        self.readers = readers
        self.scanners = scanners ?? readers
        self.sweepers = sweepers ?? readers
        self.errands = errands ?? background
        self.background = background
        self.flushers = flushers
        self.clock = clock
        self.randomness = randomness
    }
}

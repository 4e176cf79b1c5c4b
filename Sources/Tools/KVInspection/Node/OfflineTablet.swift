package import KVBase
package import KVEnvironment
package import KVShard
package import KVStorage

/// The file system, clock and randomness for a tool that creates a tablet.
package struct ToolEnvironment {
    package let fileSystem: any FileSystem
    /// Supplies the creation time of tables.
    package let clock: any Clock
    /// Supplies unique ids.
    package let randomness: any Randomness

    package init(fileSystem: any FileSystem, clock: any Clock, randomness: any Randomness) {
        self.fileSystem = fileSystem
        self.clock = clock
        self.randomness = randomness
    }
}

/// A pool for single-threaded tools, which queues its jobs until `runAll`.
///
/// SENDABLE: only one thread uses it.
package final class StepPool: WorkerPool, @unchecked Sendable {
    private var jobs: [@Sendable () -> Void] = []

    package func submit(_ job: @escaping @Sendable () -> Void) { jobs.append(job) }

    /// Runs jobs until none is left.
    package func runAll() {
        while !jobs.isEmpty {
            let due = jobs
            jobs = []
            for job in due { job() }
        }
    }
}

/// A tablet written by an offline tool.
///
/// All work, including flushes and compactions, runs on the tool's only thread.
package struct OfflineTablet {
    package let tablet: Tablet
    /// Queues the tablet's background work.
    package let pool = StepPool()

    /// The size at which tools write out a batch that they are collecting.
    static let batchBytes = 1 << 20

    /// Creates a tablet in `directory`, or opens the existing one if `creates` is false.
    ///
    /// Tablets that are open together should have the same `shared` caches, which limit the open files.
    package init(
        _ environment: ToolEnvironment,
        directory: String,
        mark: TabletMark,
        creates: Bool,
        shared: SharedResources = SharedResources(blockCacheBytes: 8 << 20, tablesOpenMax: 64)
    ) throws(StorageError) {
        var options = TabletOptions(
            fileSystem: environment.fileSystem,
            directory: directory,
            workers: pool,
            clock: environment.clock,
            randomness: environment.randomness,
            shared: shared
        )
        options.memtableBytes = 8 << 20
        options.expiry = TabletRows.expiry
        options.slots = TabletRows.slots
        // Keeps the existing tables unchanged. New data is flushed into additional tables.
        options.compactsAutomatically = false
        options.levelZeroStopAt = .max
        tablet = creates ? try Tablet.create(options, mark: mark) : try Tablet.open(options)
    }

    package func reader(of shard: ShardID) -> ShardReader<Tablet> {
        ShardStateMachine(shard: shard, store: tablet, epoch: tablet.mark.epoch).reader
    }

    /// Writes a batch, flushing as needed.
    package func write(_ batch: WriteBatch, mark: TabletMark) throws(StorageError) {
        do throws(StorageError) {
            try tablet.write(batch, mark: mark)
        } catch .memtablesFull {
            pool.runAll()
            try tablet.write(batch, mark: mark)
        }
    }

    /// Makes a tablet with the same rows and another mark in the existing, empty `directory`.
    package func checkpoint(into directory: String, as mark: TabletMark) throws(StorageError) {
        let result = FlushResult()
        tablet.checkpoint(into: directory, as: mark) { result.value = $0 }
        pool.runAll()
        _ = try (result.value ?? .failure(.memtablesFull)).get()
    }

    /// Flushes and closes the tablet.
    package func finish() throws(StorageError) {
        let result = FlushResult()
        tablet.forceFlush { result.value = $0 }
        pool.runAll()
        switch result.value {
        case .success: break
        case .failure(let error): throw error
        case nil: throw .memtablesFull
        }
        tablet.close()
        pool.runAll()
    }

    /// SENDABLE: one thread uses it.
    private final class FlushResult: @unchecked Sendable {
        var value: Result<TabletMark, StorageError>?
    }
}

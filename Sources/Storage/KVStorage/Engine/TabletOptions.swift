package import KVBase
package import KVEnvironment

/// The options of a tablet.
///
/// A tablet may be reopened with different sizes, limits and codecs, but not with a different `expiry` or `slots` rule.
package struct TabletOptions: Sendable {
    package var fileSystem: any FileSystem
    package var directory: String
    /// Where flushes and compactions run.
    package var workers: any WorkerPool
    /// A separate pool for flushes, so that they do not queue behind long compactions; nil to use `workers`.
    package var flushWorkers: (any WorkerPool)?
    /// A pool that runs no long jobs, used for checkpoints that block a group; nil to use `workers`.
    package var urgentWorkers: (any WorkerPool)?
    /// An optional pool whose idle threads compress blocks during flushes, to shorten write stalls.
    package var flushHelpers: (any WorkerPool)?
    /// The clock for memtable ages, retry delays and the tables' creation times.
    package var clock: any Clock
    /// The random source for the unique ids of new tables.
    package var randomness: any Randomness
    package var shared: SharedResources
    /// Opens a write-ahead log for this tablet alone.
    ///
    /// Nil in a node, whose Raft log serves all tablets.
    package var logProvider: (any TabletLogProvider)?
    /// A memtable is sealed at this size.
    package var memtableBytes = 16 << 20
    /// The size at which the first memtable after opening is sealed; capped at `memtableBytes`.
    ///
    /// Different values stagger the flushes of tablets that fill at the same rate.
    package var firstMemtableBytes = Int.max
    /// The most `WriteBatch.workBytes` to insert in one step of the home scheduler; see `Tablet.build` for the rest.
    ///
    /// The default takes about ten milliseconds.
    package var homeWorkBytesMax = 16 << 20
    /// If a key starts with this byte, the memtable may overwrite its value in place; nil disables this.
    ///
    /// While a batch is being written, other threads may read such rows only at a snapshot or through an iterator.
    package var rewrittenPrefix: UInt8?
    /// The rule that tells when a row expires; nil disables the expiry index.
    ///
    /// Tables store the index, so a tablet must never be opened with a different rule.
    package var expiry: RowExpiry?
    /// The rule that tells which slot a row belongs to; if it is nil, a split hides and drops no rows.
    package var slots: RowSlots?
    /// The rule that tells which values may move into value files; if it is nil, all new values stay in the tables.
    package var values: RowValues?
    /// Shorter values stay in the tables.
    package var separatedBytesMin = 2 << 10
    /// A table's index and filter are partitioned if they need more than this, or if memory for indexes is short.
    package var wholeIndexBytesMax = 4 << 20
    /// The target size of one partition.
    package var partitionBytes = 8 << 10
    /// Has an effect only in a build with the patches of Tests/Bugs.
    package var plantedBugs: PlantedBugs = []
    /// The number of sealed memtables at which `Tablet.pressure` reaches 1.
    package var sealedMax = 3
    /// How many sealed memtables there may be before writes fail with `memtablesFull`.
    package var sealedHardMax = 8
    /// If the memtables exceed this size, `Tablet.isBehind` becomes true, and writers should wait for a flush.
    package var memtablesBytesMax = Int.max
    /// The target size of a data block before compression.
    package var blockBytes = 8 << 10
    /// The number of prefix-compressed entries from one restart point to the next.
    package var restartInterval = 16
    /// The compression for every level except the last.
    package var upperCodec = BlockCodec.zstd(level: -1)
    /// How the last level and the value files are compressed.
    package var bottomCodec = BlockCodec.zstdByTrial
    /// The target size of the tables that a compaction writes.
    package var tableBytes: UInt64 = 32 << 20
    /// The maximum size of the base level, into which level 0 is compacted.
    package var baseLevelBytes: UInt64 = 256 << 20
    /// How many times larger each level is than the one above.
    package var levelMultiplier: UInt64 = 10
    /// Level 0 is compacted at this many tables.
    package var levelZeroCompactAt = 4
    /// Backpressure starts at this many tables in level 0.
    package var levelZeroSlowAt = 8
    /// Backpressure reaches its maximum at this many tables in level 0.
    package var levelZeroStopAt = 20
    /// The age at which a memtable is flushed if its deletions would free much space.
    package var reclaimAgeNanoseconds: UInt64 = 10_000_000_000
    /// The age at which any memtable is flushed.
    package var memtableAgeNanoseconds: UInt64 = 1_200_000_000_000
    /// A tablet below this size is not compacted just to reclaim space.
    package var reclaimBytesMin: UInt64 = 1 << 20
    /// An object that the tablet retains until the tablet is deallocated.
    ///
    /// When the object is released, the directory's owner knows that the last reader has finished.
    package var directoryLease: (any AnyObject & Sendable)?
    /// How long to wait after a failed flush or compaction before the next attempt.
    package var retryNanoseconds: UInt64 = 1_000_000_000
    package var compactsAutomatically = true
    /// Called on a worker after each flush, with the durable mark; must not block.
    package var onDurable: (@Sendable (TabletMark) -> Void)?
    /// Called when the tablet's `state` changes, on a worker or on the writer's thread.
    package var onStateChange: (@Sendable (TabletState) -> Void)?

    package init(
        fileSystem: any FileSystem,
        directory: String,
        workers: any WorkerPool,
        clock: any Clock,
        randomness: any Randomness,
        shared: SharedResources
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.workers = workers
        self.clock = clock
        self.randomness = randomness
        self.shared = shared
    }
}

extension TabletOptions {
    /// The limits on level 0 that are in effect.
    var levelZero: LevelZeroLimits {
        shared.levelZeroLimits
            ?? LevelZeroLimits(compactAt: levelZeroCompactAt, slowAt: levelZeroSlowAt, stopAt: levelZeroStopAt)
    }

    var compaction: CompactionOptions {
        let isExtended = shared.writesExtendedTables
        return CompactionOptions(
            levelZeroCompactAt: levelZero.compactAt,
            levelZeroSlowAt: levelZero.slowAt,
            baseLevelBytes: baseLevelBytes,
            levelMultiplier: levelMultiplier,
            tableBytes: tableBytes,
            reclaimBytesMin: reclaimBytesMin,
            blockBytes: blockBytes,
            restartInterval: restartInterval,
            expiry: expiry,
            values: values,
            separatedBytesMin: isExtended && values != nil ? separatedBytesMin : .max,
            valueCodec: bottomCodec,
            wholeIndexBytesMax: isExtended ? wholeIndexBytesMax : nil,
            partitionBytes: partitionBytes,
            clock: clock,
            randomness: randomness
        )
    }

    /// The arena size of a memtable: its sealing size, plus headroom for the last batch or for delayed sealing.
    static func memtableCapacity(sealedAt bytes: Int) -> Int { bytes + bytes / 4 + 4096 }

    /// The size of the next memtable if the previous memtable had many in-place overwrites.
    ///
    /// If all frequently changed rows fit into one memtable, most flushes are avoided.
    var largeMemtableBytes: Int { max(memtableBytes, min(3 * memtableBytes, shared.memtableBytesMax / 8)) }
}

package enum TabletState: Equatable, Sendable {
    case healthy
    /// A background job or the disk reserve is short of space.
    ///
    /// Failed jobs are retried. Reads continue, and so do writes while the memtables have room.
    case diskFull
    /// A flush or compaction failed and is retried.
    case retrying(StorageError)
    /// A table is corrupt, so the tablet must be fetched again from a peer.
    ///
    /// Reads that avoid the corrupt bytes still succeed.
    case damaged(StorageError)
    /// The manifest cannot be written, so flushes cannot be recorded until the tablet is resumed or reopened.
    case readOnly(StorageError)
}

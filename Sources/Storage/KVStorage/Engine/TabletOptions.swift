package import KVEnvironment

/// How a tablet is set up.
///
/// What is stored on disk does not depend on these: a tablet may be opened with others.
package struct TabletOptions: Sendable {
    /// The files.
    package var fileSystem: any FileSystem
    /// The tablet's directory.
    package var directory: String
    /// Where flushes and compactions run.
    package var workers: any WorkerPool
    /// Where flushes run instead, so that none waits for the end of a long compaction; nil for `workers`.
    package var flushWorkers: (any WorkerPool)?
    /// Whose idle threads compress blocks for a flush, which writers may wait for; nil: it does so alone.
    package var flushHelpers: (any WorkerPool)?
    /// Time: for the age of memtables, for retries, and for the creation time in tables.
    package var clock: any Clock
    /// Where the uids of tables come from.
    package var randomness: any Randomness
    /// What tablets of a node share.
    package var shared: SharedResources
    /// Opens a write-ahead log for this tablet alone.
    ///
    /// Nil in a node, whose Raft log serves all tablets.
    package var logProvider: (any TabletLogProvider)?
    /// A memtable is sealed at this size.
    package var memtableBytes = 16 << 20
    /// The first memtable after opening is sealed at this size already; at most `memtableBytes`.
    ///
    /// Tablets that fill alike would flush all at once: where these sizes differ, they do so one after the other.
    package var firstMemtableBytes = Int.max
    /// The first byte of the keys whose values the memtable overwrites in place; nil for none.
    ///
    /// While a batch is being written, other threads may read such rows only at a snapshot or through an iterator.
    package var rewrittenPrefix: UInt8?
    /// When rows expire; nil if the tablet shall keep no index of that.
    ///
    /// Tables store the index, so a tablet must never be opened with a different rule.
    package var expiry: RowExpiry?
    /// How many sealed memtables make the pressure 1.
    package var sealedMax = 3
    /// How many sealed memtables there may be before writes fail with `memtablesFull`.
    package var sealedHardMax = 8
    /// While the memtables take more bytes than this, `Tablet.isBehind` tells blocking writers to wait for a flush.
    package var memtablesBytesMax = Int.max
    /// A data block is ended at this raw size.
    package var blockBytes = 8 << 10
    /// How many entries share prefixes between two whole keys.
    package var restartInterval = 16
    /// How level 0 and the levels above the last are compressed.
    package var upperCodec = BlockCodec.zstd(level: -1)
    /// How the last level is compressed.
    package var bottomCodec = BlockCodec.zstdByTrial
    /// A compaction ends a table at this size.
    package var tableBytes: UInt64 = 32 << 20
    /// The base level's greatest size.
    package var baseLevelBytes: UInt64 = 256 << 20
    /// How many times larger each level is than the one above.
    package var levelMultiplier: UInt64 = 10
    /// Level 0 is compacted at this many tables.
    package var levelZeroCompactAt = 4
    /// From this many tables in level 0 on there is pressure.
    package var levelZeroSlowAt = 8
    /// At this many tables in level 0 the pressure is 1.
    package var levelZeroStopAt = 20
    /// From this age on a memtable whose deletions free much space is flushed.
    package var reclaimAgeNanoseconds: UInt64 = 10_000_000_000
    /// From this age on any memtable is flushed.
    package var memtableAgeNanoseconds: UInt64 = 1_200_000_000_000
    /// A tablet that is smaller is not worth work for the sake of space.
    package var reclaimBytesMin: UInt64 = 1 << 20
    /// An object that the tablet keeps alive, so that the owner of the directory can tell when the last reader has finished.
    package var directoryLease: (any AnyObject & Sendable)?
    /// How long to wait after a failed flush or compaction before the next attempt.
    package var retryNanoseconds: UInt64 = 1_000_000_000
    /// Whether compactions start by themselves.
    package var compactsAutomatically = true
    /// Called on a worker after each flush, with what is now durable.
    ///
    /// Must not block.
    package var onDurable: (@Sendable (TabletMark) -> Void)?
    /// Called on a worker or the writer when the background state changes (disk full, damaged, read-only, or well
    /// again).
    package var onStateChange: (@Sendable (TabletState) -> Void)?

    /// The usual options.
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
    var compaction: CompactionOptions {
        CompactionOptions(
            levelZeroCompactAt: levelZeroCompactAt,
            baseLevelBytes: baseLevelBytes,
            levelMultiplier: levelMultiplier,
            tableBytes: tableBytes,
            reclaimBytesMin: reclaimBytesMin,
            blockBytes: blockBytes,
            restartInterval: restartInterval,
            expiry: expiry,
            clock: clock,
            randomness: randomness
        )
    }

    /// The address space of a memtable: its size when it is sealed, and room for the batch that fills it or that
    /// comes while none may be sealed.
    static func memtableCapacity(sealedAt bytes: Int) -> Int { bytes + bytes / 4 + 4096 }

    /// The size of a memtable that follows one whose rows were often overwritten; holding all those rows saves most flushes.
    var largeMemtableBytes: Int { max(memtableBytes, min(3 * memtableBytes, shared.memtableBytesMax / 8)) }
}

/// How a tablet's background work fares.
package enum TabletState: Equatable, Sendable {
    /// All well.
    case healthy
    /// A flush found the disk full: it is retried, reads go on, writes go on while memtables have room.
    case diskFull
    /// A flush or compaction failed and is retried.
    case retrying(StorageError)
    /// A table's bytes are not what was written: this tablet must be fetched again from a peer.
    ///
    /// Reads that do not touch the bytes still answer.
    case damaged(StorageError)
    /// The manifest cannot be written: no flush can be recorded any more; reopen the tablet.
    case readOnly(StorageError)
}

import KVEnvironment
import KVShard
import KVStorage

/// The limits for every tablet of a node; `TabletOptions` has the details.
package struct TabletSettings: Sendable {
    /// The size at which a memtable is full.
    package var memtableBytes = 16 << 20
    /// The work above which a worker builds an entry's memtables; nil for the default of `TabletOptions`.
    package var homeWorkBytesMax: Int?
    /// How many bytes all memtables of the node may take.
    package var memoryBudgetBytes = 512 << 20
    /// The target size of a table.
    package var tableBytes: UInt64 = 32 << 20
    /// The size above which level 1 is compacted into the next level.
    package var baseLevelBytes: UInt64 = 256 << 20
    /// Strings of at least this size go to value files.
    package var separatedBytesMin = 2 << 10
    /// The size above which the index and filter of a table are always partitioned, and that of each partition.
    package var wholeIndexBytesMax = 4 << 20
    package var partitionBytes = 8 << 10
    package var isCompressed = true
    /// The number of SSTables in level 0 at which a compaction starts.
    package var levelZeroCompactAt = 4
    /// The number of level 0 tables at which writes are slowed.
    package var levelZeroSlowAt = 8
    /// The number of level 0 tables at which writes stop.
    package var levelZeroStopAt = 20
    /// The number of tables that may stay open in all tablets together.
    package var tablesOpenMax = SSTableCache.reservedOpenCount

    package init() {}

    func options(
        _ directory: String,
        _ environment: NodeEnvironment,
        _ shared: SharedResources,
        onDurable: @escaping @Sendable (TabletMark) -> Void
    ) -> TabletOptions {
        var options = TabletOptions(
            fileSystem: environment.fileSystem,
            directory: directory,
            workers: environment.background,
            clock: environment.clock,
            randomness: environment.randomness,
            shared: shared
        )
        options.flushWorkers = environment.flushers
        options.urgentWorkers = environment.errands
        options.flushHelpers = environment.background
        options.memtableBytes = memtableBytes
        options.firstMemtableBytes =
            memtableBytes / 4 + Int(environment.randomness.next() % UInt64(memtableBytes * 3 / 4 + 1))
        if let homeWorkBytesMax { options.homeWorkBytesMax = homeWorkBytesMax }
        options.rewrittenPrefix = TabletRows.rewrittenPrefix
        options.expiry = TabletRows.expiry
        options.slots = TabletRows.slots
        options.values = TabletRows.values
        options.separatedBytesMin = separatedBytesMin
        (options.wholeIndexBytesMax, options.partitionBytes) = (wholeIndexBytesMax, partitionBytes)
        options.tableBytes = tableBytes
        options.baseLevelBytes = baseLevelBytes
        options.levelZeroCompactAt = levelZeroCompactAt
        options.levelZeroSlowAt = levelZeroSlowAt
        options.levelZeroStopAt = levelZeroStopAt
        if !isCompressed {
            options.upperCodec = .none
            options.bottomCodec = .none
        }
        options.onDurable = onDurable
        return options
    }
}

extension Tablet {
    /// A description of the tablet's fault; nil if it is healthy.
    package var problem: String? { state.problem(isOutOfInodes: isOutOfInodes) }
}

extension TabletState {
    /// A description of the fault; nil if the tablet is healthy.
    func problem(isOutOfInodes: Bool) -> String? {
        switch self {
        case .healthy: nil
        case .diskFull where isOutOfInodes:
            "the disk is out of inodes (see df -i), so this node accepts only deletes; "
                + "delete keys, remove about 50 files of other programs, or enlarge the file system"
        case .diskFull: "the disk is full: this node refuses all writes except deletes until space is freed"
        case .retrying(let error): "a background job failed and will be retried: \(error)"
        case .damaged(let error): "the tablet is damaged and must be fetched again from a peer: \(error)"
        case .readOnly(let error): "the manifest cannot be written, and will be retried: \(error)"
        }
    }
}

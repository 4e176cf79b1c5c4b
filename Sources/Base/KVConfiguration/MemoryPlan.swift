/// How a node divides its memory limit.
///
/// Memtables, buffers, indexes and log entries each have a bound, and together these bounds fit into the limit. The
/// block cache uses what they leave free, and shrinks when they grow.
package struct MemoryPlan: Sendable, Equatable {
    /// The smallest limit; its buffers still hold a command of the greatest size.
    package static let limitBytesMin = 256 << 20
    /// The memory set aside for the program's code, stacks and small tables.
    private static let baseBytes = 64 << 20
    /// The block cache's size if `memory.limit` is not set; small, because the page cache also holds blocks.
    private static let usualCacheBytes = 96 << 20
    /// The block cache's default share of `storage.memory_budget`.
    private static let budgetedCacheBytes = 256 << 20
    private static let usualMemtableBytes = 512 << 20
    private static let cacheBytesMin = 1 << 20

    /// The bound of the node's resident memory.
    package let limitBytes: Int
    /// The bound of all memtables.
    package let memtableBytes: Int
    /// The bound of the block cache while nothing else needs the memory.
    package let blockCacheBytes: Int
    /// The bound of the indexes and filters of open tables.
    package let indexBytes: Int
    /// The bound of all clients' unfinished requests.
    package let bufferBytes: Int
    /// Large results wait once pending replies use this many bytes; buffering more would not speed up sockets.
    package var replyBytes: Int { min(limitBytes / 6, 256 << 20) }
    /// The bound of the large values that one atomic write reads and writes; each is copied several times.
    package var touchedBytes: Int { limitBytes / 5 }
    /// The most memory that one command, such as SORT_RO, may use to gather elements.
    package var workingBytes: Int { limitBytes / 3 * 2 }
    /// The bound of the recent log entries of all groups.
    package let logBytes: Int
    /// The bound of a group's uncommitted writes; the queue of the log holds twice as much.
    package let uncommittedBytes: Int
    /// The bound of the send queue for each peer.
    package let peerQueueBytes: Int
    /// The bound of the data that one script or one request over several slots writes.
    package let atomicBytes: Int
    /// The bound of one script's memory in Lua.
    package let scriptBytes: Int
    /// The bound of the requests that were forwarded to leaders, and of those that wait for a leader or a shard.
    package var waitingBytes: Int { limitBytes / 24 }

    /// The plan for a process that may use `machineBytes` at most.
    package init(_ configuration: NodeConfiguration, machineBytes: Int) {
        let (limit, storage) = (configuration.memoryLimitBytes, configuration.storage)
        let claimed = storage.memoryBudgetBytes ?? storage.blockCacheBytes ?? 0
        limitBytes = limit ?? max(machineBytes / 2, Self.limitBytesMin, Self.limitBytes(holding: claimed))
        let shared = limitBytes - Self.baseBytes
        if let budget = storage.memoryBudgetBytes {
            let usual = budget > Self.budgetedCacheBytes ? Self.budgetedCacheBytes : budget / 3
            blockCacheBytes = storage.blockCacheBytes ?? usual
            memtableBytes = budget - blockCacheBytes
        } else {
            blockCacheBytes = storage.blockCacheBytes ?? (limit == nil ? Self.usualCacheBytes : shared)
            memtableBytes = min(shared / 3, limit == nil ? Self.usualMemtableBytes : .max)
        }
        let rest = shared - memtableBytes
        bufferBytes = rest / 2
        indexBytes = rest / 4
        logBytes = rest / 8
        // A twelfth of the smallest limit still holds the longest write. The default limit leaves half of the machine
        // free.
        let queueBytes = limit.map { $0 / 12 } ?? .max
        uncommittedBytes = min(configuration.raft.uncommittedBytesMax, queueBytes)
        peerQueueBytes = min(configuration.peerLinks.queueBytesMax, queueBytes)
        // An atomic write is copied several times. A sixteenth of the smallest limit still holds the longest value.
        atomicBytes = configuration.limits.atomicBytes ?? min(limitBytes / 16, 128 << 20)
        scriptBytes = configuration.limits.scriptMemoryBytes ?? max(4 * atomicBytes, 128 << 20)
    }

    /// The smallest limit, in whole MiB, that leaves enough for everything else if storage takes `bytes`.
    static func limitBytes(holding bytes: Int) -> Int {
        let mebibyte = 1 << 20
        return (baseBytes + bytes + max(bytes / 2, 128 * mebibyte) + mebibyte - 1) / mebibyte * mebibyte
    }

    /// Above this resident memory, the block cache shrinks; the margin absorbs growth until the next measurement.
    package var targetBytes: Int { limitBytes - limitBytes / 8 }

    /// The capacity of the block cache, if it holds `cachedBytes` of the process's `residentBytes`.
    package func cacheCapacity(residentBytes: Int, cachedBytes: Int) -> Int {
        min(blockCacheBytes, max(Self.cacheBytesMin, cachedBytes + targetBytes - residentBytes))
    }

    /// The capacity of the buffers, if they hold `bufferedBytes` and the process uses `uncachedBytes` outside the
    /// cache.
    ///
    /// A buffered request is copied on its way to a memtable, so the capacity shrinks before the process reaches three
    /// quarters of the limit. It always holds the longest write.
    package func bufferCapacity(uncachedBytes: Int, bufferedBytes: Int) -> Int {
        let free = limitBytes / 4 * 3 - uncachedBytes
        return min(bufferBytes, max(bufferBytes / 3, bufferedBytes + free / 2))
    }
}

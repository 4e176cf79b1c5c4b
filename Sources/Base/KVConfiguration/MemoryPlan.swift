import KVBase

/// How a node divides its memory limit.
///
/// Memtables, buffers, indexes and log entries each have a bound, and together these bounds fit into the limit. The
/// block cache uses what they leave free, and shrinks when they grow or the machine runs short of memory.
package struct MemoryPlan: Sendable, Equatable {
    /// The smallest allowed memory limit, which still leaves enough buffer space for the largest command.
    package static let limitBytesMin = 256 << 20
    /// The memory set aside for the program's code, stacks and small tables.
    private static let baseBytes = 64 << 20
    /// The part of the block cache that a node keeps even if the machine is short of memory.
    package static let keptCacheBytes = 96 << 20
    /// The block cache's default share of `storage.memory_budget`.
    private static let budgetedCacheBytes = 256 << 20
    private static let usualMemtableBytes = 512 << 20
    private static let cacheBytesMin = 1 << 20

    /// The limit on the node's resident memory.
    package let limitBytes: Int
    /// The memory limit for all memtables together.
    package let memtableBytes: Int
    /// The block cache's maximum size; the cache shrinks if other components need the memory.
    package let blockCacheBytes: Int
    /// The size of the table that records reads for eviction.
    ///
    /// Even a few keys make many of the table's memory pages resident. The table is therefore small unless a setting
    /// gives the node more memory.
    package let accessBytes: Int
    /// The memory that the block cache leaves available on the machine, for the page cache and other programs.
    private let spareBytes: Int
    /// The memory limit for the indexes and filters of open tables.
    package let indexBytes: Int
    /// The memory limit for the unfinished requests of all clients.
    package let bufferBytes: Int
    /// Once unsent replies use this many bytes, further large results must wait.
    ///
    /// Buffering more would not make the sockets faster.
    package var replyBytes: Int { min(limitBytes / 6, 256 << 20) }
    /// The limit on the total size of the large values that one atomic write reads or writes.
    ///
    /// It is low because each value is copied several times.
    package var touchedBytes: Int { limitBytes / 5 }
    /// The maximum amount of memory that one command, such as SORT_RO, may use to gather elements.
    package var workingBytes: Int { limitBytes / 3 * 2 }
    /// The memory limit for the recent log entries of all groups.
    package let logBytes: Int
    /// The size limit for a group's uncommitted writes.
    ///
    /// The log's write queue may hold twice this amount.
    package let uncommittedBytes: Int
    /// The size limit for each peer's send queue.
    package let peerQueueBytes: Int
    /// The maximum number of bytes that one script or multi-slot request may write.
    package let atomicBytes: Int
    /// The longest element of a collection; by default, it leaves room for other writes within `uncommittedBytes`.
    package let elementBytes: Int
    /// The maximum amount of memory that one Lua script may use.
    package let scriptBytes: Int
    /// The memory limit for requests that have been forwarded to a leader, or are waiting for a leader or a shard.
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
            blockCacheBytes = storage.blockCacheBytes ?? shared
            memtableBytes = min(shared / 3, limit == nil ? Self.usualMemtableBytes : .max)
        }
        accessBytes = (limit == nil && claimed == 0 ? Self.keptCacheBytes : blockCacheBytes) / 4
        spareBytes = min(machineBytes / 4, max(0, machineBytes - limitBytes) / 2)
        let rest = shared - memtableBytes
        bufferBytes = rest / 2
        indexBytes = rest / 4
        logBytes = rest / 8
        // A queue gets a twelfth of an explicit memory limit, which always fits the largest write. The default limit
        // leaves half of the machine's memory free, so it does not cap the queues.
        let queueBytes = limit.map { $0 / 12 } ?? .max
        uncommittedBytes = min(configuration.raft.uncommittedBytesMax, queueBytes)
        peerQueueBytes = min(configuration.peerLinks.queueBytesMax, queueBytes)
        // An atomic write is copied several times, so it gets only a sixteenth of the limit. The largest element
        // always fits. If memory allows, so does the longest string with the keys of its pages.
        let stringBytes = max(configuration.limits.valueBytes ?? 0, Limits.stringBytesDefault)
        atomicBytes =
            configuration.limits.atomicBytes
            ?? min(limitBytes / 16, stringBytes + stringBytes / 16, Limits.atomicBytesMax)
        elementBytes =
            configuration.limits.valueBytes.map { min($0, Limits.valueBytesMax) }
            ?? min(max(uncommittedBytes - (1 << 20), Limits.valueBytesDefault), Limits.valueBytesMax)
        scriptBytes = configuration.limits.scriptMemoryBytes ?? max(4 * atomicBytes, 128 << 20)
    }

    /// The smallest memory limit that gives storage `bytes` and leaves enough for the rest, rounded up to whole MiB.
    static func limitBytes(holding bytes: Int) -> Int {
        let mebibyte = 1 << 20
        return (baseBytes + bytes + max(bytes / 2, 128 * mebibyte) + mebibyte - 1) / mebibyte * mebibyte
    }

    /// The block cache shrinks when resident memory exceeds this size.
    ///
    /// The gap to `limitBytes` allows for growth between two measurements.
    package var targetBytes: Int { limitBytes - limitBytes / 8 }

    /// Computes the block cache's capacity from the process's resident memory and the cache's current size.
    package func cacheCapacity(residentBytes: Int, cachedBytes: Int) -> Int {
        min(blockCacheBytes, max(Self.cacheBytesMin, cachedBytes + targetBytes - residentBytes))
    }

    /// Computes the block cache's capacity from the memory that the machine or the container has available.
    package func cacheCapacity(availableBytes: Int, cachedBytes: Int) -> Int {
        min(blockCacheBytes, max(Self.keptCacheBytes, cachedBytes + min(availableBytes, 1 << 60) - spareBytes))
    }

    /// Computes the capacity of the request buffers, which always fits the largest write.
    ///
    /// `bufferedBytes` is their current size, and `uncachedBytes` is the process's memory without the block cache.
    /// Requests are copied on their way to a memtable, so the capacity starts shrinking before memory use reaches three
    /// quarters of the limit.
    package func bufferCapacity(uncachedBytes: Int, bufferedBytes: Int) -> Int {
        let free = limitBytes / 4 * 3 - uncachedBytes
        return min(bufferBytes, max(bufferBytes / 3, bufferedBytes + free / 2))
    }

    /// Computes the size from which the allocator returns a freed block to the system at once.
    ///
    /// By default, each thread's heap keeps blocks of up to 32 MiB for reuse, which is too much for a small memory
    /// limit. But a returned block costs a page fault for every 4 KiB, so most blocks are kept until memory is short.
    package func returnedBlockBytes(uncachedBytes: Int) -> Int {
        let isShort = uncachedBytes > limitBytes / 8 * 5
        return min(limitBytes / (isShort ? 1024 : 32), 32 << 20)
    }
}

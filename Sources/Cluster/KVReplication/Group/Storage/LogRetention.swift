import DequeModule
import KVBase

/// Decides which log entries may be evicted from memory, and which may be deleted from disk.
struct LogRetention {
    /// Whether a new truncation point is being written to the manifest.
    private(set) var isTruncating = false
    /// The truncation point that is synced to the manifest; the tablets have flushed all entries through it.
    private(set) var durableTruncation: TruncationPoint
    /// Describes the durable entries that are still in memory, as the last index and the size of each log write.
    private var inMemory: Deque<(last: LogIndex, bytes: Int)> = []
    private var memoryBytes = 0
    /// How many bytes of entries may stay in memory.
    var memoryBytesMax: Int

    init(truncation: TruncationPoint, memoryBytesMax: Int) {
        durableTruncation = truncation
        self.memoryBytesMax = memoryBytesMax
    }

    // MARK: Memory

    mutating func entriesWritten(through last: LogIndex, bytes: Int) {
        inMemory.append((last, bytes))
        memoryBytes += bytes
    }

    /// The index through which entries should be evicted from memory now; nil if there is nothing to evict.
    ///
    /// Applied entries are evicted once memory use exceeds `memoryBytesMax`. Unapplied entries are evicted only once it
    /// exceeds twice that limit.
    mutating func takeEvictable(applied: LogIndex) -> LogIndex? {
        var last: LogIndex?
        while memoryBytes > memoryBytesMax, let first = inMemory.first,
            first.last <= applied || memoryBytes > 2 * memoryBytesMax
        {
            inMemory.removeFirst()
            memoryBytes -= first.bytes
            last = first.last
        }
        return last
    }

    // MARK: Disk

    mutating func beginTruncating() { isTruncating = true }

    mutating func endTruncating() { isTruncating = false }

    mutating func manifestRecorded(_ truncation: TruncationPoint) { durableTruncation = truncation }

    /// The point through which the log may be truncated.
    ///
    /// Entries at or after the index `needed` are kept, because a snapshot transfer depends on them.
    func allowedTruncation(keepingFrom needed: LogIndex?, termAt: (LogIndex) -> Term?) -> TruncationPoint? {
        guard durableTruncation.index > 0 else { return nil }
        guard let needed, needed <= durableTruncation.index else { return durableTruncation }
        guard needed > 1, let term = termAt(needed - 1) else { return nil }
        return TruncationPoint(index: needed - 1, term: term)
    }
}

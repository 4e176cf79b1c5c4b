import DequeModule
import KVBase

/// Decides which entries of a replica's log may leave memory, and which may leave the disk.
struct LogRetention {
    /// Whether a new truncation point is being written to the manifest.
    private(set) var isTruncating = false
    /// The tablets hold everything through this entry, and the manifest durably says so.
    private(set) var durableTruncation: TruncationPoint
    /// The durable entries that are still in memory, one element for each write.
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

    /// The index through which entries should be evicted from memory now; nil for none.
    ///
    /// Applied entries are evicted above `memoryBytesMax`, and unapplied ones only above twice that size.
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

    /// How far the log may be dropped if a snapshot transfer needs the entries from `needed` on.
    func allowedTruncation(keepingFrom needed: LogIndex?, termAt: (LogIndex) -> Term?) -> TruncationPoint? {
        guard durableTruncation.index > 0 else { return nil }
        guard let needed, needed <= durableTruncation.index else { return durableTruncation }
        guard needed > 1, let term = termAt(needed - 1) else { return nil }
        return TruncationPoint(index: needed - 1, term: term)
    }
}

import DequeModule
import KVBase
import KVRaft
import KVReplication

/// Holds the newest entries of a recovered log, up to a size limit.
///
/// For older entries, only the terms are kept.
struct RecoveredTail {
    private(set) var entries: Deque<Entry> = []
    private(set) var terms: [TermRun] = []
    private(set) var configurations: [LogIndex] = []
    private(set) var evictedThrough: LogIndex
    private(set) var lastTime: UInt64 = 0
    private var bytes = 0
    private let bytesMax: Int

    init(truncation: TruncationPoint, bytesMax: Int) {
        evictedThrough = truncation.index
        self.bytesMax = bytesMax
    }

    mutating func take(_ entry: Entry) {
        entries.append(entry)
        bytes += entry.size
        // An empty entry has an earlier time if its leader had no entries in memory.
        lastTime = max(lastTime, entry.time)
        while bytes > bytesMax, entries.count > 1, let first = entries.popFirst() { evict(first) }
    }

    private mutating func evict(_ entry: Entry) {
        bytes -= entry.size
        evictedThrough = entry.index
        if terms.last?.term != entry.term { terms.append(TermRun(first: entry.index, term: entry.term)) }
        if entry.kind == .configuration { configurations.append(entry.index) }
    }
}

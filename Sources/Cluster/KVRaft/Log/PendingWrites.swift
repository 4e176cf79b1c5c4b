import DequeModule
import KVBase

/// The writes that the host has not yet reported durable, oldest first.
///
/// Each write records its last log index. If entries are overwritten, that index is lowered in the pending writes.
/// Otherwise, completing an old write could mark the replacement entries as durable.
struct PendingWrites: Sendable {
    struct Write: Sendable {
        let ticket: UInt64
        /// The last index that is durable once this write completes; 0 for none.
        var last: LogIndex
        /// The term and vote that are durable once this write completes.
        let term: Term
        let vote: ReplicaID?
    }

    private var writes: Deque<Write> = []
    /// The ticket of the most recent write.
    private(set) var lastTicket: UInt64 = 0

    var isEmpty: Bool { writes.isEmpty }

    var count: Int { writes.count }

    /// Notes a write and returns its ticket.
    mutating func add(last: LogIndex, term: Term, vote: ReplicaID?) -> UInt64 {
        lastTicket += 1
        writes.append(Write(ticket: lastTicket, last: last, term: term, vote: vote))
        return lastTicket
    }

    /// Removes and returns the oldest write if its ticket is at most `ticket`.
    mutating func removeFirst(through ticket: UInt64) -> Write? {
        guard let first = writes.first, first.ticket <= ticket else { return nil }
        return writes.removeFirst()
    }

    /// Lowers the last index of the pending writes, because the entries at `index` and above have been overwritten.
    mutating func shorten(to index: LogIndex) {
        for position in writes.indices where writes[position].last >= index { writes[position].last = index - 1 }
    }
}

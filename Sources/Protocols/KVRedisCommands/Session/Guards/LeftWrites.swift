import KVBase

/// The last write to each place among the unfinished commands of a closed connection.
struct LeftWrites {
    /// When a write has finished.
    enum End: Comparable {
        /// Once the commands before this sequence number are answered.
        case answered(before: UInt64)
        /// The command is not dispatched yet, and begins at this offset of the input.
        case unread(offset: Int)
    }

    /// Stands in for writes that are not known yet.
    static var unknown: LeftWrites { LeftWrites([nil: .unread(offset: .max)]) }

    /// In the order of the commands.
    private var writes: [(place: Departures.Place, end: End)]
    private var releasedCount = 0
    private var dispatchedCount = 0

    init(_ ends: [Departures.Place: End]) { writes = ends.map { ($0, $1) }.ordered { $0.end < $1.end } }

    var isEmpty: Bool { releasedCount == writes.count }
    var places: [Departures.Place] { writes[releasedCount...].map(\.place) }

    /// Notes that the commands before `offset` are dispatched, and have sequence numbers below `tail`.
    mutating func noteDispatched(before offset: Int, tail: UInt64) {
        while dispatchedCount < writes.count {
            if case .unread(let start) = writes[dispatchedCount].end {
                guard start < offset else { return }
                writes[dispatchedCount].end = .answered(before: tail)
            }
            dispatchedCount += 1
        }
    }

    /// Removes and returns the places whose writes have finished, given the first unanswered command.
    mutating func takeFinished(head: UInt64) -> [Departures.Place] {
        let finished = writes[releasedCount...].prefix {
            if case .answered(let end) = $0.end { end <= head } else { false }
        }
        releasedCount += finished.count
        return finished.map(\.place)
    }
}

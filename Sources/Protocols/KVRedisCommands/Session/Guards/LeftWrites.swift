import KVBase

/// The last write to each place among the unfinished commands of a closed connection.
struct LeftWrites {
    /// When a write has finished.
    enum End {
        /// Once the commands before this sequence number are answered.
        case answered(before: UInt64)
        /// The command is not dispatched yet, and begins at this offset of the input.
        case unread(offset: Int)
    }

    /// In the order of the commands.
    private var writes: [(place: Departures.Place, end: End)] = []
    private var releasedCount = 0
    private var dispatchedCount = 0

    /// `commands` are in their order.
    init(_ commands: [(reach: CommandReach, end: End)]) {
        var seen: Set<Departures.Place> = []
        for (reach, end) in commands.reversed() {
            let places: [Departures.Place] = reach.extent == .all ? [nil] : reach.slots
            for place in places where seen.insert(place).inserted { writes.append((place, end)) }
        }
        writes.reverse()
    }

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

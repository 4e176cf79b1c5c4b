package import KVBase

/// The first commands of each recent term, which outlast the log and travel with snapshots.
///
/// A group that returns from older disk images begins a new term, at a later logged time than any entry that it has
/// lost. A standby can therefore still notice the loss once the log has dropped the entries to compare.
package struct TermStarts: Equatable, Sendable {
    struct Start: Equatable, Sendable {
        var term: Term
        var index: LogIndex
        /// The logged time, in milliseconds since 1970.
        var time: UInt64
        /// The replica's logged time before these commands.
        var previousTime: UInt64

        var numbers: [UInt64] { [term, index, time, previousTime] }
    }

    static let countMax = 32

    /// In ascending order.
    private(set) var starts: [Start] = []
    /// Every applied entry is compared with this.
    private(set) var lastTerm: Term = 0

    mutating func add(_ start: Start) {
        guard start.term > lastTerm else { return }
        if starts.count == Self.countMax { starts.removeFirst() }
        starts.append(start)
        lastTerm = start.term
    }

    /// The logged times at which the earlier terms ended, in ascending order.
    package var previousTimes: [UInt64] { starts.map(\.previousTime) }

    /// Whether commands at or before `index` were logged after `time`.
    package func hasCommands(through index: LogIndex, after time: UInt64) -> Bool {
        starts.contains { $0.index <= index && $0.time > time }
    }

    /// Whether `time` lies between the last commands of one term and the first of the next.
    package func lacksCommands(at time: UInt64) -> Bool {
        starts.contains { $0.previousTime < time && time < $0.time }
    }

    /// The logged time of the first commands of the earliest term that began after `time`.
    package func firstTime(after time: UInt64) -> UInt64? { starts.first { $0.time > time }?.time }
}

// The field `term_starts` of a snapshot's first chunk. docs/formats/peer-frame.md

extension TermStarts {
    var numbers: [UInt64] { starts.flatMap(\.numbers) }

    /// Ignores an incomplete start at the end.
    init(numbers: [UInt64]) {
        self.init()
        for at in stride(from: 0, to: numbers.count - 3, by: 4) {
            add(Start(term: numbers[at], index: numbers[at + 1], time: numbers[at + 2], previousTime: numbers[at + 3]))
        }
    }
}

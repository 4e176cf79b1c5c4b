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

    package init() {}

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

    /// Notes the next commands, before which the replica's logged time was `previousTime`.
    package mutating func note(_ entry: Entry, previousTime: UInt64) {
        add(Start(term: entry.term, index: entry.index, time: entry.time, previousTime: previousTime))
    }

    /// The starts at or before an index.
    func through(_ index: LogIndex) -> TermStarts {
        var kept = TermStarts()
        for start in starts where start.index <= index { kept.add(start) }
        return kept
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

// MARK: Comparing two replicas

extension TermStarts {
    /// How the commands of one replica relate to those of another.
    package enum Kinship: Sendable {
        /// The other replica has all of them, and more.
        case behind
        /// Each has commands that the other lacks.
        case diverged
        /// The other replica has no further commands, or the two remember no common term.
        case other
    }

    /// Compares a replica whose log ends at `end` with one whose last commands have `otherTime`.
    ///
    /// No clock has to be right for that.
    package func kinship(
        at end: (index: LogIndex, time: UInt64),
        with other: TermStarts,
        at otherTime: UInt64
    ) -> Kinship {
        guard let (next, otherNext) = startsAfterLastCommonTerm(with: other) else { return .other }
        guard let otherNext else {
            guard otherTime > next?.previousTime ?? end.time else { return .other }
            return next == nil ? .behind : .diverged
        }
        let isWithinTerm = end.index < otherNext.index && end.time <= otherNext.previousTime
        return next == nil && isWithinTerm ? .behind : .diverged
    }

    /// The logged time of the first commands after the last term that `other` has too.
    package func firstTime(notIn other: TermStarts) -> UInt64? { startsAfterLastCommonTerm(with: other)?.own?.time }

    private func startsAfterLastCommonTerm(with other: TermStarts) -> (own: Start?, other: Start?)? {
        for (position, start) in starts.enumerated().reversed() {
            let isSame = { (one: Start) in (one.term, one.index, one.time) == (start.term, start.index, start.time) }
            guard let common = other.starts.firstIndex(where: isSame) else { continue }
            return (starts.dropFirst(position + 1).first, other.starts.dropFirst(common + 1).first)
        }
        return nil
    }
}

// The field `term_starts` of a snapshot's first chunk. docs/formats/peer-frame.md

extension TermStarts {
    package var numbers: [UInt64] { starts.flatMap(\.numbers) }

    /// Ignores an incomplete start at the end.
    package init(numbers: [UInt64]) {
        self.init()
        for at in stride(from: 0, to: numbers.count - 3, by: 4) {
            add(Start(term: numbers[at], index: numbers[at + 1], time: numbers[at + 2], previousTime: numbers[at + 3]))
        }
    }

    /// Appends the same numbers as a list, for the payload of a call.
    package func write(to bytes: inout [UInt8]) { bytes.append(list: numbers) { $0.append(fields: $1) } }

    package init(_ reader: inout ByteReader) throws(DecodingError) {
        var numbers: [UInt64] = []
        for _ in 0..<(try reader.readListCount()) { numbers.append(try reader.readVarint()) }
        self.init(numbers: numbers)
    }
}

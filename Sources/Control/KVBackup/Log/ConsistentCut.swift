package import KVBase
package import KVReplication
import KVRequests
package import KVShard

/// Finds the longest prefixes of the groups' logs that hold no effect without its cause.
///
/// The logs are read side by side, and an entry waits for these entries of other logs:
///
/// 1. *adopt* waits for the source group's *freeze*.
/// 2. *decide* waits for the round's locks and parts, so that the restored cluster can finish the round.
/// 3. *finish* with writes waits for the round's decision.
///
/// Each cause was committed before its effect, so the waits form no cycle and need no clock. An entry is left out
/// only if it was committed after an entry that is beyond the bound, or beyond the end of a saved log.
///
/// `LogSieve.outline` must keep everything that the cut reads.
package struct ConsistentCut {
    /// The entries that the cut may include.
    package enum Bound {
        /// The entries that were logged at or before this time.
        case time(UInt64)
        /// Each group's entries through an index.
        case indexes([UInt32: LogIndex])
        /// Like `indexes`, but a group without an index is bounded by the time.
        case indexesOrTime([UInt32: LogIndex], UInt64)

        fileprivate func mayInclude(_ index: LogIndex, of group: UInt32) -> Bool {
            switch self {
            case .time: true
            case .indexes(let limits): index <= limits[group] ?? 0
            case .indexesOrTime(let limits, _): index <= limits[group] ?? .max
            }
        }

        fileprivate func includes(_ entry: Entry, of group: UInt32) -> Bool {
            switch self {
            case .time(let timeMs): entry.time <= timeMs
            case .indexes: true
            case .indexesOrTime(let limits, let timeMs): limits[group] != nil || entry.time <= timeMs
            }
        }
    }

    /// A log that ends before the bound, because its next entry lacks a cause.
    package struct Shortfall {
        package let group: UInt32
        /// The time of the first entry that is left out.
        package let timeMs: UInt64
        /// The last index within the bound.
        package let wanted: LogIndex
    }

    /// The position in one group's log.
    private final class Reading {
        let group: UInt32
        let cursor: LogCursor
        var last: TruncationPoint
        /// The entry after `last`, if it is within the bound.
        var waiting: (entry: Entry, steps: [Step])?
        /// For the index of each *adopt*, the *freeze* that it needs.
        var arrivals: [LogIndex: LoggedOrder] = [:]

        init(_ log: SavedLog, _ group: UInt32, after start: TruncationPoint) {
            (self.group, cursor, last) = (group, log.cursor(of: group, after: start.index), start)
        }
    }

    private typealias Step = (epoch: Epoch, command: RoundCommand)

    /// The newest closed round; a committed round is decided within the cut if and only if it is not newer.
    private(set) var closed: RoundID
    /// The latest time among the entries that were read into the cut.
    private(set) var timeMs: UInt64 = 0
    /// Whether those entries include a step of a round.
    package private(set) var hasRounds = false
    /// Whether those entries include a write to an etcd keyspace.
    package private(set) var hasEtcd = false
    package private(set) var shortfalls: [Shortfall] = []

    /// By shard.
    private let routes: [UInt32: ShardRoute]
    private let bound: Bound
    private let capturedRounds: [UInt32: RoundID]
    private let ignoresRounds: Bool
    private var readings: [UInt32: Reading] = [:]

    /// The last entry of each group through which a shard passes, or which the manifest lists.
    package var lastEntries: [UInt32: TruncationPoint] { readings.mapValues(\.last) }

    /// Reads the logs from the manifest's earliest cut.
    ///
    /// `capturedRounds` has the last round of each captured tablet; it is needed only while the manifest has no tail.
    /// - Throws: `damage` if a log is corrupt, `usage` if a group was recovered within the bound.
    package init(
        of log: SavedLog,
        _ manifest: BackupManifest,
        _ routes: [ShardRoute],
        within bound: Bound,
        capturedRounds: [UInt32: RoundID] = [:],
        bugs: PlantedBugs = []
    ) throws(BackupError) {
        self.routes = Dictionary(routes.map { ($0.shard, $0) }) { one, _ in one }
        (self.bound, self.capturedRounds) = (bound, capturedRounds)
        (closed, ignoresRounds) = (manifest.rounds?.closed ?? RoundID(), bugs.contains(.restoresByTimeAlone))
        var starts = manifest.earliestCut
        let moves = routes.flatMap { zip($0.stays, $0.stays.dropFirst()) }
        // A shard may have passed through a group before that group was captured.
        for arrival in moves.compactMap(\.1.arrival) where arrival.index <= starts[arrival.group]?.index ?? .max {
            starts[arrival.group] = TruncationPoint(index: arrival.index - 1, term: arrival.term)
        }
        for (group, start) in starts { readings[group] = Reading(log, group, after: start) }
        for (from, to) in moves { readings[to.group]?.arrivals[to.start] = from.freeze }
        try read(readings.values.ordered { $0.group < $1.group })
    }

    private mutating func read(_ all: [Reading]) throws(BackupError) {
        for reading in all { try load(reading) }
        var isAdvancing = true
        while isAdvancing {
            let before = closed
            isAdvancing = false
            for reading in all {
                while let (entry, steps) = reading.waiting, admit(entry, steps, reading) {
                    reading.last = TruncationPoint(index: entry.index, term: entry.term)
                    (timeMs, hasRounds, isAdvancing) = (max(timeMs, entry.time), hasRounds || !steps.isEmpty, true)
                    hasEtcd = hasEtcd || entry.hasRequest { $0.first == Operation.etcdWrite.rawValue }
                    try load(reading)
                }
            }
            if closed != before { isAdvancing = true }
        }
        for reading in all {
            guard let first = reading.waiting?.entry else { continue }
            var wanted = first.index
            while let entry = try next(reading, after: wanted) { wanted = entry.index }
            shortfalls.append(Shortfall(group: reading.group, timeMs: first.time, wanted: wanted))
        }
    }

    /// Reads nothing beyond a bounding index, so that later damage causes no error.
    private func next(_ reading: Reading, after index: LogIndex) throws(BackupError) -> Entry? {
        guard index < .max, bound.mayInclude(index + 1, of: reading.group), let entry = try reading.cursor.next()
        else { return nil }
        return bound.includes(entry, of: reading.group) ? entry : nil
    }

    private func load(_ reading: Reading) throws(BackupError) {
        reading.waiting = nil
        guard let entry = try next(reading, after: reading.last.index) else { return }
        guard RecoveryTerms.recoveries(before: entry.term) == RecoveryTerms.recoveries(before: reading.last.term) else {
            throw BackupError(
                .usage,
                "group \(reading.group) was recovered at \(backupTimeText(entry.time)), so its later log does not"
                    + " continue this backup: restore to an earlier time, or use a newer backup"
            )
        }
        reading.waiting = (entry, entry.roundSteps)
    }

    private func hasRead(_ index: LogIndex, of group: UInt32) -> Bool { index <= readings[group]?.last.index ?? 0 }

    /// Whether the cut has all causes of an entry; if so, records the rounds that the entry closes.
    private mutating func admit(_ entry: Entry, _ steps: [Step], _ reading: Reading) -> Bool {
        if let freeze = reading.arrivals[entry.index] { return hasRead(freeze.index, of: freeze.group) }
        guard !steps.isEmpty, !ignoresRounds else { return true }
        let coordinator = routes[0]?.stays.first { $0.group == reading.group && $0.owns(at: entry.index) }
        var newest = closed
        for (epoch, command) in steps where command.round > newest {
            let isServed = coordinator?.serves(epoch, at: entry.index) == true
            switch command.step {
            case .finish(.some):
                guard coordinator != nil else { return false }
                // This is the log of shard 0, so the decision precedes this entry, even if it followed an ignored
                // freeze.
                newest = command.round
            case .resolve where isServed: newest = command.round
            case .decide(let shares) where coordinator != nil:
                // Close the older rounds even if this decision has to wait. In other logs, this round's locks may
                // follow the older rounds' writes, which would otherwise wait too.
                if isServed, newest == closed { closed = max(closed, command.round.previous) }
                // Wait also for the shards that the round only read, because the round's writes depend on their data.
                let hasWrites = shares.contains { $0.writes != nil }
                guard !hasWrites || shares.allSatisfy({ hasLocks($0, of: command.round) }) else { return false }
                // Shard 0 may have refused this decision. The round is closed either way.
                if isServed { newest = command.round }
            default: break
            }
        }
        closed = max(closed, newest)
        return true
    }

    private func hasLocks(_ share: RoundCommand.Share, of round: RoundID) -> Bool {
        let (shard, group) = (share.shard.rawValue, share.group.rawValue)
        guard let route = routes[shard] else { return false }
        let isOnRoute = route.stays.contains {
            $0.group == group && ($0.arrival == nil || $0.start <= share.index) && share.index <= $0.end
        }
        // Otherwise the shard was locked in a group that it had left before its capture, or beyond its route's end.
        return isOnRoute ? hasRead(share.index, of: group) : capturedRounds[shard] ?? RoundID() >= round
    }
}

extension RoundID {
    fileprivate var previous: RoundID { RoundID(generation: generation, counter: max(counter, 1) - 1) }
}

import KVBase
import KVReplication
import KVShard

/// Chooses where to cut the groups' logs, so that no transaction across groups is restored in part.
///
/// The log of shard 0 is cut first, which settles the rounds that count as decided. Every other log must then
///
/// 1. include the locks and parts of those rounds, so that the restored cluster can finish them, and
/// 2. end before the first writes of a later round.
///
/// The bounds never cross: those locks were committed before shard 0's last entry, and those writes after it.
struct RoundCut {
    /// One group's saved log.
    struct Log {
        let group: BackupManifest.Group
        /// The last entry that is restored in any case.
        let start: TruncationPoint
        /// Where the log would be cut if there were no transactions.
        let wanted: LogIndex
        /// The last entry that can be restored.
        var limit: LogIndex
    }

    /// Visits a group's entries after an index, until the visitor returns false.
    typealias Reader = (_ group: UInt32, _ after: LogIndex, (Entry) -> Bool) throws(BackupError) -> Void

    private(set) var lastEntries: [UInt32: TruncationPoint] = [:]
    /// A committed round is decided within the cut if and only if it is not newer than this one.
    private(set) var closed: RoundID
    /// The latest time among the entries that the cut adds to the logs' starts.
    private(set) var timeMs: UInt64 = 0
    /// Whether those entries include a step of a round.
    private(set) var hasRounds = false
    /// The index that each group must reach.
    private var needed: [UInt32: LogIndex] = [:]

    /// `closed` is the value of that property at the logs' starts.
    static func find(in logs: [Log], closed: RoundID, read: Reader) throws(BackupError) -> RoundCut {
        var logs = logs.filter(\.group.hasCoordinator) + logs.filter { !$0.group.hasCoordinator }
        while true {
            var (cut, isWhole) = (RoundCut(closed: closed), true)
            for (position, log) in logs.enumerated() {
                let last = try cut.advance(through: log, among: logs, read)
                // A shard move came before the locks, so the next attempt leaves out their decision.
                if last < cut.needed[log.group.group, default: 0] { (logs[position].limit, isWhole) = (last, false) }
            }
            if isWhole { return cut }
        }
    }

    private init(closed: RoundID) { self.closed = closed }

    private mutating func advance(through log: Log, among logs: [Log], _ read: Reader) throws(BackupError) -> LogIndex {
        let goal = max(log.wanted, needed[log.group.group, default: 0])
        var last = log.start
        if goal > last.index {
            try read(log.group.group, last.index) { entry in
                guard let longer = adding(entry, of: log.group, among: logs) else { return false }
                (self, last) = (longer, TruncationPoint(index: entry.index, term: entry.term))
                return entry.index < goal
            }
        }
        lastEntries[log.group.group] = last
        return last.index
    }

    /// The cut with one more entry; nil if the group's log must end before that entry.
    private func adding(_ entry: Entry, of group: BackupManifest.Group, among logs: [Log]) -> RoundCut? {
        guard group.move(in: entry) == nil else { return nil }
        var cut = self
        cut.timeMs = max(timeMs, entry.time)
        for command in Self.steps(in: entry, of: group) {
            cut.hasRounds = true
            guard command.round > cut.closed else { continue }
            switch command.step {
            case .finish(.some) where !group.hasCoordinator: return nil
            case .resolve: cut.closed = command.round
            case .decide(let shares):
                // Shard 0 may have refused this decision. The round is closed either way, and extra locks do no harm.
                cut.closed = command.round
                if shares.contains(where: { $0.writes != nil }), !cut.require(shares, in: logs) { return nil }
            default: break
            }
        }
        return cut
    }

    /// Adds the bounds of a decision; false if the saved logs lack any of its locks.
    ///
    /// Shards that the round only read count too, because its writes depend on their data.
    private mutating func require(_ shares: [RoundCommand.Share], in logs: [Log]) -> Bool {
        for share in shares {
            guard let log = logs.first(where: { $0.group.group == share.group.rawValue }),
                log.group.tablet(of: share.shard) != nil, share.index <= log.limit
            else { return false }
            needed[log.group.group] = max(share.index, needed[log.group.group, default: 0])
        }
        return true
    }

    /// An entry's steps of rounds, without those that its shards ignore because of an outdated epoch.
    private static func steps(in entry: Entry, of group: BackupManifest.Group) -> [RoundCommand] {
        guard entry.kind == .commands else { return [] }
        return entry.payload.withUnsafeBytes { payload in
            var (reader, steps) = (EntryReader(payload), [RoundCommand]())
            // A malformed entry is reported when it is applied.
            while let command = try? reader.next() {
                guard let step = RoundCommand(request: command.request(in: payload)),
                    group.tablet(of: command.shard)?.epoch == command.epoch.rawValue
                else { continue }
                steps.append(step)
            }
            return steps
        }
    }
}

extension BackupManifest.Group {
    package var hasCoordinator: Bool { tablet(of: ShardID(0)) != nil }

    /// The last entry that every restore includes.
    var earliestCut: TruncationPoint { TruncationPoint(index: tail?.index ?? index, term: tail?.term ?? term) }

    func tablet(of shard: ShardID) -> BackupManifest.Tablet? { tablets.first { $0.shard == shard.rawValue } }

    /// The entry's step of a shard move, if the backup has that shard in this group.
    func move(in entry: Entry) -> ShardOrderEntry? {
        guard entry.kind == .commands, let order = ShardOrderEntry(entry.payload) else { return nil }
        return tablet(of: order.shard) == nil ? nil : order
    }
}

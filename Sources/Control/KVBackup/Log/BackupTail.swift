package import KVAdminModel
package import KVBase
package import KVReplication
import KVShard

/// Saves the short piece of log that brings the snapshots of a backup's groups to one consistent state.
///
/// Once all snapshots exist, each log is read to its end. The logs then have the cause of everything in any snapshot.
/// The caller does the fetching:
///
///     while let (group, index) = tail.nextRead { try tail.add(readLog(group, from: index)) }
package struct BackupTail: Sendable {
    /// The logs do not continue the snapshots, so the backup must start again.
    package struct Interruption: Error, CustomStringConvertible {
        package let description: String
    }

    private let folder: BackupFolder
    private let snapshots: [HeldSnapshot]
    /// All captured groups, in the order in which their logs are read.
    private let groups: [HeldSnapshot.Group]
    /// The backup without its files.
    private var outline: BackupManifest
    /// The saved files; nil if the backup needs no log.
    package private(set) var files: [BackupLogIndex.File]?
    private var completeCount = 0
    /// The index to read up to: the end of the current group's log when it was first read.
    private var goal: LogIndex?

    package init(_ snapshots: [HeldSnapshot], isStale: Bool, for writer: BackupWriter, bugs: PlantedBugs = []) {
        (folder, self.snapshots, groups) = (writer.folder, snapshots, snapshots.flatMap(\.groups))
        outline = BackupManifest(snapshots, createdAtMs: 0) { _, _ in [] }
        let isOneMoment = outline.groups.count == 1 || snapshots.allSatisfy(\.fenced)
        outline.noteRounds(of: snapshots, isWhole: isOneMoment || !isStale)
        let hasMoved = groups.reduce(0) { $0 + $1.tablets.count } > outline.shardCount
        if outline.rounds != nil || hasMoved, !isOneMoment, !isStale, !bugs.contains(.backsUpAcrossRound) { files = [] }
    }

    /// The entries to fetch next; nil once the tail is complete.
    package var nextRead: (group: UInt32, from: LogIndex)? {
        guard files != nil, completeCount < groups.count else { return nil }
        return (groups[completeCount].group, lastIndex(of: groups[completeCount]) + 1)
    }

    /// Saves a node's answer to `nextRead`.
    /// - Throws: `Interruption` or `BackupError`.
    package mutating func add(_ piece: LogPiece) throws {
        let group = groups[completeCount]
        let end = goal ?? piece.applied
        if !piece.bytes.isEmpty {
            let term = try RetainedLog.entries(piece.bytes, GroupID(group.group)).last?.term ?? group.term
            guard RecoveryTerms.recoveries(before: term) == RecoveryTerms.recoveries(before: group.term) else {
                throw Interruption(description: "group \(group.group) was recovered during the backup")
            }
            let file = try RetainedLog(folder, group.group).write([piece.bytes], from: lastIndex(of: group) + 1)
            files?.append(file)
        } else if lastIndex(of: group) < end {
            throw Interruption(description: "the node did not supply the log of group \(group.group)")
        }
        (goal, completeCount) = lastIndex(of: group) < end ? (end, completeCount) : (nil, completeCount + 1)
        if completeCount == groups.count { try cut() }
    }

    /// Records in the manifest how far every restore must replay the log.
    package func describe(in manifest: inout BackupManifest) {
        precondition(nextRead == nil, "the tail is incomplete")
        (manifest.includesEtcd, manifest.rounds, manifest.tail) = (outline.includesEtcd, outline.rounds, outline.tail)
        for (position, group) in manifest.groups.enumerated() {
            manifest.groups[position].tail = outline.groups.first { $0.group == group.group }?.tail
        }
    }

    private func lastIndex(of group: HeldSnapshot.Group) -> LogIndex {
        files?.last { $0.group == group.group }?.last ?? group.index
    }

    private mutating func cut() throws {
        let log = SavedLog(folder, files ?? [])
        let routes = ShardRoute.all(of: outline, try log.orders())
        // A frozen shard may already be serving in a group that was not captured, and other snapshots may depend on its
        // writes there.
        if let route = routes.first(where: { $0.last.freeze != nil }) {
            throw Interruption(description: "shard \(route.shard) moved during the backup")
        }
        let ends = Dictionary(groups.map { ($0.group, lastIndex(of: $0)) }, uniquingKeysWith: max)
        try outline.setTail(in: log, routes, through: ends, snapshots)
    }
}

extension BackupManifest {
    /// Records the state of transactions as of the capture of shard 0, if any have run.
    mutating func noteRounds(of snapshots: [HeldSnapshot], isWhole: Bool) {
        guard snapshots.contains(where: \.hasRounds) else { return }
        let closed = Self.lastRounds(in: snapshots)[0] ?? RoundID()
        rounds = Rounds(generation: closed.generation, counter: closed.counter, whole: isWhole)
    }

    /// Sets the tail to the last consistent state within `ends`, which were read after all groups were captured.
    mutating func setTail(
        in log: SavedLog,
        _ routes: [ShardRoute],
        through ends: [UInt32: LogIndex],
        _ snapshots: [HeldSnapshot]
    ) throws(BackupError) {
        let captured = Self.lastRounds(in: snapshots)
        let cut = try ConsistentCut(of: log, self, routes, within: .indexes(ends), capturedRounds: captured)
        var lastEntries = cut.lastEntries
        for (position, group) in groups.enumerated() {
            guard let last = lastEntries.removeValue(forKey: group.group), last.index >= group.index else {
                throw BackupError(
                    .damage,
                    "the saved logs lack entries on which the snapshot of group \(group.group) depends; use another backup"
                )
            }
            groups[position].tail = Position(index: last.index, term: last.term)
        }
        if rounds != nil || cut.hasRounds {
            rounds = Rounds(
                generation: cut.closed.generation,
                counter: cut.closed.counter,
                whole: true,
                timeMs: cut.timeMs
            )
        }
        let indexes = cut.lastEntries.mapValues(\.index)
        let hasMoves = routes.contains { $0.leaves(within: indexes) }
        let needsTail = rounds == nil || hasMoves
        if cut.hasEtcd { includesEtcd = true }
        guard needsTail else { return }
        let visited = Set(routes.flatMap { $0.stays(within: indexes) }.map(\.group))
        let others = lastEntries.filter { visited.contains($0.key) }.ordered { $0.key < $1.key }
        tail = Tail(timeMs: cut.timeMs, groups: others.map { .init(group: $0, index: $1.index, term: $1.term) })
    }

    /// The last round of each shard's newest copy.
    private static func lastRounds(in snapshots: [HeldSnapshot]) -> [UInt32: RoundID] {
        let coverage = ShardCoverage(snapshots)
        var rounds: [UInt32: RoundID] = [:]
        for group in snapshots.flatMap(\.groups) {
            for tablet in group.tablets where coverage.group(of: tablet.shard) == group.group {
                rounds[tablet.shard] = tablet.lastRound.map { RoundID(generation: $0.generation, counter: $0.counter) }
            }
        }
        return rounds
    }

    /// The last entry of each group that every restore includes.
    package var earliestCut: [UInt32: TruncationPoint] {
        var cut: [UInt32: TruncationPoint] = [:]
        for end in tail?.groups ?? [] { cut[end.group] = TruncationPoint(index: end.index, term: end.term) }
        for group in groups {
            cut[group.group] = TruncationPoint(
                index: group.tail?.index ?? group.index,
                term: group.tail?.term ?? group.term
            )
        }
        return cut
    }

    /// The latest logged time that every restore includes, in milliseconds since 1970.
    package var timeMs: UInt64 {
        groups.flatMap(\.tablets).map(\.loggedTimeMs).reduce(max(rounds?.timeMs ?? 0, tail?.timeMs ?? 0), max)
    }
}

extension BackupManifest.Rounds {
    var closed: RoundID { RoundID(generation: generation, counter: counter) }
}

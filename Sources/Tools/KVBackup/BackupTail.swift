package import KVAdminModel
package import KVBase
import KVReplication
import KVShard

/// Saves the short piece of log that completes the transactions between the snapshots of a backup's groups.
///
/// Once all snapshots exist, shard 0's log is read to its end. It then has the decision for every write in any snapshot.
/// The other logs are read afterwards, so they have the locks of all those decisions. The caller does the fetching:
///
///     while let (group, index) = tail.nextRead { try tail.add(readLog(group, from: index)) }
package struct BackupTail: Sendable {
    /// The logs do not continue the snapshots, so the backup must start again.
    package struct Interruption: Error, CustomStringConvertible {
        package let description: String
    }

    private let folder: BackupFolder
    /// The snapshots' groups without their files, in the order in which their logs are read.
    private var groups: [BackupManifest.Group]
    private var rounds: BackupManifest.Rounds?
    /// The saved files; nil if the backup needs no log.
    package private(set) var files: [BackupLogIndex.File]?
    private var completeCount = 0
    /// The end of the current group's log at its first read.
    private var goal: LogIndex?

    package init(_ snapshots: [HeldSnapshot], isStale: Bool, for writer: BackupWriter, bugs: PlantedBugs = []) {
        folder = writer.folder
        let coverage = ShardCoverage(snapshots)
        let held = snapshots.flatMap(\.groups)
        let all = held.map { BackupManifest.Group($0, coverage) }.filter { !$0.tablets.isEmpty }
        groups = all.filter(\.hasCoordinator) + all.filter { !$0.hasCoordinator }
        guard snapshots.contains(where: \.hasRounds) else { return }
        let closed = held.first { $0.group == coverage.group(of: 0) }?.tablets.first { $0.shard == 0 }?.lastRound
        let isOneMoment = all.count == 1 || snapshots.allSatisfy(\.fenced)
        rounds = .init(
            generation: closed?.generation ?? 0,
            counter: closed?.counter ?? 0,
            whole: isOneMoment || !isStale
        )
        if !isOneMoment, !isStale, !bugs.contains(.backsUpAcrossRound) { files = [] }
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
            for entry in try RetainedLog.entries(piece.bytes, GroupID(group.group)) { try Self.check(entry, of: group) }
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
        guard let rounds else { return }
        (manifest.format, manifest.rounds) = (BackupManifest.formatWithRounds, rounds)
        for (position, group) in manifest.groups.enumerated() {
            manifest.groups[position].tail = groups.first { $0.group == group.group }?.tail
        }
    }

    private func lastIndex(of group: BackupManifest.Group) -> LogIndex {
        files?.last { $0.group == group.group }?.last ?? group.index
    }

    private static func check(_ entry: Entry, of group: BackupManifest.Group) throws(Interruption) {
        if let order = group.move(in: entry) {
            throw Interruption(description: "shard \(order.shard) moved during the backup")
        }
        guard RecoveryTerms.recoveries(before: entry.term) == RecoveryTerms.recoveries(before: group.term) else {
            throw Interruption(description: "group \(group.group) was recovered during the backup")
        }
    }

    private mutating func cut() throws {
        guard let closed = rounds?.closed, let files else { return }
        let logs = groups.map {
            RoundCut.Log(group: $0, start: $0.earliestCut, wanted: lastIndex(of: $0), limit: lastIndex(of: $0))
        }
        let cut = try RoundCut.find(in: logs, closed: closed) { group, index, visit throws(BackupError) in
            try RetainedLog(folder, group).forEachEntry(in: files, after: index) { visit($0) }
        }
        // No decision may be left out, because a snapshot may already hold its writes.
        guard cut.lastEntries[groups[0].group]?.index == logs[0].wanted else {
            throw Interruption(description: "a shard moved between the snapshots of two groups")
        }
        rounds = .init(generation: cut.closed.generation, counter: cut.closed.counter, whole: true, timeMs: cut.timeMs)
        for (position, group) in groups.enumerated() {
            groups[position].tail = cut.lastEntries[group.group].map { .init(index: $0.index, term: $0.term) }
        }
    }
}

extension BackupManifest.Rounds {
    var closed: RoundID { RoundID(generation: generation, counter: counter) }
}

import KVBackup
import KVBase

/// Decides which node ships which part of the log in a round, what the round proves, and when the chain is broken.
struct LogPlanner {
    /// Entries are lost to the backup, so a new chain must start.
    struct Gap: Error, Equatable {
        let reason: String
    }

    struct Outcome: Equatable {
        /// The position after the round; nil if the round achieved nothing.
        var position: LogPosition?
        var isWhole = false
        /// Whether another round would get further immediately.
        var hasBacklog = false
        /// Why a group's log could not be read.
        var problem: String?
    }

    /// How long to wait for a replica that is down, if no other replica has the next entry.
    static let patienceMs: UInt64 = 30_000

    /// Nil until a chain has started.
    private(set) var position: LogPosition?
    private var sources = BackupSources(preferring: .followers)
    /// The replicas that lack the entry after a group's cursor.
    private var lacking: [UInt32: (nodes: Set<String>, sinceMs: UInt64)] = [:]
    /// The groups whose log is known to continue the saved log, which need not be compared again.
    private var compared: Set<UInt32> = []

    init(at position: LogPosition? = nil) { self.position = position }

    /// The logs that each node must ship in the next round.
    func plan(_ picture: ClusterPicture, nowMs: UInt64) throws(Gap) -> [String: [LogRead]] {
        try checkRemovedGroups(picture)
        var replicas: [BackupSources.Replica] = []
        for (id, group) in picture.groups.ordered(by: { $0.key < $1.key }) {
            if let (nodes, sinceMs) = lacking[id], !group.nodes.isEmpty {
                let isWaitOver = nowMs >= sinceMs + Self.patienceMs
                guard !nodes.isSuperset(of: isWaitOver ? picture.reachable(id) : group.nodes) else {
                    throw Gap(
                        reason: "no running node had the log of group \(id) after index \(cursor(of: id).index);"
                            + " log.retain sets how long nodes keep it"
                    )
                }
            }
            replicas += picture.reachable(id).filter { lacking[id]?.nodes.contains($0) != true }
                .map { picture.replica(of: id, on: $0) }
        }
        return sources.choose(among: replicas).mapValues { groups in
            groups.map { id in
                let saved = position == nil ? nil : cursor(of: id)
                return LogRead(group: id, after: saved?.index, checksum: compared.contains(id) ? nil : saved?.checksum)
            }
        }
    }

    /// Describes the conflict if the saved log has an entry that this cluster never had.
    ///
    /// Only a recovery takes an applied entry away. Without one, the saved log is that of a cluster with the same past.
    func conflict(with answers: [UInt32: (node: String, progress: LogProgress)]) -> String? {
        for (id, answer) in answers.ordered(by: { $0.key < $1.key }) {
            let saved = cursor(of: id)
            guard case .shipped(let last, let end, let recoveries, _, let checksum) = answer.progress,
                recoveries == saved.recoveries
            else { continue }
            let differs = last == saved.index && checksum != nil && saved.checksum != nil && checksum != saved.checksum
            guard differs || end < saved.index else { continue }
            return "the saved log of group \(id) has entries that this cluster lacks, so the backups have stopped."
                + " This cluster runs on older copies of the data directories, or a copy has written to the"
                + " destination: schedule another folder or prefix"
        }
        return nil
    }

    /// Makes later rounds prefer other nodes.
    mutating func noteFailure(of node: String) { sources.noteFailure(of: node) }

    /// Judges the nodes' answers, by group; the position changes only with `advance`.
    mutating func conclude(
        _ answers: [UInt32: (node: String, progress: LogProgress)],
        _ picture: ClusterPicture,
        nowMs: UInt64
    ) throws(Gap) -> Outcome {
        var next = position ?? LogPosition()
        (next.cursors, next.nextGroup) = ([], picture.nextGroup)
        var outcome = Outcome(isWhole: true)
        for (id, group) in picture.groups.ordered(by: { $0.key < $1.key }) {
            var cursor = cursor(of: id)
            let isUnused = !group.isOwner && !group.isTarget
            cursor.isEmpty = cursor.isEmpty && isUnused && position != nil && !mayHaveMovedTwice(picture)
            var problem: String?
            switch answers[id] {
            case (_, .shipped(let last, let end, let recoveries, let entryTimeMs, let checksum))?:
                guard recoveries == cursor.recoveries ?? recoveries, end >= cursor.index else {
                    throw Gap(reason: "group \(id) was recovered, so its log does not continue the saved log")
                }
                compared.insert(id)
                if last != cursor.index || checksum != nil { cursor.checksum = checksum }
                (cursor.index, cursor.recoveries, lacking[id]) = (last, recoveries, nil)
                next.entryTimeMs = max(next.entryTimeMs, entryTimeMs)
                cursor.isEmpty = isUnused && last >= end
                if last < end { (outcome.isWhole, outcome.hasBacklog) = (false, true) }
            case (let node, .lacking)?:
                if lacking[id, default: ([], nowMs)].nodes.insert(node).inserted { outcome.hasBacklog = true }
                if !cursor.isEmpty { outcome.isWhole = false }
            case (let node, .failed(let text))?:
                sources.noteFailure(of: node)
                problem = "node \(node) cannot read the log of group \(id): \(text)"
            case nil: problem = "no connected node has the log of group \(id); see 'kvctl status'"
            }
            // An empty group has no writes to miss. It may be new, and still electing its leader.
            if let problem, !cursor.isEmpty { (outcome.isWhole, outcome.problem) = (false, problem) }
            next.cursors.append(cursor)
        }
        if outcome.isWhole { next.epochs = picture.epochs }
        if outcome.isWhole || (position != nil && next.cursors != position?.cursors) { outcome.position = next }
        return outcome
    }

    /// Records that a round's mark is stored.
    mutating func advance(to position: LogPosition) { self.position = position }

    /// Starts a new chain at the logs' ends.
    mutating func restart() { (position, lacking) = (nil, [:]) }

    /// A new group's log is shipped from its first entry.
    private func cursor(of group: UInt32) -> LogPosition.Cursor {
        position?.cursors.first { $0.group == group } ?? LogPosition.Cursor(group: group)
    }

    /// Whether a shard may have entered and left a group since the last whole round.
    private func mayHaveMovedTwice(_ picture: ClusterPicture) -> Bool {
        let known = position?.epochs ?? []
        let changed = zip(known, picture.epochs).filter { $0 != $1 }
        guard let lowest = changed.map(\.0).min() else { return false }
        // Each new shard was split off one of the changed shards. The split itself used one epoch, so allow one more.
        return changed.contains { $1 > $0 &+ 1 } || picture.epochs.dropFirst(known.count).contains { $0 > lowest &+ 2 }
    }

    /// Throws if a group was removed while its unshipped entries may have concerned a shard.
    ///
    /// The log of a removed group is gone, so those entries can no longer be shipped.
    private func checkRemovedGroups(_ picture: ClusterPicture) throws(Gap) {
        guard let position else { return }
        let unseen = (position.nextGroup..<max(position.nextGroup, picture.nextGroup)).map(cursor)
        for cursor in position.cursors + unseen where picture.groups[cursor.group] == nil {
            guard !cursor.isEmpty || mayHaveMovedTwice(picture) else { continue }
            throw Gap(reason: "group \(cursor.group) was removed before the end of its log was saved")
        }
    }
}

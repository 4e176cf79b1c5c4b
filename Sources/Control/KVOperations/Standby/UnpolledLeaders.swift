import KVBase

/// The leaders of an older release that a standby replica has not followed yet.
///
/// They cannot answer a `HistoryCheck`. Instead, a poll must confirm a commit index that reaches the replica's.
struct UnpolledLeaders {
    struct Verdict {
        let group: GroupID
        let node: NodeID
        /// The replica's commit index when the wait began.
        let index: LogIndex
        let isBehind: Bool
    }

    private var waits: [GroupID: (node: NodeID, since: UInt64, index: LogIndex)] = [:]

    var isEmpty: Bool { waits.isEmpty }

    /// Does nothing if the node waits for this group already.
    mutating func add(_ node: NodeID, of group: GroupID, at index: LogIndex, now: UInt64) {
        if waits[group]?.node != node { waits[group] = (node, now, index) }
    }

    mutating func remove(_ group: GroupID) { waits[group] = nil }

    mutating func remove(_ node: NodeID) { waits = waits.filter { $0.value.node != node } }

    /// Judges the leaders whose wait began before the poll did.
    func verdicts(by indexes: [GroupID: LogIndex], askedAt: UInt64) -> [Verdict] {
        waits.ordered { $0.key < $1.key }.compactMap { group, wait in
            guard wait.since < askedAt, let confirmed = indexes[group] else { return nil }
            return Verdict(group: group, node: wait.node, index: wait.index, isBehind: confirmed < wait.index)
        }
    }
}

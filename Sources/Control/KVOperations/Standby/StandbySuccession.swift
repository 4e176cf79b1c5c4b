import KVBase

/// Decides which standby replica takes a leaving one's place, and when a node's point no longer needs the leaving one.
///
/// See docs/design/recovery-point.md#passing-the-point-on.
struct StandbySuccession {
    let roster: StandbyRoster
    let progress: StandbyProgress
    /// The nodes that have not been heard for some seconds.
    let silentNodes: Set<NodeID>

    /// The most advanced replica that takes the place of a leaving one; nil unless it has data, and its node answers.
    func successor(in group: GroupID) -> StandbyProgress.Replica? {
        guard let outgoing = roster.groups[group]?.outgoing, !outgoing.isEmpty else { return nil }
        let best = progress.best(of: group) { node in
            !silentNodes.contains(node) && !outgoing.contains { $0.node == node }
        }
        return best?.news.prefix.index ?? 0 > 0 ? best : nil
    }

    /// The groups that keep the standby from reaching a goal, in ascending order.
    ///
    /// A leaving replica stops counting while it has a successor. The point then waits for the successor, which could
    /// otherwise never be sure to have it.
    func groups(behind goal: RecoveryPoint) -> [GroupID] {
        goal.indexes.filter { group, index in
            !progress.has(index, of: group) || successor(in: group)?.news.prefix.index ?? .max < index
        }.keys.ordered()
    }

    /// The leaving replicas on which a node with this point does not depend, now or later.
    func releasedReplicas(for point: RecoveryPoint?) -> [GroupID: [ReplicaID]] {
        var released: [GroupID: [ReplicaID]] = [:]
        for (group, seats) in roster.groups {
            guard let index = successor(in: group)?.news.prefix.index, index >= point?.indexes[group] ?? 0
            else { continue }
            released[group] = seats.outgoing.map(\.replica)
        }
        return released
    }
}

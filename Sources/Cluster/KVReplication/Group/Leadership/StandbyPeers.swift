import KVBase
import KVRaft

/// A group's standby replicas, as another replica sees them; see "Standby replicas" in docs/design/core.md.
///
/// This struct only wraps the replica.
struct StandbyPeers {
    private let group: GroupReplica

    init(of group: GroupReplica) { self.group = group }

    /// Whether `replica` is another replica that does not vote, and is on a standby node.
    func contains(_ replica: ReplicaID) -> Bool {
        guard !group.host.standbyNodes.isEmpty, replica != group.replica else { return false }
        return group.node(of: replica).map(group.host.standbyNodes.contains) == true
            && group.core.peek { $0.configuration.isLearner(replica) }
    }

    var all: [ReplicaID] {
        group.host.standbyNodes.isEmpty ? [] : group.core.peek { $0.configuration.replicas }.filter(contains)
    }

    /// As leader: the standby replicas that cannot take entries now, because they are silent or their disk is full.
    var stalled: [ReplicaID] {
        guard !group.host.standbyNodes.isEmpty, let term = group.leaderTerm else { return [] }
        let now = group.host.clock.monotonicNanoseconds
        return all.filter { group.standings.isSilent($0, at: now) || term.followerDisks.full.contains($0) }
    }

    /// As leader: whether a replica lacks entries, or was last told that it is behind.
    func isBehind(_ replica: ReplicaID) -> Bool {
        let last = group.core.log.lastIndex
        return group.standings.shortfalls?.contains { $0.replica == replica } == true
            || group.progress.contains { $0.replica == replica && ($0.state != .replicate || $0.match < last) }
    }
}

package import KVBase
package import KVController
package import KVReplication

// The simulator checks its invariants through these properties. Read them on the home scheduler.

extension Node {
    /// The state of group 0, as far as this node has applied it.
    package var controllerState: ControllerState { controller.state }

    /// The replicas on this node, in the order of their groups.
    package var hostedReplicas: [GroupReplica] { groups.sorted }

    /// This node's replica of a group.
    package func hostedReplica(of group: GroupID) -> GroupReplica? { groups[group] }

    /// Sees each replica as it stops for deletion; for tests.
    package var onReplicaDeleted: ((GroupID, ReplicaID) -> Void)? {
        get { replicaKeeper.onReplicaDeleted }
        set { replicaKeeper.onReplicaDeleted = newValue }
    }

    /// The groups that this node leads, and the terms.
    ///
    /// Home scheduler.
    package var reigns: [(group: GroupID, term: Term)] {
        groups.sorted.filter(\.isLeader).map { ($0.id, $0.term) }
    }

    /// What this node serves as leader: each shard with its epoch, and the group.
    ///
    /// Home scheduler.
    package var servedShards: [(shard: ShardID, epoch: Epoch, group: GroupID)] {
        groups.sorted.filter { $0.isLeader && $0.id != .controller }.flatMap { group in
            group.tablets.filter { !$0.isFrozen }.map { ($0.shard, $0.presentEpoch, group.id) }
        }
    }

    /// Whether a shard is on its way, or what it left behind is not let go yet.
    package var hasMovingShards: Bool { groups.mayHaveMovingShards }

    /// What each group's log holds, and its vote in that term: between `open` and `start` what was found on the disk.
    package var logs: [(group: GroupID, term: Term, vote: ReplicaID?, lastIndex: LogIndex)] {
        groups.sorted.map { ($0.id, $0.term, $0.vote, $0.lastIndex) }
    }

    /// Groups whose state here is void until a snapshot took its place, and why.
    package var quarantines: [(group: GroupID, reason: String)] {
        groups.sorted.compactMap { group in group.quarantine.map { (group.id, $0) } }
    }

    /// Groups that take no further part on this node before it is started anew, and why.
    package var stops: [(group: GroupID, reason: String)] {
        groups.sorted.compactMap { group in group.stopReason.map { (group.id, $0) } }
    }

    /// Whether opening the log truncated a torn write.
    package var hasTruncatedTornTail: Bool { storage.hasTruncatedTornTail }

    /// The feature level that the cluster uses.
    package var clusterFeatureLevel: UInt32 { controller.state.featureLevel }

    /// How often leadership was given away since the own disk did not follow.
    package var stepsAway: Int { groups.sorted.reduce(0) { $0 + Int($1.stepsAway) } }

    /// How many reads were served by lease since the process started.
    package var leaseReads: Int { groups.sorted.reduce(0) { $0 + Int($1.leaseReads) } }

    /// How many jobs the groups gave to their loops since the process started.
    package var loopJobs: Int { groupLoops?.counters.reduce(0) { $0 + Int($1.jobs) } ?? 0 }

    /// How many blocks came from the system's cache since the process started.
    package var inlineReads: Int { Int(storage.shared.blockCache.inlineReads) }

    /// How many replicas were rebuilt since the process started.
    package var rebuilds: Int { groups.sorted.reduce(0) { $0 + Int($1.rebuilds) } }

    /// The applied index of each group, in the order of ids.
    package var appliedIndexes: [LogIndex] { groups.sorted.map(\.appliedIndex) }

    /// The first index that each group's log still has, in the order of ids.
    package var firstIndexes: [LogIndex] { groups.sorted.map(\.firstIndex) }

    /// The commit index of each group, in the order of ids.
    package var commitIndexes: [LogIndex] { groups.sorted.map(\.commitIndex) }

    /// One line for a failed test.
    package var summary: String {
        groups.sorted.map { group in
            "group \(group.id) \(group.role) term \(group.term) leader \(group.leaderNode.map { "\($0)" } ?? "-")"
                + " commit \(group.commitIndex) applied \(group.appliedIndex) last \(group.lastIndex)"
                + (group.stopReason.map { " stopped: \($0)" } ?? "")
        }.joined(separator: "; ") + (lifecycle.isFormed ? "" : "; not formed")
    }
}

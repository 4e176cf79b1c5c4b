package import KVBase
package import KVController
import KVNodeCore
import KVOperations
package import KVReplication
import KVRouting

// The simulator checks its invariants through these properties. Read them on the home scheduler.

extension Node {
    /// The state of group 0, as far as this node has applied it.
    package var controllerState: ControllerState { core.controller.state }

    /// The replicas on this node, in the order of their groups.
    package var hostedReplicas: [GroupReplica] { core.groups.sorted }

    package func hostedReplica(of group: GroupID) -> GroupReplica? { core.groups[group] }

    /// A test hook that is called when a replica stops in order to be deleted.
    package var onReplicaDeleted: ((GroupID, ReplicaID) -> Void)? {
        get { control.replicaKeeper.onReplicaDeleted }
        set { control.replicaKeeper.onReplicaDeleted = newValue }
    }

    /// The groups that this node leads, each with its current term.
    ///
    /// Read this property only on the home scheduler.
    package var reigns: [(group: GroupID, term: Term)] {
        core.groups.sorted.filter(\.isLeader).map { ($0.id, $0.term) }
    }

    /// The shards that this node serves as leader.
    package var servedShards: [(shard: ShardID, epoch: Epoch, group: GroupID)] {
        core.groups.sorted.filter { $0.isLeader && $0.id != .controller }.flatMap { group in
            group.tablets.filter { !$0.isFrozen }.map { ($0.shard, $0.presentEpoch, group.id) }
        }
    }

    /// Whether a shard is moving, or its old tablet has not been released yet.
    package var hasMovingShards: Bool { core.groups.mayHaveMovingShards }

    /// Each group's term, vote and last index; before `start`, these are the values recovered from disk.
    package var logs: [(group: GroupID, term: Term, vote: ReplicaID?, lastIndex: LogIndex)] {
        core.groups.sorted.map { ($0.id, $0.term, $0.vote, $0.lastIndex) }
    }

    /// The groups whose local replica waits to be rebuilt from a snapshot, with the reasons.
    package var quarantines: [(group: GroupID, reason: String)] {
        core.groups.sorted.compactMap { group in group.quarantine.map { (group.id, $0) } }
    }

    /// The groups whose local replica has stopped until the node restarts, with the reasons.
    package var stops: [(group: GroupID, reason: String)] {
        core.groups.sorted.compactMap { group in group.stopReason.map { (group.id, $0) } }
    }

    /// Whether opening the log truncated a torn write.
    package var hasTruncatedTornTail: Bool { core.storage.hasTruncatedTornTail }

    package var clusterFeatureLevel: UInt32 { core.controller.state.featureLevel }

    /// How often this node gave up leadership because of its own health, such as a slow disk.
    package var stepsAway: Int { core.groups.sorted.reduce(0) { $0 + Int($1.stepsAway) } }

    /// How many reads were served by lease since the process started.
    package var leaseReads: Int { core.groups.sorted.reduce(0) { $0 + Int($1.leaseReads) } }
    package var readsPastSlowEntries: Int { core.groups.sorted.reduce(0) { $0 + Int($1.readsPastSlowEntries) } }

    /// How many linearizable reads this node's followers have accepted since the process started.
    package var readsAtFollowers: Int { core.groups.sorted.reduce(0) { $0 + Int($1.readsAtFollower) } }

    /// How many reads the connections' threads have answered, and how many they have handed back.
    package var directReads: (answered: UInt64, returned: UInt64) { requests.router.directReads.counts }

    /// How many jobs the groups have run on their event loops since the process started.
    package var loopJobs: Int { core.groupLoops?.counters.reduce(0) { $0 + Int($1.jobs) } ?? 0 }

    /// How many blocks were read from the page cache without a worker since the process started.
    package var inlineReads: Int { Int(core.storage.shared.blockCache.inlineReads) }

    /// How many replicas were rebuilt since the process started.
    package var rebuilds: Int { core.groups.sorted.reduce(0) { $0 + Int($1.rebuilds) } }

    /// The applied index of each group, in the order of ids.
    package var appliedIndexes: [LogIndex] { core.groups.sorted.map(\.appliedIndex) }

    /// The first index that each group's log still has, in the order of ids.
    package var firstIndexes: [LogIndex] { core.groups.sorted.map(\.firstIndex) }

    /// The commit index of each group, in the order of ids.
    package var commitIndexes: [LogIndex] { core.groups.sorted.map(\.commitIndex) }

    /// The state of all replicas on one line, for the message of a failed test.
    package var summary: String {
        core.groups.sorted.map { group in
            "group \(group.id) \(group.role) term \(group.term) leader \(group.leaderNode.map { "\($0)" } ?? "-")"
                + " commit \(group.commitIndex) applied \(group.appliedIndex) last \(group.lastIndex)"
                + (group.stopReason.map { " stopped: \($0)" } ?? "")
        }.joined(separator: "; ") + (core.lifecycle.isFormed ? "" : "; not formed")
    }
}

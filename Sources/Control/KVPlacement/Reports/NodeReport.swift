package import KVBase

/// A node's report on its disk and its groups, sent to the leader of group 0 on request.
///
/// Reports are soft state. They are used to plan moves and to validate operators' commands, but never decide who owns
/// data.
package struct NodeReport: Sendable, Equatable {
    /// The node's failure zone, from its `node.zone` setting.
    package var zone = ""
    /// How many bytes of data the node can hold, including the data that it has; 0 if unknown.
    package var capacityBytes: UInt64 = 0
    /// The size of the node's tablets.
    package var usedBytes: UInt64 = 0
    /// Whether the node is shutting down, so that it must not be given leaders or replicas.
    package var isStopping = false
    /// Whether the node's log has no room.
    package var isLogFull = false
    /// Whether the node recently gave up a leadership because it was unfit; set only if a zone is preferred.
    package var hasSteppedAway = false
    /// The groups whose replica on this node has stopped.
    package var stoppedGroups: [GroupID] = []
    /// How many seconds ago the node last saw a request over several slots; nil if it saw none.
    package var multiSlotAgeSeconds: UInt64?
    /// The groups whose leadership this node recently handed over at an operator's request.
    package var handedGroups: [GroupID] = []
    /// The groups that the node leads, ascending.
    package var groups: [GroupReport] = []
    /// For each shard that this node is cleaning after a split, about how many bytes it still has to remove.
    package var foreignBytes: [ShardID: UInt64] = [:]

    /// Creates a report for a node that leads no groups.
    package init() {}
}

/// A group as its leader sees it.
package struct GroupReport: Sendable, Equatable {
    /// A replica's role in the applied configuration.
    package enum Role: UInt8, Sendable {
        case voter
        case learner
        /// Votes only in the old half of a joint configuration.
        case outgoing
    }

    /// A replica in the applied configuration.
    package struct Replica: Sendable, Equatable {
        package var id: ReplicaID
        package var node: NodeID
        package var role: Role
        /// The number of entries by which the replica trails the leader.
        package var lag: UInt64 = 0
        /// Whether the replica responds and is close enough to the leader to take over.
        package var isCaughtUp = true
        /// Whether the replica has stopped responding to the leader.
        package var isSilent = false
        /// Whether the replica needs entries that the leader's log no longer has.
        package var needsSnapshot = false
        /// How many bytes of a snapshot the replica has received.
        package var arrivedBytes: UInt64 = 0

        /// Creates the report for a replica that has caught up with the leader.
        package init(id: ReplicaID, node: NodeID, role: Role) {
            self.id = id
            self.node = node
            self.role = role
        }
    }

    package var id: GroupID
    /// The group's leader, which made this report.
    package var leader: NodeID
    package var term: Term
    /// The group's logged time, in milliseconds since 1970.
    package var logTime: UInt64 = 0
    /// Whether the leader has led long enough to know which replicas have caught up.
    package var knowsStandings = true
    /// The group's replicas, including the leader.
    package var replicas: [Replica] = []
    package var shardBytes: [ShardID: UInt64] = [:]
    /// For each shard with an etcd keyspace, the part of `shardBytes` that the keyspace takes.
    package var keyspaceBytes: [ShardID: UInt64] = [:]
    /// The cost of all requests that the leader's replica has served; one read of a string costs 1.
    package var servedCost: UInt64 = 0

    /// A report without replicas or shards.
    package init(id: GroupID, leader: NodeID, term: Term) {
        self.id = id
        self.leader = leader
        self.term = term
    }
}

extension GroupReport {
    func replica(_ id: ReplicaID) -> Replica? { replicas.first { $0.id == id } }

    /// Whether a replica votes and has caught up.
    func isFit(_ id: ReplicaID) -> Bool { replica(id).map { $0.role == .voter && $0.isCaughtUp } ?? false }
}

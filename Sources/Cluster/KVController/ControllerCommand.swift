package import KVBase

/// A command to group 0.
package enum ControllerCommand: Sendable, Equatable {
    /// The initial state of a cluster.
    package struct Plan: Sendable, Equatable {
        package var cluster: ClusterID
        /// Determines the newest formats and messages that the cluster may use.
        package var featureLevel: UInt32
        /// The nodes and their addresses.
        package var nodes: [NodeID: [String: String]]
        /// The replicas of each group; this must include group 0 and every group that owns a shard.
        package var groups: [GroupID: [ReplicaID: NodeID]]
        package var shardMap: ShardMap
        /// The number of replicas of each group, if placement is on from the start.
        package var placedReplicas: Int?

        package init(
            cluster: ClusterID,
            featureLevel: UInt32,
            nodes: [NodeID: [String: String]],
            groups: [GroupID: [ReplicaID: NodeID]],
            shardMap: ShardMap
        ) {
            self.cluster = cluster
            self.featureLevel = featureLevel
            self.nodes = nodes
            self.groups = groups
            self.shardMap = shardMap
        }

        /// Why the plan is invalid; nil if it is valid.
        package var fault: String? {
            if nodes.isEmpty { return "a cluster needs a node" }
            if let placedReplicas,
                featureLevel < PlacementPolicy.featureLevel || !PlacementPolicy.replicasRange.contains(placedReplicas)
            {
                return "placement with \(placedReplicas) replicas is not possible at feature level \(featureLevel)"
            }
            guard groups[.controller] != nil else { return "no replicas for group 0" }
            for (group, replicas) in groups.ordered(by: { $0.key < $1.key }) {
                if replicas.isEmpty { return "group \(group) has no replicas" }
                if Set(replicas.values).count != replicas.count { return "group \(group) has two replicas on one node" }
                for (replica, node) in replicas.ordered(by: { $0.key < $1.key }) where nodes[node] == nil {
                    return "replica \(replica) of group \(group) is on node \(node), which is not in the plan"
                }
            }
            for shard in 0..<shardMap.shardCount {
                let owner = shardMap.owner(of: ShardID(UInt32(shard)))
                if groups[owner.group] == nil {
                    return "shard \(shard) belongs to group \(owner.group), which is not in the plan"
                }
            }
            return nil
        }
    }

    /// Creates the cluster.
    case initialize(Plan)
    /// A node started and reports its addresses.
    case nodeAnnounced(NodeID, Incarnation, addresses: [String: String])
    /// An administrator adds a node, which gets its replicas once it has announced itself.
    case nodeAdded(NodeID, isVoter: Bool, addresses: [String: String])
    /// Promotes a learner to voter.
    case nodePromoted(NodeID)
    /// Removes a node from every group, and then from the cluster.
    case nodeRemoved(NodeID)
    /// Replaces one node with another.
    case nodeReplaced(NodeID, by: NodeID, addresses: [String: String])
    /// These replicas have left their groups' configurations.
    case replicasGone([Replica])
    /// Raises the feature level; nodes that do not support it are refused from then on.
    case levelRaised(UInt32)
    /// Adds a group on the nodes of the first data group.
    case groupAdded(GroupID)
    /// Plans moves of shards to other groups; if one move is refused, none is planned.
    case movesPlanned([PlannedMove])
    /// Transfers ownership of a shard, after its old owner froze it under the move's epoch.
    case shardMoved(ShardID, Epoch, revision: UInt64, chainedHash: UInt64)
    /// Aborts a move; the shard stays with its owner.
    case moveGivenUp(ShardID, Epoch)
    /// Plans to split a shard; `cut` is the first slot of the upper half.
    case splitPlanned(ShardID, cut: Int)
    /// Adds the upper half to the shard map, after its group has applied the planned split.
    case shardSplit(cut: Int)
    /// Sets how much change history is kept; if both `milliseconds` and `bytes` are 0, the history is turned off.
    case retentionSet(milliseconds: UInt64, bytes: UInt64, atMilliseconds: UInt64)
    /// Replaces the eviction rules; the generation must be higher than that of the present rules.
    case evictionSet(EvictionRules, generation: UInt64)
    /// Replaces the named record, if it still has the version `base`.
    case recordSet(String, [UInt8], base: UInt64)
    /// Enables placement permanently, or changes the number of replicas.
    case placementOn(replicas: Int)
    /// The first command of a recovered cluster, which gives up the lost members and their replicas.
    case clusterRecovered(RecoveredLayout)

    // The following commands are refused while placement is off.

    /// Pauses or resumes the placement driver.
    case placementPaused(Bool)
    /// Gives or revokes the operator's consent to divide groups that have served multi-slot requests.
    case divideAgreed(Bool)
    /// A node reports its zone.
    case zoneSet(NodeID, String)
    /// Replaces the roles of the zones.
    ///
    /// With `acceptsFewerReplicas`, the main site may be left with fewer nodes than a group should have voters.
    case zoneRolesSet(ZoneRoles, acceptsFewerReplicas: Bool)
    /// A data group gets a standby replica on a node.
    case standbyAdded(GroupID, on: NodeID)
    /// A data group gives up a standby replica, or a former one.
    case standbyDropped(GroupID, from: NodeID)
    /// A former standby replica becomes a voter, or a voter in a standby zone becomes a standby replica.
    case replicaVoteChanged(GroupID, on: NodeID, isVoter: Bool)
    /// Starts or cancels the draining of a node.
    case drainSet(NodeID, Bool)
    /// A group gets a new voter, which replaces the voter on another node.
    case replicaMoved(GroupID, from: NodeID, to: NodeID)
    /// A group gets one more voter.
    case replicaAdded(GroupID, on: NodeID)
    /// A group gives up a surplus voter.
    case replicaDropped(GroupID, from: NodeID)
    /// Cancels the move of a replica to a node, so the original replica stays where it is.
    case replicaMoveCancelled(GroupID, to: NodeID)
    /// A node's replica of group 0 becomes a voter or a learner.
    case voteChanged(NodeID, isVoter: Bool)
    /// Reports a finished configuration change.
    ///
    /// `ready` lists the replicas that now have their intended roles, and `gone` lists the replicas that have left. The
    /// report is ignored unless `reversals` still equals `ControllerState.reversals`.
    case replicasConfirmed(ready: [Replica], gone: [Replica], reversals: UInt64)
    /// Adds an empty group on the same nodes as an existing group.
    case colocatedGroupAdded(GroupID, like: GroupID, isManual: Bool)
    /// Removes a group that owns no shards.
    case groupRemoved(GroupID)
    /// Pins a group to its nodes, or unpins it.
    case groupPinned(GroupID, Bool)
    /// Reports that a majority of the new owner's replicas has stored a moved shard; the epoch identifies the move.
    case shardSettled(ShardID, Epoch)
    /// A group served a request over several slots at this time, in milliseconds since 1970.
    case multiSlotUsed(GroupID, atMilliseconds: UInt64)
    /// A group that lost its majority continues from this replica alone.
    case groupRecovered(GroupID, survivor: ReplicaID)

    /// The feature level that this command sets; nil if it sets none, or only a level that every release supports.
    package var raisedLevel: UInt32? {
        switch self {
        case .levelRaised(let level): level
        case .initialize(let plan) where plan.placedReplicas != nil: plan.featureLevel
        default: nil
        }
    }

    var requiresPlacement: Bool {
        switch self {
        case .initialize, .nodeAnnounced, .nodeAdded, .nodePromoted, .nodeRemoved, .nodeReplaced, .replicasGone,
            .levelRaised, .groupAdded, .movesPlanned, .shardMoved, .moveGivenUp, .placementOn, .retentionSet,
            .evictionSet, .recordSet, .splitPlanned, .shardSplit, .clusterRecovered:
            false
        default: true
        }
    }

    package struct PlannedMove: Sendable, Equatable {
        package var shard: ShardID
        package var target: GroupID

        package init(_ shard: ShardID, to target: GroupID) {
            self.shard = shard
            self.target = target
        }
    }

    package struct Replica: Sendable, Equatable {
        package var group: GroupID
        package var replica: ReplicaID

        package init(_ group: GroupID, _ replica: ReplicaID) {
            self.group = group
            self.replica = replica
        }
    }
}

package import KVBase

/// The state of group 0: the cluster's id, nodes, groups, shard map and feature level.
///
/// This is a pure state machine. The leader of group 0 proposes commands, and every replica applies them in log order.
/// A refused command changes nothing, and every replica refuses it alike.
///
/// - `initialize` takes effect once. Repeating it is ignored for the same cluster and refused for another.
/// - `nodeAnnounced` replaces a known node's addresses and records its first incarnation. It is refused for another
///   incarnation, and for a node that no administrator added, even if that node passed the handshake.
/// - The other commands change the desired members, groups, replicas and shards. The groups' leaders carry out each
///   change and report when it is done. Each topic has its own extension file.
package struct ControllerState: Sendable, Equatable {
    /// A host of the cluster.
    package struct Node: Sendable, Equatable {
        /// The incarnation of the node's data directory, once announced.
        package var incarnation: Incarnation?
        /// The node's addresses by protocol: `resp` and `http` for clients, `peer` for other nodes.
        package var addresses: [String: String]
        /// Whether the node's replicas should vote once they have caught up, unless the node is in a standby zone.
        package var isVoter = true
        /// Whether the node is being removed from its groups and from the cluster.
        package var isLeaving = false
        /// The id of the node being replaced.
        ///
        /// A node that rejoins after losing its data has its own id here.
        package var replaces: NodeID?
        /// The node's failure domain; empty if it has none or placement is off.
        package var zone = ""
        /// Whether the node's data is being moved to other nodes; the node stays a member.
        package var isDraining = false

        package init(incarnation: Incarnation? = nil, addresses: [String: String]) {
            self.incarnation = incarnation
            self.addresses = addresses
        }
    }

    package struct Placement: Sendable, Equatable {
        package var node: NodeID
        /// The incarnation of the node's data directory; nil for a founding node that has not announced itself.
        package var incarnation: Incarnation?
        /// Whether the replica is being removed from the group.
        package var isLeaving = false
        /// The old replica that this one is meant to replace.
        ///
        /// A single configuration change swaps the two replicas.
        package var replaces: ReplicaID?
        /// Whether the replica should vote; while placement is off, this equals its node's `isVoter`.
        package var isVoter: Bool
        /// Whether the group has yet to confirm the replica's role; always false while placement is off.
        package var isArriving = false
        /// Whether the replica is becoming a standby replica, but its group may still count its vote.
        package var isLosingVote = false

        /// Whether the replica should vote, or has yet to stop voting.
        package var mayVote: Bool { isVoter || isLosingVote }

        /// Whether both replicas are on the same incarnation of the same node.
        package func isSameLife(as other: Placement) -> Bool {
            node == other.node && incarnation == other.incarnation
        }

        package init(node: NodeID, incarnation: Incarnation? = nil, isVoter: Bool = true) {
            self.isVoter = isVoter
            self.node = node
            self.incarnation = incarnation
        }
    }

    /// The cluster's id; nil until the cluster is initialized.
    package private(set) var cluster: ClusterID?
    package internal(set) var nodes: [NodeID: Node] = [:]
    /// Every group's replicas and where they live.
    package internal(set) var groups: [GroupID: [ReplicaID: Placement]] = [:]
    /// The id of the next replica; ids are never reused.
    package internal(set) var nextReplica: UInt64 = 1
    /// The incarnations of removed nodes, which can never rejoin.
    package internal(set) var removed: [NodeID: [Incarnation]] = [:]
    /// The owner of each shard; nil before initialization.
    package internal(set) var shardMap: ShardMap?
    /// The initial voters of each group added after initialization; nodes create the group with this configuration.
    package internal(set) var founders: [GroupID: [ReplicaID: NodeID]] = [:]
    package internal(set) var moves: [ShardID: Move] = [:]
    /// The latest completed move of each shard that has moved.
    package internal(set) var arrivals: [ShardID: Arrival] = [:]
    /// The first slot of the upper half of the split that is under way.
    var plannedCut: Int?
    /// For each shard that a split created, its group and epoch right after that split.
    ///
    /// A restored cluster has no entries for the splits from before the restore.
    var firstOwners: [ShardID: ShardMap.Owner] = [:]
    /// The cluster's feature level, which determines the formats and messages that nodes may use.
    package private(set) var featureLevel: UInt32 = 0

    /// The limits on the change history that the shards keep.
    package internal(set) var retention = RetentionSetting()
    package internal(set) var eviction = EvictionSetting()
    package internal(set) var records = ClusterRecords()
    /// The placement policy, or nil if placement is off.
    ///
    /// Without placement, every group is on every node, and the properties below are empty.
    package internal(set) var placement: PlacementPolicy?
    package internal(set) var zoneRoles = ZoneRoles() {
        didSet { if zoneRoles != ZoneRoles() { hasHadZoneRoles = true } }
    }
    /// Whether a zone has ever had a role.
    ///
    /// Until then, group 0 must decide exactly as releases without roles do. Afterwards, the row `zones` is always
    /// written, because rows are never deleted.
    package internal(set) var hasHadZoneRoles = false
    /// The groups that the placement driver must not move when it rebalances the cluster.
    package internal(set) var pinnedGroups: Set<GroupID> = []
    /// The groups that an operator added, which the placement driver neither fills with shards nor removes.
    package internal(set) var manualGroups: Set<GroupID> = []
    /// When each group last served a request over several slots, in milliseconds since 1970.
    package internal(set) var lastMultiSlotUse: [GroupID: UInt64] = [:]
    /// The shards that have a new owner, but are not yet stored on a majority of that owner's replicas.
    package internal(set) var unsettledShards: Set<ShardID> = []
    /// Counts how often a replica's removal was cancelled or its voting role changed.
    ///
    /// Both events can invalidate a `replicasConfirmed` report that is in transit. So each report carries the count
    /// that its sender saw, and is ignored if the count has changed.
    package internal(set) var reversals: UInt64 = 0
    /// For each recovered group, the lowest replica id that can have been assigned since the group's latest recovery.
    ///
    /// A replica with a lower id was created before that recovery.
    package internal(set) var recoveries: [GroupID: UInt64] = [:]
    /// The shards whose planned move has started.
    var startedShards: Set<ShardID> = []
    /// The highest id of a removed group, kept so that ids are never reused; group 0 if none was removed.
    var highestRemovedGroup = GroupID.controller

    /// Creates the state of a cluster that has not been initialized.
    package init() {}

    init(
        cluster: ClusterID?,
        nodes: [NodeID: Node],
        groups: [GroupID: [ReplicaID: Placement]],
        nextReplica: UInt64,
        removed: [NodeID: [Incarnation]],
        shardMap: ShardMap?,
        featureLevel: UInt32
    ) {
        self.cluster = cluster
        self.nodes = nodes
        self.groups = groups.mapValues { replicas in
            replicas.mapValues { stored in
                var placement = stored
                placement.isVoter = nodes[stored.node]?.isVoter ?? true
                return placement
            }
        }
        self.nextReplica = nextReplica
        self.removed = removed
        self.shardMap = shardMap
        self.featureLevel = featureLevel
    }

    package enum Outcome: Sendable, Equatable {
        case applied
        /// The command was already in effect.
        case unchanged
        /// Nothing changed; the text gives the reason.
        case refused(String)
    }

    /// Applies one command, deterministically.
    package mutating func apply(_ command: ControllerCommand, plantedBugs: PlantedBugs = []) -> Outcome {
        guard placement != nil || !command.requiresPlacement else {
            return .refused("placement is off, so every group is on every node: run 'kvctl placement on' first")
        }
        let outcome = carryOut(command, plantedBugs)
        if outcome == .applied, placement != nil {
            advanceDepartures()
            startMoves()
        }
        return outcome
    }

    private mutating func carryOut(_ command: ControllerCommand, _ plantedBugs: PlantedBugs) -> Outcome {
        switch command {
        case .initialize(let plan): initialize(plan)
        case .nodeAnnounced(let node, let incarnation, let addresses): announce(node, incarnation, addresses)
        case .nodeAdded(let node, let isVoter, let addresses): add(node, isVoter, addresses)
        case .nodePromoted(let node): promote(node)
        case .nodeRemoved(let node): remove(node)
        case .nodeReplaced(let old, let new, let addresses): replace(old, by: new, addresses)
        case .replicasGone(let replicas): forget(replicas)
        case .levelRaised(let level): raise(to: level)
        case .groupAdded(let group): add(group, plantedBugs)
        case .movesPlanned(let moves): plan(moves, plantedBugs)
        case .shardMoved(let shard, let epoch, let revision, let chainedHash):
            finish(shard, epoch, revision: revision, chainedHash: chainedHash)
        case .moveGivenUp(let shard, let epoch): giveUp(shard, epoch)
        case .splitPlanned(let shard, let cut): planSplit(of: shard, at: cut)
        case .shardSplit(let cut): finishSplit(at: cut)
        case .placementOn(let replicas): turnPlacementOn(replicas: replicas)
        case .placementPaused(let isPaused): changePolicy { $0.isPaused = isPaused }
        case .divideAgreed(let mayDivide): changePolicy { $0.mayDivide = mayDivide }
        case .zoneSet(let node, let zone): setZone(of: node, zone)
        case .zoneRolesSet(let roles, let acceptsFewer): setZoneRoles(roles, acceptsFewerReplicas: acceptsFewer)
        case .standbyAdded(let group, let node): addStandbyReplica(of: group, on: node)
        case .standbyDropped(let group, let node): dropStandbyReplica(of: group, on: node)
        case .replicaVoteChanged(let group, let node, let isVoter):
            isVoter ? promoteReplica(of: group, on: node) : demoteReplica(of: group, on: node)
        case .drainSet(let node, let isDraining): setDraining(node, isDraining)
        case .replicaMoved(let group, let source, let target): moveReplica(of: group, from: source, to: target)
        case .replicaAdded(let group, let node): addReplica(of: group, on: node)
        case .replicaDropped(let group, let node): dropReplica(of: group, on: node)
        case .replicaMoveCancelled(let group, let node): cancelArrival(of: group, on: node)
        case .voteChanged(let node, let isVoter): changeVote(of: node, isVoter)
        case .replicasConfirmed(let ready, let gone, let seen): confirm(ready: ready, gone: gone, reversals: seen)
        case .colocatedGroupAdded(let group, let model, let isManual):
            add(group, like: model, isManual: isManual, plantedBugs)
        case .groupRemoved(let group): remove(group, plantedBugs)
        case .groupPinned(let group, let isPinned): setPinned(group, isPinned)
        case .shardSettled(let shard, let epoch): settle(shard, epoch)
        case .multiSlotUsed(let group, let milliseconds): noteMultiSlotUse(of: group, at: milliseconds)
        case .groupRecovered(let group, let survivor): recover(group, from: survivor)
        case .clusterRecovered(let layout): recover(as: layout)
        case .retentionSet(let milliseconds, let bytes, let time):
            setRetention(milliseconds: milliseconds, bytes: bytes, at: time)
        case .evictionSet(let rules, let generation): setEviction(rules, generation: generation)
        case .recordSet(let name, let bytes, let base): setRecord(name, to: bytes, base: base)
        }
    }

    private mutating func initialize(_ plan: ControllerCommand.Plan) -> Outcome {
        if let cluster {
            return cluster == plan.cluster
                ? .unchanged : .refused("cannot initialize cluster \(plan.cluster): this is already cluster \(cluster)")
        }
        if let reason = plan.fault { return .refused(reason) }
        cluster = plan.cluster
        nodes = plan.nodes.mapValues { Node(addresses: $0) }
        groups = plan.groups.mapValues { $0.mapValues { Placement(node: $0) } }
        nextReplica = (plan.groups.values.flatMap(\.keys).map(\.rawValue).max() ?? 0) + 1
        shardMap = plan.shardMap
        featureLevel = plan.featureLevel
        placement = plan.placedReplicas.map { PlacementPolicy(replicas: $0) }
        return .applied
    }

    private mutating func raise(to level: UInt32) -> Outcome {
        guard cluster != nil else { return .refused("the cluster is not initialized yet") }
        guard level > featureLevel else { return .unchanged }
        featureLevel = level
        return .applied
    }

    private mutating func announce(
        _ id: NodeID,
        _ incarnation: Incarnation,
        _ addresses: [String: String]
    ) -> Outcome {
        guard let known = nodes[id] else { return .refused("node \(id) is not a member of this cluster") }
        if isRemoved(id, incarnation) {
            return .refused("node \(id) of incarnation \(incarnation) was removed from this cluster")
        }
        if let before = known.incarnation, before != incarnation {
            return .refused(
                "node \(id) had incarnation \(before) and now reports \(incarnation): it lost its data and must be replaced"
            )
        }
        if known.incarnation == nil, let reason = refusalOfNewcomer(id) { return .refused(reason) }
        var node = known
        node.incarnation = incarnation
        node.addresses = addresses
        // Keep the known peer address if the announcement has none.
        node.addresses["peer"] = addresses["peer"] ?? known.addresses["peer"]
        guard node != known else { return .unchanged }
        nodes[id] = node
        if known.incarnation == nil { settle(id, incarnation) }
        return .applied
    }
}

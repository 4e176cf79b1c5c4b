package import KVBase
package import KVController
import KVEnvironment
package import KVReplication
package import KVRequests
package import KVShard
import KVStorage
package import KVTransport
import Synchronization

/// Answers questions about members, shards and groups from this node's local state, which may be stale.
///
/// SENDABLE: touched on the home scheduler only, except for atomics and locks.
package final class ClusterDirectory: @unchecked Sendable {
    private let settings: NodeSettings
    private let clock: any Clock
    private let identity: NodeIdentity
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let peers: Peers

    /// The shard map stored in group 0, or the configured map until group 0 is initialized.
    ///
    /// The map includes a planned split as soon as a local replica has applied the split, so that requests need not
    /// wait for group 0 to record it.
    package private(set) var shardMap: ShardMap {
        didSet { (slots, servingGroups) = (SlotDirectory(shardMap), Set(shardMap.owners.map(\.group))) }
    }
    package private(set) var slots: SlotDirectory
    /// The groups that own shards.
    package private(set) var servingGroups: Set<GroupID> = []
    /// Whether routing must allow for groups that have no replica on this node.
    ///
    /// Unlike `isPlaced`, this is already true on a node that joined without group 1 and has not received group 0's
    /// state yet.
    package private(set) var routesByPlacement = false
    package private(set) var holders = GroupHolders()
    package private(set) var sites = Sites()
    /// Whether the stored feature level is too low for this node to serve keys and orders.
    package private(set) var isBelowFloor = false
    /// A thread-safe copy of the shard layout.
    private let sharedLayout = Mutex(ShardLayout())

    init(
        _ context: NodeContext,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ peers: Peers,
        initialShardMap: ShardMap
    ) {
        settings = context.settings
        identity = context.identity
        clock = context.environment.clock
        self.controller = controller
        self.groups = groups
        self.peers = peers
        shardMap = controller.state.shardMap ?? initialShardMap
        slots = SlotDirectory(shardMap)
        servingGroups = Set(shardMap.owners.map(\.group))
    }

    // MARK: Nodes

    package var connected: [NodeID: PeerHello] { peers.connected }

    /// The members in the order of their ids, including this node even if it is not a member yet.
    package var membersAndSelf: [NodeID] { Set(members.keys).union([settings.node]).ordered() }

    /// The members outside the standby, in no particular order.
    package var mainSiteMembers: [NodeID] { members.keys.filter(sites.isMain) }

    /// Whether this node may wait for another node, or send its clients there.
    package func mayDepend(on node: NodeID) -> Bool { sites.lets(settings.node, dependOn: node) }

    /// The standby nodes that do not answer group 0's leader; empty if this node is in the standby or knows no leader.
    ///
    /// A frozen node keeps its connections. Group 0 notices it, because that group is on every node and never sleeps.
    package var silentStandbyNodes: Set<NodeID> {
        guard !sites.standby.isEmpty, sites.isMain(settings.node), let control = groups[.controller] else { return [] }
        let silent = control.silentReplicas
        // A node that was replaced under its own id has a silent replica next to its new one.
        let answering = control.replicaNodes.filter { !silent.contains($0.key) }.values
        return sites.standby.intersection(silent.compactMap(control.node(of:))).subtracting(answering)
    }

    /// Whether a request can be sent to a node now.
    package func isConnected(_ node: NodeID) -> Bool { connected[node] != nil }

    /// The founding members that are not connected.
    ///
    /// After a restore, the founders are the restored voters instead of the configured members.
    package var unmetFounders: [NodeID] {
        (identity.isNewlyRestored ? voterNodes : settings.members.map(\.id)).filter { !isReachable($0) }
    }

    /// Why a node that has not yet connected to all founders cannot serve, and what to do.
    package var unformedText: String {
        let (missing, start) = (unmetFounders, "this node cannot serve until it has met every member")
        // Show only the first refusal, because the members refuse for the same reason.
        if let refusing = missing.first(where: { peers.refusals[$0] != nil }), let reason = peers.refusals[refusing] {
            return "\(start): node \(refusing) refuses it: \(reason)"
        }
        guard !missing.isEmpty else { return "\(start), and has recorded that on its disk" }
        return "\(start): start or connect node \(missing.map(\.description).joined(separator: ", "))"
    }

    /// The members' peer addresses: from group 0, or from the configuration until group 0 has a state.
    package var members: [NodeID: String] {
        guard controller.state.cluster != nil else {
            let named = settings.join.map { $0.members.map { ($0.node, $0.address) } }
            return Dictionary(named ?? settings.members.map { ($0.id, $0.peerAddress) }) { one, _ in one }
        }
        return controller.state.nodes.mapValues { $0.addresses["peer"] ?? "" }
    }

    /// A node's advertised addresses by protocol; for a peer that is not connected, the last that group 0 has recorded.
    package func addresses(of id: NodeID) -> [String: String] {
        if id == settings.node { return settings.addresses }
        return connected[id]?.addresses ?? controller.state.nodes[id]?.addresses ?? [:]
    }

    /// The nodes that vote in group 0, or all members if the voters are not known yet.
    var voterNodes: [NodeID] {
        guard let group = groups[.controller], !group.configuration.voters.isEmpty else {
            return members.keys.ordered()
        }
        return group.configuration.voters.compactMap { group.node(of: $0) }
    }

    /// Whether a node was added but has not announced its incarnation, and so has no replica yet.
    package func isAwaited(_ id: NodeID) -> Bool {
        guard let node = controller.state.nodes[id], node.incarnation == nil else { return false }
        return node.replaces == id
            || !controller.state.groups.values.contains {
                $0.values.contains { $0.node == id && $0.incarnation == nil }
            }
    }

    /// Whether a node is this node or a connected peer.
    package func isReachable(_ id: NodeID) -> Bool { id == settings.node || isConnected(id) }

    package var controllerLeader: NodeID? { groups[.controller]?.leaderNode }

    /// Whether this node has a working replica of group 0, and reaches that group's leader.
    package var reachesController: Bool {
        groups[.controller]?.stopReason == nil && controllerLeader.map(isReachable) == true
    }

    // MARK: Shards and groups

    /// Whether groups may live on only some of the nodes.
    package var isPlaced: Bool { controller.state.placement != nil }

    /// Whether a local replica is a settled member of its group, and is not being added or removed.
    package func isComplete(_ group: GroupReplica) -> Bool { holders.isComplete(group.replica, of: group.id) }

    /// Whether a local replica may answer stale reads and scans while placement is on.
    package func mayRead(_ group: GroupReplica) -> Bool {
        (isComplete(group) || group.isLeader) && group.stopReason == nil && group.quarantine == nil
            && !group.mayBeReplaced && !group.defersReads
    }

    /// Whether at least one data group is not fully replicated on every node.
    package var isScattered: Bool { holders.isScattered }

    /// Updates `shardMap`, `sites` and `holders` from group 0's state.
    package func followPlacements() {
        let state = controller.state
        let knownCount = shardMap.shardCount
        shardMap = state.shardMap ?? shardMap
        if let split = state.plannedSplit, knownCount > shardMap.shardCount || unreportedSplit != nil {
            shardMap.split(at: split.cut)
        }
        routesByPlacement = state.placement != nil || groups[GroupID(1)] == nil
        sites = Sites(standby: Set(state.standbyNodes.filter { !state.hasVote($0) }))
        holders = routesByPlacement ? GroupHolders(state, seenFrom: settings.node) : GroupHolders()
    }

    /// The planned split, if a replica on this node has applied it.
    package var unreportedSplit: ShardSplit? {
        guard let split = controller.state.plannedSplit, let map = controller.state.shardMap else { return nil }
        let lower = groups[map.owner(of: split.shard).group]?.tablet(of: split.shard)
        return lower?.tablet.mark.slots.map { $0.upperBound <= split.cut } == true ? split : nil
    }

    /// Whether `shardMap` agrees with the replica's tablets on the slots of every shard that the replica serves.
    package func knowsRanges(of group: GroupReplica) -> Bool {
        group.tablets.allSatisfy { hosted in
            hosted.isFrozen || owner(of: hosted.shard)?.group != group.id
                || shardMap.ranges.matches(hosted.tablet.mark.slots, of: hosted.shard)
        }
    }

    /// The owner of a shard; nil if the shard comes from a split that this node does not know yet.
    package func owner(of shard: ShardID) -> ShardMap.Owner? {
        shard.rawValue < shardMap.shardCount ? shardMap.owner(of: shard) : nil
    }

    /// Whether the group is needed to serve requests, because it is group 0 or owns a shard.
    package func isServing(_ group: GroupID) -> Bool { group == .controller || servingGroups.contains(group) }

    package var allShards: [ShardID] { shardMap.ranges.shards }

    package func group(of key: [UInt8]) -> GroupID { shardMap.locate(Slot(key: key)).group }

    /// The nodes that vote in the group.
    package func voterNodes(in group: GroupReplica) -> [NodeID] {
        group.configuration.voters.compactMap { group.node(of: $0) }
    }

    /// Whether a node's voter is reachable and caught up, so that it could count towards a majority.
    package func couldTakeOver(_ id: NodeID, _ group: GroupReplica) -> Bool {
        isReachable(id) && group.shortfall(on: id) == nil
    }

    /// Whether a node could immediately take over a group that this node leads.
    package func couldLead(_ id: NodeID, _ group: GroupReplica) -> Bool {
        isConnected(id) && group.shortfalls != nil && group.shortfall(on: id) == nil && !group.hasSuspectDisk(on: id)
    }

    /// The voter that is best suited to lead a group next.
    package func successor(of group: GroupReplica) -> NodeID? { group.successor { couldLead($0, group) } }

    /// Returns the local replica of a group.
    ///
    /// With placement on, returns nil if the replica's configuration may be empty or outdated.
    package func informedReplica(of id: GroupID) -> GroupReplica? {
        guard let group = groups[id] else { return nil }
        let isInformed =
            group.stopReason == nil && group.leaderNode != nil && group.configuration.contains(group.replica)
        return isInformed || !isPlaced ? group : nil
    }

    /// Whether the replica knows no leader.
    ///
    /// Always false for a data group without shards, and for a replica that is being added or removed.
    package func isLeaderless(_ group: GroupReplica) -> Bool {
        !group.isLeader && (group.leaderNode == nil || hasLostTouch(group)) && isServing(group.id) && isComplete(group)
    }

    /// A learner never campaigns, and so never forgets its leader; only group 0 can tell, because it does not sleep.
    private func hasLostTouch(_ group: GroupReplica) -> Bool {
        group.id == .controller && group.silentTicks > 2 * settings.group.electionTicks
    }

    package var shardLayout: ShardLayout { sharedLayout.withLock { $0 } }

    /// Updates `shardLayout` after a change of group 0's state or of the connected peers.
    package func shareLayout() {
        var layout = ShardLayout()
        layout.locate = { [map = controller.state.shardMap ?? shardMap] slot in
            (map.shard(of: slot), map.locate(slot).group)
        }
        layout.isDivided = controller.hasFurtherGroups
        layout.speaksVersion2 = connected.values.allSatisfy { $0.protocolRange.contains(2) }
        layout.plantedBugs = settings.plantedBugs
        sharedLayout.withLock { $0 = layout }
    }

    package var shardLocator: ShardLocator { shardMap.locate }

    // MARK: Feature levels

    /// Follows a change of group 0's state.
    package func noteFeatureLevel() {
        isBelowFloor = controller.state.cluster != nil && controller.state.featureLevel < settings.featureLevelMin
        shareLayout()
    }

    /// The lowest feature level that a peer must support.
    package var peerLevelMin: UInt32 { max(controller.state.featureLevel, settings.featureLevelMin) }

    /// Why this node refuses keys and orders; nil if the cluster has reached the floor of the feature levels.
    package var floorError: ServiceError? {
        guard isBelowFloor else { return nil }
        let older = peers.outdated.nodes(at: clock.monotonicNanoseconds)
        let remedy =
            older.isEmpty
            ? "That needs a majority of the nodes: see 'kvctl status'"
            : "First stop or upgrade node \(older.map(\.description).joined(separator: ", ")), whose release is too old"
        return ServiceError(
            .noLeader,
            "the cluster has feature level \(controller.state.featureLevel), and node \(settings.node) serves requests"
                + " once it has raised the level to \(settings.featureLevelMin). \(remedy)"
        )
    }
}

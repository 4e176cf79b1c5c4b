import KVBase
import KVController
import KVReplication
import KVRequests
import KVTransport
import Synchronization

/// Answers questions about members, shards and groups from this node's own knowledge, which may be old.
///
/// SENDABLE: touched on the home scheduler only, except for atomics and locks.
final class ClusterView: @unchecked Sendable {
    private let settings: NodeSettings
    private let identity: NodeIdentity
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let peers: Peers

    /// The map of group 0, or the configured map until group 0 has one.
    private(set) var shardMap: ShardMap
    /// Like `isPlaced`, but also true for a node that joined without group 1 and lacks group 0's state so far.
    private(set) var routesByPlacement = false
    private(set) var holders = GroupHolders()
    /// The cluster's feature level and the layout of its shards, for other threads.
    private let clusterLevel = Atomic<UInt8>(0)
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
        self.controller = controller
        self.groups = groups
        self.peers = peers
        shardMap = controller.state.shardMap ?? initialShardMap
    }

    // MARK: Nodes

    var connected: [NodeID: PeerHello] { peers.connected }

    /// Whether a request can be sent to a node now.
    func isConnected(_ node: NodeID) -> Bool { connected[node] != nil }

    /// The founding members that are not connected.
    ///
    /// After a restore, the founders are the restored voters instead of the configured members.
    var unmetFounders: [NodeID] {
        (identity.isNewlyRestored ? voterNodes : settings.members.map(\.id)).filter { !isReachable($0) }
    }

    /// The members' peer addresses: from group 0, or from the configuration until group 0 has a state.
    var members: [NodeID: String] {
        guard controller.state.cluster != nil else {
            let named = settings.join.map { $0.members.map { ($0.node, $0.address) } }
            return Dictionary(named ?? settings.members.map { ($0.id, $0.peerAddress) }) { one, _ in one }
        }
        return controller.state.nodes.mapValues { $0.addresses["peer"] ?? "" }
    }

    /// The nodes that vote in group 0, or all members if the voters are not known yet.
    var voterNodes: [NodeID] {
        guard let group = groups[.controller], !group.configuration.voters.isEmpty else {
            return members.keys.ordered()
        }
        return group.configuration.voters.compactMap { group.node(of: $0) }
    }

    /// Whether a node was added but has not announced its incarnation, and so has no replica yet.
    func isAwaited(_ id: NodeID) -> Bool {
        guard let node = controller.state.nodes[id], node.incarnation == nil else { return false }
        return node.replaces == id
            || !controller.state.groups.values.contains {
                $0.values.contains { $0.node == id && $0.incarnation == nil }
            }
    }

    /// Whether a node is this node or a connected peer.
    func isReachable(_ id: NodeID) -> Bool { id == settings.node || isConnected(id) }

    var controllerLeader: NodeID? { groups[.controller]?.leaderNode }

    /// Whether this node has a working replica of group 0, and reaches that group's leader.
    var reachesController: Bool { groups[.controller]?.stopReason == nil && controllerLeader.map(isReachable) == true }

    // MARK: Shards and groups

    /// Whether groups may live on only some of the nodes.
    var isPlaced: Bool { controller.state.placement != nil }

    /// Whether a local replica is neither arriving nor leaving.
    func isComplete(_ group: GroupReplica) -> Bool { holders.isComplete(group.replica, of: group.id) }

    /// Whether a local replica may answer stale reads and scans while placement is on.
    func mayRead(_ group: GroupReplica) -> Bool {
        (isComplete(group) || group.isLeader) && group.stopReason == nil && group.quarantine == nil
            && !group.mayBeReplaced
    }

    /// Whether some node lacks a complete replica of some data group.
    var isScattered: Bool { holders.isScattered }

    /// Takes the shard map and the holders of the groups from group 0's state.
    func followPlacements() {
        let state = controller.state
        shardMap = state.shardMap ?? shardMap
        routesByPlacement = state.placement != nil || groups[GroupID(1)] == nil
        holders = routesByPlacement ? GroupHolders(state, seenFrom: settings.node) : GroupHolders()
    }

    /// Whether requests need a group: it is group 0 or owns a shard.
    func isServing(_ group: GroupID) -> Bool { group == .controller || !shardMap.shards(of: group).isEmpty }

    var allShards: [ShardID] { (0..<shardMap.shardCount).map { ShardID(UInt32($0)) } }

    func group(of key: [UInt8]) -> GroupID { shardMap.owner(of: shardMap.shard(of: Slot(key: key))).group }

    /// The nodes with a voter of a group.
    func voterNodes(in group: GroupReplica) -> [NodeID] {
        group.configuration.voters.compactMap { group.node(of: $0) }
    }

    /// Whether a node's voter is reachable and caught up, so that it could count towards a majority.
    func couldTakeOver(_ id: NodeID, _ group: GroupReplica) -> Bool {
        isReachable(id) && group.shortfall(on: id) == nil
    }

    /// Whether a node could immediately take over a group that this node leads.
    func couldLead(_ id: NodeID, _ group: GroupReplica) -> Bool {
        isConnected(id) && group.shortfalls != nil && group.shortfall(on: id) == nil
    }

    /// The voter that is best suited to lead a group next.
    func successor(of group: GroupReplica) -> NodeID? { group.successor { couldLead($0, group) } }

    /// The local replica of a group, unless placement is on and the replica's configuration may be empty or outdated.
    func informedReplica(of id: GroupID) -> GroupReplica? {
        guard let group = groups[id] else { return nil }
        let isInformed =
            group.stopReason == nil && group.leaderNode != nil && group.configuration.contains(group.replica)
        return isInformed || !isPlaced ? group : nil
    }

    /// Whether a replica knows no leader, ignoring data groups without shards and replicas that arrive or leave.
    func isLeaderless(_ group: GroupReplica) -> Bool {
        !group.isLeader && group.leaderNode == nil && isServing(group.id) && isComplete(group)
    }

    var shardLayout: ShardLayout { sharedLayout.withLock { $0 } }

    /// Updates `shardLayout` after a change of group 0's state or of the connected peers.
    func shareLayout() {
        var layout = ShardLayout()
        layout.locate = { [map = controller.state.shardMap ?? shardMap] slot in
            (map.shard(of: slot), map.owner(of: map.shard(of: slot)).group)
        }
        layout.isDivided = controller.state.hasFurtherGroups
        layout.hasLeaderExecutor = connected.values.allSatisfy { $0.featureLevel >= FeatureLevel.applications }
        layout.plantedBugs = settings.plantedBugs
        sharedLayout.withLock { $0 = layout }
    }

    // MARK: Feature levels

    var featureLevel: UInt8 { clusterLevel.load(ordering: .relaxed) }

    var hasLargeWrites: Bool { featureLevel >= FeatureLevel.largeWrites }

    func noteFeatureLevel() {
        clusterLevel.store(UInt8(clamping: controller.state.featureLevel), ordering: .relaxed)
        shareLayout()
    }

    /// The command that raises the feature level; `feature` names its purpose in refusals.
    func rise(to needed: UInt32, for feature: String) throws(ServiceError) -> ControllerCommand {
        var levels = connected.mapValues(\.featureLevel)
        levels[settings.node] = settings.featureLevel
        for id in controller.state.nodes.keys.ordered() {
            guard let level = levels[id] else {
                throw ServiceError(
                    .conflict,
                    "node \(id) is not connected: every member must confirm that it supports \(feature)"
                )
            }
            guard level >= needed else {
                throw ServiceError(
                    .conflict,
                    "node \(id) runs a version that does not support \(feature): upgrade it first"
                )
            }
        }
        return .levelRaised(needed)
    }
}

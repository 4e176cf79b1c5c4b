import KVAdminModel
import KVBackup

/// The director's view of the cluster's groups and shards at one moment.
struct ClusterPicture: Equatable, Sendable {
    struct Group: Equatable, Sendable {
        /// The nodes with a replica.
        var nodes: [String]
        var leader: String?
        /// Whether the group owns a shard.
        var isOwner: Bool
        /// Whether a shard is moving to the group.
        var isTarget = false
    }

    /// All groups except group 0.
    var groups: [UInt32: Group] = [:]
    /// The number of the next new group; numbers are never reused.
    var nextGroup: UInt32 = 0
    /// Each shard's epoch, which rises with every split and every attempt to move the shard.
    var epochs: [UInt64] = []
    var disconnected: Set<String> = []
    var standby: Set<String> = []
    /// When the eviction rules last changed, in milliseconds since 1970.
    var rulesSinceMs: UInt64?

    var isMoving: Bool { groups.values.contains(where: \.isTarget) }

    /// Whether a replica or a shard has moved since `earlier`, so that a log may soon be deleted.
    func hasMoved(since earlier: ClusterPicture) -> Bool {
        epochs != earlier.epochs || groups.mapValues(\.nodes) != earlier.groups.mapValues(\.nodes)
    }

    /// The nodes that hold a group and are connected.
    func reachable(_ group: UInt32) -> [String] { groups[group]?.nodes.filter { !disconnected.contains($0) } ?? [] }

    /// A node's replica as a source of backups; the picture knows neither its term nor its applied index.
    func replica(of group: UInt32, on node: String) -> BackupSources.Replica {
        .init(
            node: node,
            group: group,
            isLeader: node == groups[group]?.leader,
            term: 0,
            appliedIndex: 0,
            isStandby: standby.contains(node)
        )
    }
}

extension ClusterPicture {
    init(_ status: NodeStatus, _ map: ClusterShards) {
        let (owners, targets) = (Set(map.shards.map(\.group)), Set(map.shards.compactMap(\.movingTo)))
        let locations = Dictionary(status.locations.map { ($0.id, $0) }) { one, _ in one }
        for id in map.groups {
            guard let number = UInt32(id) else { continue }
            groups[number] = Group(
                nodes: locations[id]?.nodes ?? [],
                leader: locations[id]?.leader,
                isOwner: owners.contains(id),
                isTarget: targets.contains(id)
            )
        }
        nextGroup = map.nextGroup.flatMap { UInt32($0) } ?? 0
        rulesSinceMs = status.evictionRulesSinceMs
        standby = Set(status.standbyNodes)
        epochs = map.shards.map(\.epoch)
        disconnected = Set(status.peers.filter { !$0.isConnected }.map(\.id))
    }
}

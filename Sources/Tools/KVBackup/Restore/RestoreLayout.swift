package import KVBase
import KVController

/// Assigns the shards of a backup to the groups of a restored cluster, and those groups to its members.
///
/// The layout depends only on the backup and the plan, so every host computes the same one.
struct RestoreLayout {
    /// The epoch under which a new cluster's shards start.
    static let firstEpoch = Epoch(1)

    /// The members of each group, including group 0.
    private(set) var nodes: [GroupID: [NodeID]]
    /// The group of each shard, by the shard's number.
    private(set) var owners: [GroupID]
    /// The number of replicas per group; nil if every member gets every shard.
    private let replicas: Int?
    private let featureLevel: UInt32

    init(_ manifest: BackupManifest, members: [NodeID], hasRounds: Bool = false) {
        featureLevel = hasRounds ? UInt32(FeatureLevel.transactions) : PlacementPolicy.featureLevel
        nodes = [.controller: members, GroupID(1): members]
        owners = Array(repeating: GroupID(1), count: manifest.shardCount)
        replicas = manifest.replicas.flatMap { $0 < members.count ? $0 : nil }
        guard let replicas else { return }
        // Find the smallest number of groups whose replicas divide evenly among the members.
        let even = (1...members.count).first { ($0 * replicas).isMultiple(of: members.count) } ?? 1
        // If the backup has a single group, do not split it: clients may rely on transactions over several slots.
        let count = manifest.groups.count == 1 ? 1 : min(even, manifest.shardCount)
        for group in 0..<count {
            nodes[GroupID(UInt32(group + 1))] = (0..<replicas).map { members[(group * replicas + $0) % members.count] }
        }
        let sizes = manifest.groups.flatMap(\.tablets).map { ($0.files.reduce(UInt64(1)) { $0 &+ $1.size }, $0.shard) }
        var loads = Array(repeating: UInt64(0), count: count)
        for (bytes, shard) in sizes.ordered(by: >) {
            let lightest = loads.indices.min { loads[$0] < loads[$1] } ?? 0
            loads[lightest] &+= bytes
            owners[Int(shard)] = GroupID(UInt32(lightest + 1))
        }
    }

    func holds(_ node: NodeID, shard: UInt32) -> Bool { nodes[owners[Int(shard)]]?.contains(node) == true }

    /// A group's initial replicas; as in any new cluster, each replica id equals its node id.
    func founders(of group: GroupID) -> [ReplicaID: NodeID] {
        Dictionary(uniqueKeysWithValues: nodes[group, default: []].map { (ReplicaID($0.rawValue), $0) })
    }

    /// The initial state of group 0; nil if every member gets every shard, in which case the nodes bootstrap as usual.
    func controllerState(_ plan: RestorePlan) throws -> ControllerState? {
        guard let replicas else { return nil }
        var founding = ControllerCommand.Plan(
            cluster: plan.cluster,
            featureLevel: featureLevel,
            nodes: plan.members.mapValues { ["peer": $0.peer] },
            groups: Dictionary(uniqueKeysWithValues: nodes.keys.map { ($0, founders(of: $0)) }),
            shardMap: try ShardMap(owners: owners.map { .init(group: $0, epoch: Self.firstEpoch) })
        )
        founding.placedReplicas = replicas
        var state = ControllerState()
        if case .refused(let reason) = state.apply(.initialize(founding)) {
            throw BackupError(.usage, "the plan cannot found a cluster: \(reason)")
        }
        // Assume that clients use multi-slot requests, so that the driver asks the operator before dividing the group.
        if !state.hasFurtherGroups {
            _ = state.apply(.multiSlotUsed(GroupID(1), atMilliseconds: plan.versionsFrom / 1_000))
        }
        return state
    }
}

extension RestorePlan {
    /// The shards that at least one of these members gets.
    package func shards(of nodes: [NodeID], in manifest: BackupManifest) -> Set<UInt32> {
        let layout = RestoreLayout(manifest, members: members.keys.ordered())
        return Set(
            (0..<UInt32(manifest.shardCount)).filter { shard in nodes.contains { layout.holds($0, shard: shard) } }
        )
    }
}

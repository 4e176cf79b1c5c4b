package import KVBackup
package import KVBase
import KVController

/// Assigns the shards of a backup to the groups of a restored cluster, and those groups to its members.
///
/// The layout depends only on the backup and the plan, so every host computes the same one. If the saved log splits a
/// shard, both halves go to the group of the captured shard.
struct RestoreLayout {
    /// The epoch under which a new cluster's shards start.
    static let firstEpoch = Epoch(1)

    /// The members of each group, including group 0.
    private(set) var nodes: [GroupID: [NodeID]]
    /// The group of each captured shard; empty if every member gets every shard.
    private var owners: [UInt32: GroupID] = [:]
    /// The number of replicas per group; nil if placement was off.
    private let replicas: Int?

    init(_ manifest: BackupManifest, members: [NodeID]) {
        nodes = [.controller: members, GroupID(1): members]
        replicas = manifest.replicas
        guard let replicas, replicas < members.count else { return }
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
            owners[shard] = GroupID(UInt32(lightest + 1))
        }
    }

    func owner(of shard: UInt32) -> GroupID { owners[shard] ?? GroupID(1) }

    func holds(_ node: NodeID, shard: UInt32) -> Bool { nodes[owner(of: shard)]?.contains(node) == true }

    /// A group's initial replicas; as in any new cluster, each replica id equals its node id.
    func founders(of group: GroupID) -> [ReplicaID: NodeID] {
        Dictionary(uniqueKeysWithValues: nodes[group, default: []].map { (ReplicaID($0.rawValue), $0) })
    }

    /// The initial state of group 0, for the restored shards with these owners and cuts.
    ///
    /// Nil if every member gets every shard and none is split, in which case the nodes bootstrap as usual.
    func controllerState(_ plan: RestorePlan, owners: [GroupID], cuts: [Int]) throws -> ControllerState? {
        guard !self.owners.isEmpty || !cuts.isEmpty else { return nil }
        var founding = ControllerCommand.Plan(
            cluster: plan.cluster,
            featureLevel: FeatureLevel.floor,
            nodes: plan.members.mapValues { ["peer": $0.peer] },
            groups: Dictionary(uniqueKeysWithValues: nodes.keys.map { ($0, founders(of: $0)) }),
            shardMap: try ShardMap(owners: owners.map { .init(group: $0, epoch: Self.firstEpoch) }, cuts: cuts)
        )
        founding.placedReplicas = replicas
        var state = ControllerState()
        if case .refused(let reason) = state.apply(.initialize(founding)) {
            throw BackupError(.usage, "the plan cannot found a cluster: \(reason)")
        }
        // Assume that clients use multi-slot requests, so that the driver asks the operator before dividing the group.
        if !self.owners.isEmpty, !state.hasFurtherGroups {
            _ = state.apply(.multiSlotUsed(GroupID(1), atMilliseconds: plan.versionsFrom / 1_000))
        }
        return state
    }
}

extension RestorePlan {
    /// The captured shards that at least one of these members gets.
    package func shards(of nodes: [NodeID], in manifest: BackupManifest) -> Set<UInt32> {
        let layout = RestoreLayout(manifest, members: members.keys.ordered())
        return Set(
            manifest.tablets.map(\.shard).filter { shard in nodes.contains { layout.holds($0, shard: shard) } }
        )
    }
}

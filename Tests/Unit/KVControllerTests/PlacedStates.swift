import KVBase
import KVController
import Testing

// Builds and inspects states with placement on.

extension ControllerState {
    /// A newly created cluster with eight shards, and with groups 0 and 1 on all nodes.
    static func founded(nodes count: UInt64, replicas: Int? = 3, level: UInt32 = 3) throws -> ControllerState {
        let nodes = (1...count).map { NodeID($0) }
        let everywhere = Dictionary(uniqueKeysWithValues: nodes.map { (ReplicaID($0.rawValue), $0) })
        var plan = ControllerCommand.Plan(
            cluster: ClusterID(high: 7, low: 9),
            featureLevel: level,
            nodes: Dictionary(uniqueKeysWithValues: nodes.map { ($0, [:]) }),
            groups: [.controller: everywhere, GroupID(1): everywhere],
            shardMap: try ShardMap(shardCount: 8, group: GroupID(1))
        )
        plan.placedReplicas = replicas
        var state = ControllerState()
        try state.accept(.initialize(plan))
        for node in nodes { try state.accept(.nodeAnnounced(node, Incarnation(node.rawValue), addresses: [:])) }
        return state
    }

    /// Five nodes; group 1 and the empty group 2 are both on nodes 1 to 3.
    static func grown() throws -> ControllerState {
        var state = try founded(nodes: 3)
        try state.join(4)
        try state.join(5)
        try state.accept(.colocatedGroupAdded(GroupID(2), like: GroupID(1), isManual: false))
        state.finishReplicaChanges()
        return state
    }

    /// Nodes 1 to 3 in zones a, b and c, and nodes 4 and 5 in the standby zone dr.
    ///
    /// Group 1 and the empty group 2 both have their standby replica on node 4.
    static func withStandby() throws -> ControllerState {
        var state = try founded(nodes: 3, level: 13)
        for (node, zone) in zip(1..., ["a", "b", "c"]) { try state.accept(.zoneSet(NodeID(UInt64(node)), zone)) }
        try state.accept(.standby("dr"))
        try state.join(4, in: "dr")
        try state.join(5, in: "dr")
        try state.accept(.standbyAdded(GroupID(1), on: NodeID(4)))
        try state.accept(.colocatedGroupAdded(GroupID(2), like: GroupID(1), isManual: false))
        state.finishReplicaChanges()
        return state
    }

    /// Encodes, decodes and applies commands; each must change the state.
    mutating func accept(_ commands: ControllerCommand..., at location: SourceLocation = #_sourceLocation) throws {
        for command in commands {
            let outcome = apply(try command.encoded.withUnsafeBytes { try ControllerCommand($0) })
            try #require(outcome == .applied, "\(command)", sourceLocation: location)
        }
    }

    mutating func join(_ node: UInt64, in zone: String? = nil, isVoter: Bool = true) throws {
        try accept(.nodeAdded(NodeID(node), isVoter: isVoter, addresses: [:]))
        if let zone { try accept(.zoneSet(NodeID(node), zone)) }
        try accept(.nodeAnnounced(NodeID(node), Incarnation(node), addresses: [:]))
    }

    /// Reports every change as done, as the groups' leaders would.
    mutating func finishReplicaChanges() {
        while groups.keys.contains(where: isChanging) {
            _ = apply(.replicasConfirmed(ready: allReplicas, gone: allReplicas, reversals: reversals))
        }
    }

    var allReplicas: [ControllerCommand.Replica] {
        groups.sorted { $0.key < $1.key }.flatMap { group, replicas in replicas.keys.sorted().map { .init(group, $0) } }
    }

    func voting(in group: UInt32) -> [UInt64] { voterNodes(of: GroupID(group)).map(\.rawValue) }

    func refuses(_ command: ControllerCommand, saying text: String) -> Bool {
        refusal(of: command)?.contains(text) == true
    }

    /// Encodes and decodes the state, as a restart would.
    func reloaded() throws -> ControllerState {
        var read = try encoded.withUnsafeBytes { try ControllerState($0) }
        try encodedShards?.withUnsafeBytes { try read.takeShards($0) }
        try encodedPlacement?.withUnsafeBytes { try read.takePlacement($0) }
        try retention.encoded?.withUnsafeBytes { try read.takeRetention($0) }
        try eviction.encoded?.withUnsafeBytes { try read.takeEviction($0) }
        try records.encoded?.withUnsafeBytes { try read.takeRecords($0) }
        try rows.first { $0.row == .zones }?.bytes.withUnsafeBytes { try read.takeZones($0) }
        return read
    }
}

extension ControllerCommand {
    static func standby(_ zones: String..., acceptsFewer: Bool = false) -> Self {
        .zoneRolesSet(ZoneRoles(standby: Set(zones)), acceptsFewerReplicas: acceptsFewer)
    }

    static func move(group: UInt32, from source: UInt64, to target: UInt64) -> Self {
        .replicaMoved(GroupID(group), from: NodeID(source), to: NodeID(target))
    }

    static func move(shard: UInt32, to group: UInt32) -> Self {
        .movesPlanned([.init(ShardID(shard), to: GroupID(group))])
    }

    static func finish(shard: UInt32, epoch: UInt64 = 2) -> Self {
        .shardMoved(ShardID(shard), Epoch(epoch), revision: 5, chainedHash: 6)
    }
}

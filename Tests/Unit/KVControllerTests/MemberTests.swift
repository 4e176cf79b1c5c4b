import KVBase
import KVController
import Testing

/// Adding, promoting, replacing and removing members in the controller's state.
struct MemberTests {
    private static func cluster(_ count: UInt64 = 3) throws -> ControllerState {
        let nodes = (1...count).map { NodeID($0) }
        let replicas = Dictionary(uniqueKeysWithValues: nodes.map { (ReplicaID($0.rawValue), $0) })
        var state = ControllerState()
        let plan = ControllerCommand.Plan(
            cluster: ClusterID(high: 7, low: 9),
            featureLevel: 1,
            nodes: Dictionary(uniqueKeysWithValues: nodes.map { ($0, ["peer": "n\($0):1"]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: try ShardMap(shardCount: 4, group: GroupID(1))
        )
        #expect(state.apply(.initialize(plan)) == .applied)
        for node in nodes {
            #expect(state.apply(.nodeAnnounced(node, Incarnation(node.rawValue), addresses: [:])) == .applied)
        }
        return state
    }

    private func refused(_ outcome: ControllerState.Outcome) -> Bool {
        if case .refused = outcome { true } else { false }
    }

    @Test func `an added node has its replicas once it has announced itself, under new ids`() throws {
        var state = try Self.cluster()
        let add = ControllerCommand.nodeAdded(NodeID(4), isVoter: true, addresses: ["peer": "n4:1"])
        #expect(state.apply(add) == .applied)
        #expect(state.apply(add) == .unchanged)
        #expect(state.replicas(of: NodeID(4), Incarnation(44)) == nil)
        #expect(state.apply(.nodeAnnounced(NodeID(4), Incarnation(44), addresses: ["http": "x:1"])) == .applied)
        #expect(
            state.replicas(of: NodeID(4), Incarnation(44)) == [.controller: ReplicaID(4), GroupID(1): ReplicaID(4)]
        )
        #expect(state.nodes[NodeID(4)]?.addresses == ["peer": "n4:1", "http": "x:1"])
        // Another incarnation of the same node is refused.
        #expect(refused(state.apply(.nodeAnnounced(NodeID(4), Incarnation(45), addresses: [:]))))
        #expect(state.replicas(of: NodeID(4), Incarnation(45)) == nil)
    }

    @Test func `a removed node is forgotten when its replicas are gone, and that incarnation never comes back`() throws
    {
        var state = try Self.cluster()
        #expect(state.apply(.nodeRemoved(NodeID(3))) == .applied)
        #expect(state.apply(.nodeRemoved(NodeID(3))) == .unchanged)
        #expect(state.nodes[NodeID(3)]?.isLeaving == true)
        #expect(state.replicas(of: NodeID(3), Incarnation(3)) == nil)
        let gone = [GroupID.controller, GroupID(1)].map { ControllerCommand.Replica($0, ReplicaID(3)) }
        #expect(state.apply(.replicasGone(gone)) == .applied)
        #expect(state.nodes[NodeID(3)] == nil)
        #expect(state.isRemoved(NodeID(3), Incarnation(3)))
        #expect(state.apply(.nodeAdded(NodeID(3), isVoter: true, addresses: ["peer": "n3:1"])) == .applied)
        #expect(refused(state.apply(.nodeAnnounced(NodeID(3), Incarnation(3), addresses: [:]))))
        #expect(state.apply(.nodeAnnounced(NodeID(3), Incarnation(33), addresses: [:])) == .applied)
        #expect(state.replicas(of: NodeID(3), Incarnation(33))?[.controller] == ReplicaID(4))
    }

    @Test func `a host that lost its data takes its own place under another replica`() throws {
        var state = try Self.cluster()
        let replace = ControllerCommand.nodeReplaced(NodeID(2), by: NodeID(2), addresses: ["peer": "n2:1"])
        #expect(state.apply(replace) == .applied)
        #expect(state.isRemoved(NodeID(2), Incarnation(2)))
        #expect(state.apply(.nodeAnnounced(NodeID(2), Incarnation(22), addresses: [:])) == .applied)
        let placements = try #require(state.groups[GroupID(1)])
        #expect(placements[ReplicaID(2)]?.isLeaving == true)
        #expect(placements[ReplicaID(4)]?.replaces == ReplicaID(2))
        #expect(state.nodes[NodeID(2)]?.isLeaving == false)
        let gone = [GroupID.controller, GroupID(1)].map { ControllerCommand.Replica($0, ReplicaID(2)) }
        #expect(state.apply(.replicasGone(gone)) == .applied)
        #expect(state.nodes[NodeID(2)]?.incarnation == Incarnation(22))
        #expect(state.nodes[NodeID(2)]?.replaces == nil)
        #expect(state.groups[GroupID(1)]?[ReplicaID(4)]?.replaces == nil)
    }

    @Test func `a host that loses its data again before it has its place takes it all the same`() throws {
        var state = try Self.cluster()
        let replace = ControllerCommand.nodeReplaced(NodeID(2), by: NodeID(2), addresses: ["peer": "n2:1"])
        #expect(state.apply(replace) == .applied)
        #expect(state.apply(replace) == .unchanged)
        #expect(state.apply(.nodeAnnounced(NodeID(2), Incarnation(22), addresses: [:])) == .applied)
        #expect(state.apply(replace) == .applied)
        #expect(state.isRemoved(NodeID(2), Incarnation(22)))
        #expect(state.apply(.nodeAnnounced(NodeID(2), Incarnation(222), addresses: [:])) == .applied)
        let placements = try #require(state.groups[GroupID(1)])
        // The node now has three incarnations. The first stays until the third can vote, and the second leaves
        // immediately.
        #expect(placements[ReplicaID(5)]?.replaces == ReplicaID(2))
        #expect(placements[ReplicaID(4)]?.isLeaving == true && placements[ReplicaID(4)]?.replaces == nil)
        let gone = [GroupID.controller, GroupID(1)].flatMap { group in
            [2, 4].map { ControllerCommand.Replica(group, ReplicaID($0)) }
        }
        #expect(state.apply(.replicasGone(gone)) == .applied)
        #expect(state.replicas(of: NodeID(2), Incarnation(222))?[GroupID(1)] == ReplicaID(5))
        #expect(state.nodes[NodeID(2)]?.replaces == nil)
    }

    @Test func `a node stays if its replacement is removed`() throws {
        var state = try Self.cluster()
        let before = try #require(state.groups[GroupID(1)])
        #expect(state.apply(.nodeReplaced(NodeID(3), by: NodeID(5), addresses: ["peer": "n5:1"])) == .applied)
        #expect(state.apply(.nodeAnnounced(NodeID(5), Incarnation(5), addresses: [:])) == .applied)
        #expect(state.nodes[NodeID(3)]?.isLeaving == true)
        var late = state
        #expect(state.apply(.nodeRemoved(NodeID(5))) == .applied)
        #expect(state.nodes[NodeID(3)]?.isLeaving == false)
        #expect(state.voters == [NodeID(1), NodeID(2), NodeID(3)])
        let gone = [GroupID.controller, GroupID(1)].map { ControllerCommand.Replica($0, ReplicaID(4)) }
        #expect(state.apply(.replicasGone(gone)) == .applied)
        #expect(state.nodes[NodeID(5)] == nil)
        #expect(state.groups[GroupID(1)] == before)

        // The replaced node has already left a group, so it cannot be kept.
        #expect(late.apply(.replicasGone([.init(GroupID(1), ReplicaID(3))])) == .applied)
        #expect(late.apply(.nodeRemoved(NodeID(5))) == .applied)
        #expect(late.nodes[NodeID(3)]?.isLeaving == true)
    }

    @Test func `ids of removed nodes may be more than nodes can be`() throws {
        var state = try Self.cluster()
        for number in 10..<(11 + UInt64(ControllerFormat.nodesMax)) {
            let (id, life) = (NodeID(number), Incarnation(number))
            #expect(state.apply(.nodeAdded(id, isVoter: false, addresses: ["peer": "n\(number):1"])) == .applied)
            #expect(state.apply(.nodeAnnounced(id, life, addresses: [:])) == .applied)
            let replicas = try #require(state.replicas(of: id, life))
            #expect(state.apply(.nodeRemoved(id)) == .applied)
            #expect(state.apply(.replicasGone(replicas.map { .init($0.key, $0.value) })) == .applied)
        }
        #expect(try state.encoded.withUnsafeBytes { try ControllerState($0) } == state)
    }

    @Test func `a replaced node leaves only when the other one has its replicas`() throws {
        var state = try Self.cluster()
        #expect(state.apply(.nodeReplaced(NodeID(1), by: NodeID(6), addresses: ["peer": "n6:1"])) == .applied)
        #expect(state.nodes[NodeID(1)]?.isLeaving == false)
        #expect(state.apply(.nodeAnnounced(NodeID(6), Incarnation(66), addresses: [:])) == .applied)
        #expect(state.nodes[NodeID(1)]?.isLeaving == true)
        let gone = [GroupID.controller, GroupID(1)].map { ControllerCommand.Replica($0, ReplicaID(1)) }
        #expect(state.apply(.replicasGone(gone)) == .applied)
        #expect(state.nodes[NodeID(1)] == nil)
        #expect(state.voters == [NodeID(2), NodeID(3), NodeID(6)])
    }

    @Test func `what makes no sense is refused and changes nothing`() throws {
        var state = try Self.cluster(1)
        let before = state
        for command: ControllerCommand in [
            .nodeRemoved(NodeID(1)), .nodeRemoved(NodeID(9)), .nodePromoted(NodeID(9)),
            .nodeAdded(NodeID(1), isVoter: false, addresses: ["peer": "elsewhere:1"]),
            .nodeReplaced(NodeID(9), by: NodeID(4), addresses: [:]),
        ] {
            #expect(refused(state.apply(command)), "\(command)")
        }
        #expect(state.apply(.replicasGone([.init(.controller, ReplicaID(1))])) == .unchanged)
        #expect(state == before)
    }

    @Test func `the feature level rises, and never falls`() throws {
        var state = try Self.cluster()
        let rise = ControllerCommand.levelRaised(2)
        #expect(try rise.encoded.withUnsafeBytes { (buffer) throws in try ControllerCommand(buffer) } == rise)
        #expect(state.apply(rise) == .applied)
        #expect(state.featureLevel == 2)
        #expect(state.apply(.levelRaised(1)) == .unchanged)
        #expect(state.featureLevel == 2)
    }

    @Test func `commands and states of members come back from their bytes`() throws {
        var state = try Self.cluster()
        let commands: [ControllerCommand] = [
            .nodeAdded(NodeID(4), isVoter: false, addresses: ["peer": "n4:1"]),
            .nodeAnnounced(NodeID(4), Incarnation(44), addresses: [:]), .nodePromoted(NodeID(4)),
            .nodeReplaced(NodeID(2), by: NodeID(2), addresses: ["peer": "n2:2"]),
            .nodeAnnounced(NodeID(2), Incarnation(22), addresses: [:]), .nodeRemoved(NodeID(3)),
            .replicasGone([.init(.controller, ReplicaID(3)), .init(GroupID(1), ReplicaID(3))]),
        ]
        for command in commands {
            let bytes = command.encoded
            #expect(try bytes.withUnsafeBytes { (buffer) throws in try ControllerCommand(buffer) } == command)
            #expect(state.apply(command) == .applied, "\(command)")
            let stored = state.encoded
            #expect(try stored.withUnsafeBytes { (buffer) throws in try ControllerState(buffer) } == state)
            for count in 0..<stored.count {
                #expect(throws: DecodingError.self) {
                    try Array(stored[..<count]).withUnsafeBytes { (buffer) throws in try ControllerState(buffer) }
                }
            }
        }
    }
}

import KVBase
import KVController
import Testing

/// Tests adding groups, and moving shards between groups.
struct ShardMoveTests {
    static func cluster(shards: Int = 4, groups: UInt32 = 2) throws -> ControllerState {
        let nodes = (1...3).map { NodeID($0) }
        let replicas = Dictionary(uniqueKeysWithValues: nodes.map { (ReplicaID($0.rawValue), $0) })
        var state = ControllerState()
        let plan = ControllerCommand.Plan(
            cluster: ClusterID(high: 7, low: 9),
            featureLevel: 2,
            nodes: Dictionary(uniqueKeysWithValues: nodes.map { ($0, ["peer": "n\($0):1"]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: try ShardMap(shardCount: shards, group: GroupID(1))
        )
        #expect(state.apply(.initialize(plan)) == .applied)
        for node in nodes {
            #expect(state.apply(.nodeAnnounced(node, Incarnation(node.rawValue), addresses: [:])) == .applied)
        }
        for group in 1...groups where group > 1 { #expect(state.apply(.groupAdded(GroupID(group))) == .applied) }
        return state
    }

    private func isRefused(_ outcome: ControllerState.Outcome) -> Bool {
        if case .refused = outcome { true } else { false }
    }

    @Test func `a group is added with a replica on every node, one by one and no more than shards`() throws {
        var state = try Self.cluster(shards: 3)
        #expect(state.groups[GroupID(2)]?.count == 3)
        #expect(
            state.founders[GroupID(2)] == [ReplicaID(1): NodeID(1), ReplicaID(2): NodeID(2), ReplicaID(3): NodeID(3)]
        )
        #expect(state.apply(.groupAdded(GroupID(2))) == .unchanged)
        #expect(isRefused(state.apply(.groupAdded(GroupID(5)))))
        #expect(state.apply(.groupAdded(GroupID(3))) == .applied)
        #expect(isRefused(state.apply(.groupAdded(GroupID(4)))))
    }

    @Test func `no group is added while members change, and a node that joins later is not a founder`() throws {
        var state = try Self.cluster()
        #expect(state.apply(.nodeAdded(NodeID(4), isVoter: true, addresses: ["peer": "n4:1"])) == .applied)
        #expect(isRefused(state.apply(.groupAdded(GroupID(3)))))
        #expect(state.apply(.nodeAnnounced(NodeID(4), Incarnation(44), addresses: [:])) == .applied)
        #expect(state.groups[GroupID(2)]?[ReplicaID(4)]?.node == NodeID(4))
        #expect(state.founders[GroupID(2)]?[ReplicaID(4)] == nil)
        #expect(state.apply(.groupAdded(GroupID(3))) == .applied)
        #expect(state.founders[GroupID(3)]?.count == 4)
    }

    @Test func `a move ends one way or the other, never both, and every attempt has an epoch of its own`() throws {
        var state = try Self.cluster()
        let (shard, target) = (ShardID(1), GroupID(2))
        let plan = ControllerCommand.movesPlanned([.init(shard, to: target)])
        #expect(state.apply(plan) == .applied)
        #expect(state.apply(plan) == .unchanged)
        #expect(state.moves[shard]?.epoch == Epoch(2))
        #expect(isRefused(state.apply(.moveGivenUp(shard, Epoch(3)))))
        #expect(state.apply(.moveGivenUp(shard, Epoch(2))) == .applied)
        #expect(state.shardMap?.owner(of: shard) == .init(group: GroupID(1), epoch: Epoch(3)))
        #expect(isRefused(state.apply(.shardMoved(shard, Epoch(2), revision: 5, chainedHash: 6))))
        #expect(state.apply(plan) == .applied)
        #expect(state.moves[shard]?.epoch == Epoch(4))
        #expect(state.apply(.shardMoved(shard, Epoch(4), revision: 5, chainedHash: 6)) == .applied)
        #expect(isRefused(state.apply(.moveGivenUp(shard, Epoch(4)))))
        #expect(state.shardMap?.owner(of: shard) == .init(group: target, epoch: Epoch(4)))
        #expect(
            state.arrivals[shard] == .init(from: GroupID(1), epoch: Epoch(4), revision: 5, chainedHash: 6)
        )
    }

    @Test func `of several moves all are planned or none, and the lowest shard goes first`() throws {
        var state = try Self.cluster()
        let before = state
        #expect(
            isRefused(
                state.apply(.movesPlanned([.init(ShardID(1), to: GroupID(2)), .init(ShardID(9), to: GroupID(2))]))
            )
        )
        #expect(isRefused(state.apply(.movesPlanned([.init(ShardID(1), to: GroupID(7))]))))
        #expect(isRefused(state.apply(.movesPlanned([.init(ShardID(1), to: .controller)]))))
        #expect(state == before)
        let plan = ControllerCommand.movesPlanned([
            .init(ShardID(1), to: GroupID(2)), .init(ShardID(3), to: GroupID(2)),
        ])
        #expect(state.apply(plan) == .applied)
        #expect(state.currentMove?.shard == ShardID(1))
        #expect(isRefused(state.apply(.movesPlanned([.init(ShardID(3), to: GroupID(1))]))) == true)
    }

    @Test
    func `commands and states with groups and moves come back from their bytes, and older programs read the rest`()
        throws
    {
        var state = try Self.cluster(groups: 1)
        #expect(state.encodedShards == nil)
        let commands: [ControllerCommand] = [
            .groupAdded(GroupID(2)),
            .movesPlanned([.init(ShardID(0), to: GroupID(2)), .init(ShardID(3), to: GroupID(2))]),
            .shardMoved(ShardID(0), Epoch(2), revision: 1 << 40, chainedHash: .max), .moveGivenUp(ShardID(3), Epoch(2)),
        ]
        for command in commands {
            let bytes = command.encoded
            #expect(try bytes.withUnsafeBytes { (buffer) throws in try ControllerCommand(buffer) } == command)
            #expect(state.apply(command) == .applied, "\(command)")
            // Old releases, which cannot add groups, read only the row `state.encoded`. That row must contain the
            // feature level, but none of the newer fields.
            var read = try state.encoded.withUnsafeBytes { (buffer) throws in try ControllerState(buffer) }
            #expect(read.featureLevel == 2 && read.founders.isEmpty && read.moves.isEmpty && read.arrivals.isEmpty)
            let shards = try #require(state.encodedShards)
            for count in 0..<shards.count {
                #expect(throws: DecodingError.self) {
                    try Array(shards[..<count]).withUnsafeBytes { (buffer) throws in try read.takeShards(buffer) }
                }
            }
            #expect(read.founders.isEmpty)
            try shards.withUnsafeBytes { (buffer) throws in try read.takeShards(buffer) }
            #expect(read == state)
        }
    }

    // MARK: Placement

    @Test func `groups come to own equally many shards, and no shard moves that need not`() throws {
        var map = try ShardMap(shardCount: 16, group: GroupID(1))
        func carryOut(_ groups: Set<GroupID>) throws -> Int {
            let steps = ShardPlacement.steps(map, over: groups)
            for step in steps {
                #expect(map.owner(of: step.shard).group == step.source)
                try map.move(step.shard, to: step.target, epoch: map.owner(of: step.shard).epoch.next)
            }
            #expect(ShardPlacement.steps(map, over: groups).isEmpty)
            let counts = groups.map { map.shards(of: $0).count }
            #expect(counts.reduce(0, +) == 16)
            #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1)
            return steps.count
        }
        let groups = (1...5).map { GroupID($0) }
        #expect(try carryOut([groups[0]]) == 0)
        #expect(try carryOut([groups[0], groups[1]]) == 8)
        #expect(try carryOut(Set(groups[..<3])) == 5)
        #expect(try carryOut([groups[0], groups[2]]) == 5)
        #expect(try carryOut(Set(groups)) == 9)
        #expect(try carryOut([groups[4]]) == 13)
    }

    // MARK: Leaders with stale views

    /// Moves a shard between two groups whose leaders have arbitrarily stale views of group 0.
    ///
    /// In any order of commands, at most one group serves the shard, no write is lost, and the owner serves in the end.
    @Test(arguments: 1...400) func `leaders with old copies never make a second owner`(seed: UInt64) throws {
        var model = ShardModel(state: try Self.cluster(shards: 3, groups: 3), seed: seed)
        for _ in 0..<300 { try model.step() }
        try model.settle()
    }
}

/// A model of one shard's state in each group, with a counter in place of its data.
private struct ShardModel {
    private struct Tablet {
        var holding: ShardHolding
        var writes: Int
    }

    private var states: [ControllerState]
    private var tablets: [GroupID: Tablet] = [GroupID(1): Tablet(holding: ShardHolding(epoch: Epoch(1)), writes: 0)]
    private var acknowledged = 0
    private var random: Xorshift
    private let shard = ShardID(0)

    init(state: ControllerState, seed: UInt64) {
        states = [state]
        random = Xorshift(seed: seed)
    }

    private mutating func below(_ count: Int) -> Int {
        Int(random.next() % UInt64(count))
    }

    mutating func step() throws {
        switch below(6) {
        case 0:
            let target = GroupID(UInt32(1 + below(3)))
            decide(.movesPlanned([.init(shard, to: target)]))
        case 1:
            // Group 0's leader sees the owner's state, and may complete or abort the move at any time.
            guard let move = states[states.count - 1].moves[shard] else { return }
            guard below(3) > 0, let owner = states[states.count - 1].shardMap?.owner(of: shard).group,
                let held = tablets[owner], held.holding.isFrozen, held.holding.epoch == move.epoch
            else { return decide(.moveGivenUp(shard, move.epoch)) }
            decide(.shardMoved(shard, move.epoch, revision: UInt64(held.writes), chainedHash: 0))
        case 2: try write()
        default:
            act(GroupID(UInt32(1 + below(3))), view: states[below(2) == 0 ? states.count - 1 : below(states.count)])
        }
        try check()
    }

    private mutating func decide(_ command: ControllerCommand) {
        var next = states[states.count - 1]
        if next.apply(command) == .applied { states.append(next) }
    }

    /// Applies the command that a leader with this copy of group 0 would log.
    private mutating func act(_ group: GroupID, view: ControllerState) {
        let held = tablets[group]
        // Use the owner's current tablet, not the stale copy, to decide whether the owner has stored the shard.
        let owner = view.shardMap?.owner(of: shard).group
        let isSafe =
            owner.flatMap { tablets[$0] }.map {
                !$0.holding.isReleased && $0.holding.epoch >= view.arrivals[shard]?.epoch ?? Epoch(1)
            } ?? false
        guard let next = view.course(of: shard, in: group, holding: held?.holding, isSafe: isSafe) else { return }
        switch next {
        case .split: Issue.record("no split was planned")
        case .freeze(let epoch):
            guard let held, !held.holding.isFrozen, epoch > held.holding.epoch else { return }
            tablets[group]?.holding = ShardHolding(epoch: epoch, isFrozen: true)
        case .resume(let epoch, let since):
            guard let held, epoch > held.holding.epoch, held.holding.epoch >= since, !held.holding.isReleased else {
                return
            }
            tablets[group]?.holding = ShardHolding(epoch: epoch)
        case .release(let epoch):
            guard let held, held.holding.isFrozen, held.holding.epoch == epoch else { return }
            tablets[group] = Tablet(holding: ShardHolding(epoch: epoch, isFrozen: true, isReleased: true), writes: -1)
        case .adopt(let arrival):
            guard arrival.epoch > held?.holding.epoch ?? Epoch(0) else { return }
            // The target can adopt the shard only once the source has frozen it. If the source has released the shard,
            // it was already adopted.
            guard let source = tablets[arrival.source], source.holding.isFrozen, source.holding.epoch == arrival.epoch,
                !source.holding.isReleased, source.writes == Int(arrival.revision)
            else { return }
            tablets[group] = Tablet(holding: ShardHolding(epoch: arrival.epoch), writes: source.writes)
        }
    }

    private mutating func write() throws {
        let group = GroupID(UInt32(1 + below(3)))
        guard let held = tablets[group], !held.holding.isFrozen else { return }
        try #require(held.writes == acknowledged, "group \(group) serves without \(acknowledged - held.writes) writes")
        acknowledged += 1
        tablets[group]?.writes = acknowledged
    }

    private func check() throws {
        let serving = tablets.filter { !$0.value.holding.isFrozen }
        try #require(serving.count <= 1, "\(serving) serve at once")
    }

    /// Lets all leaders act on the current state.
    ///
    /// Then checks that the owner has every write, and that all other groups have released the shard.
    mutating func settle() throws {
        let state = states[states.count - 1]
        if let move = state.moves[shard] { decide(.moveGivenUp(shard, move.epoch)) }
        for _ in 0..<12 { for group in 1...3 { act(GroupID(UInt32(group)), view: states[states.count - 1]) } }
        let owner = try #require(states[states.count - 1].shardMap?.owner(of: shard))
        let held = try #require(tablets[owner.group])
        #expect(held.holding == ShardHolding(epoch: owner.epoch))
        #expect(held.writes == acknowledged)
        for (group, other) in tablets where group != owner.group { #expect(other.holding.isReleased) }
    }
}

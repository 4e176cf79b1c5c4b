import KVBase
import KVController
import Testing

/// Invariants of the state under any sequence of commands.
struct RandomCommandTests {
    @Test(arguments: Array(UInt64(1)...12) + [250, 338, 494])
    func `random commands keep the state sound`(seed: UInt64) throws {
        try run(.grown(), seed: seed, command(for:_:))
    }

    @Test(arguments: UInt64(1)...12)
    func `random commands never give a vote to a node of the standby`(seed: UInt64) throws {
        try run(.withStandby(), seed: seed) { state, random in
            random.next() % 2 == 0 ? zoneCommand(for: state, &random) : command(for: state, &random)
        }
    }

    private func run(
        _ first: ControllerState,
        seed: UInt64,
        _ next: (ControllerState, inout Xorshift) -> ControllerCommand
    ) throws {
        var (state, random) = (first, Xorshift(seed: seed))
        for _ in 0..<800 {
            let (before, command) = (state, next(state, &random))
            try #require(try command.encoded.withUnsafeBytes { try ControllerCommand($0) } == command)
            let fault =
                state.apply(command) == .applied
                ? try fault(in: state, after: before) : state == before ? nil : "a change without `applied`"
            try #require(fault == nil, "after \(command)")
        }
    }

    private func fault(in state: ControllerState, after before: ControllerState) throws -> String? {
        guard try state.reloaded() == state else { return "the state is not stored completely" }
        if state.joinedVoters.isEmpty, !before.joinedVoters.isEmpty,
            !state.nodes.values.contains(where: { $0.replaces != nil })
        {
            return "the main site has no node"
        }
        for (group, replicas) in state.groups {
            let nodes = state.nodes(of: group)
            if state.voterNodes(of: group).isEmpty { return "group \(group) has no voter" }
            if Set(nodes).count < nodes.count { return "group \(group) is twice on one node" }
            // Skip leaving nodes: a replacement node may already hold data when it is removed. Group 0's leader then
            // keeps the node in group 0 until the data has moved.
            let staying = nodes.filter { state.nodes[$0]?.isLeaving == false }
            if !Set(staying).isSubset(of: state.nodes(of: .controller)) { return "group \(group) is without group 0" }
            if state.isMovingShards(group),
                replicas.values.contains(where: { $0.mayVote && ($0.isLeaving || $0.isArriving) })
            {
                return "group \(group) changes its voters while a shard moves"
            }
            for (id, placement) in replicas {
                if before.isGone(id, of: group) { return "replica \(id) came back" }
                if state.nodes[placement.node] == nil { return "replica \(id) is not on a member" }
                // A new group copies the voters of its model, even while they are leaving the standby.
                if placement.isVoter, state.isStandby(placement.node), let old = before.groups[group],
                    old[id]?.isVoter != true
                {
                    return "replica \(id) gets a vote in the standby"
                }
                if let old = placement.replaces, replicas[old]?.isLeaving != true {
                    return "replica \(old) is replaced but stays"
                }
            }
        }
        return nil
    }

    private func zoneCommand(for state: ControllerState, _ random: inout Xorshift) -> ControllerCommand {
        let (node, flag) = (NodeID(1 + random.next() % 6), random.next() % 2 == 0)
        let group = state.dataGroups.randomElement(using: &random) ?? .controller
        let zones = ["a", "b", "c", "dr"]
        let (standby, preferred) = (
            zones.filter { _ in random.next() % 3 == 0 }, zones.filter { _ in random.next() % 8 == 0 }
        )
        let commands: [ControllerCommand] = [
            .zoneRolesSet(ZoneRoles(standby: Set(standby), preferred: Set(preferred)), acceptsFewerReplicas: flag),
            .zoneSet(node, zones[Int(random.next() % 4)]), .standbyAdded(group, on: node),
            .standbyDropped(group, from: node), .replicaVoteChanged(group, on: node, isVoter: flag),
            .replicaVoteChanged(group, on: node, isVoter: !flag),
        ]
        return commands[Int(random.next() % UInt64(commands.count))]
    }

    private func command(for state: ControllerState, _ random: inout Xorshift) -> ControllerCommand {
        let (node, other) = (NodeID(1 + random.next() % 6), NodeID(1 + random.next() % 6))
        let group = state.dataGroups.randomElement(using: &random) ?? .controller
        let shard = ShardID(UInt32(random.next() % 2))
        let flag = random.next() % 4 > 0
        let epoch = state.moves[shard]?.epoch ?? Epoch(1)
        let some = state.allReplicas.filter { _ in random.next() % 4 > 0 }
        let commands: [ControllerCommand] = [
            .nodeAdded(node, isVoter: flag, addresses: [:]), .nodePromoted(node),
            flag ? .drainSet(node, random.next() % 4 == 0) : .nodeRemoved(node),
            flag ? .zoneSet(node, "zone \(other)") : .nodeReplaced(node, by: other, addresses: [:]),
            .nodeAnnounced(node, Incarnation(random.next()), addresses: [:]), .voteChanged(node, isVoter: flag),
            .replicaMoved(group, from: node, to: other), .replicaAdded(group, on: node),
            .replicaDropped(group, from: node), .replicaMoveCancelled(group, to: node),
            .replicasConfirmed(ready: some, gone: [], reversals: state.reversals), .replicasGone(some),
            .colocatedGroupAdded(state.nextGroup, like: group, isManual: flag), .groupRemoved(group),
            .movesPlanned([.init(shard, to: group)]), .shardSettled(shard, state.arrivals[shard]?.epoch ?? epoch),
            flag && state.movingShards.contains(shard)
                ? .finish(shard: shard.rawValue, epoch: epoch.rawValue) : .moveGivenUp(shard, epoch),
            .groupPinned(group, flag), .divideAgreed(flag), .placementOn(replicas: flag ? 3 : 5),
        ]
        return commands[Int(random.next() % UInt64(commands.count))]
    }
}

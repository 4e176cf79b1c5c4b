import KVBase
import KVController
import KVNode
import KVReplication
import KVService
import KVShard

extension SimulatedCluster {
    /// The shard map, as the leader of group 0 or else any node knows it.
    var shardMap: ShardMap? { (leader(of: .controller) ?? live.first)?.node?.controllerState.shardMap }

    var coordinator: Host? { shardMap.flatMap { leader(of: $0.owner(of: ShardID(0)).group) } }

    /// The shards that are locked at their groups' leaders.
    var lockedShards: [ShardID] {
        Set(shardMap?.owners.map(\.group) ?? []).sorted()
            .flatMap { leader(of: $0)?.node?.hostedReplica(of: $0)?.tablets ?? [] }
            .filter { !$0.isReleased && $0.tablet.mark.flags.contains(.locked) }.map(\.shard)
    }

    /// Gives shard 1 to a new group 2, and shard 2 to a new group 3; placement must be off.
    func divide(_ wait: ApplicationWorkload.Wait) throws {
        for (shard, group) in [(ShardID(1), GroupID(2)), (ShardID(2), GroupID(3))] {
            try insist("group \(group) is added", wait) {
                self.leader(of: group) != nil
            } order: {
                self.leader(of: .controller)?.node?.addGroup(group) { _ in }
            }
            try insist("shard \(shard) moves", wait) {
                self.shardMap?.owner(of: shard).group == group
            } order: {
                self.move(shard, to: group)
            }
        }
        try wait("the moves end", 10) { live.allSatisfy { $0.node?.hasMovingShards == false } }
    }

    func move(_ shard: ShardID, to group: GroupID) {
        leader(of: .controller)?.node?.place(.move(shard, to: group), isDryRun: false) { _ in }
    }

    /// Repeats an operator's order until it has had its effect.
    func insist(
        _ goal: String,
        _ wait: ApplicationWorkload.Wait,
        until isDone: @escaping () -> Bool,
        order: @escaping () -> Void
    ) throws {
        var next = world.now
        try wait(goal, 10) {
            if isDone() { return true }
            if world.now >= next {
                next = world.now + 100_000_000
                order()
            }
            return false
        }
    }

    /// Checks that all locks end; call it when the faults have ended.
    func requireUnlocked(_ wait: ApplicationWorkload.Wait) throws {
        guard !lockedShards.isEmpty else { return }
        // If a step is lost while its connection stays open, it is repeated only after the request timeout.
        let end = world.now + 7_000_000_000
        try wait("time passes", 8) { lockedShards.isEmpty || world.now >= end }
        try RoundInvariant.locksEnd.require(lockedShards.isEmpty, "shards \(lockedShards)")
    }
}

package import KVAdminModel
package import KVBase
package import KVNode
import KVOperations
package import KVRequests
package import KVService

// Lets simulations give administrators' orders. They cannot use the node's handlers, because those run in tasks.

extension Node {
    package func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) { control.leadership.transferLeadership(of: group, to: node, completion: completion) }

    package func placement(completion: @escaping @Sendable (Result<ClusterPlacement, ServiceError>) -> Void) {
        control.placementRunner.placement(completion: completion)
    }

    package func placementPlan(completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void) {
        control.placementRunner.placementPlan(completion: completion)
    }

    package func zones(completion: @escaping @Sendable (Result<ClusterZones, ServiceError>) -> Void) {
        control.placementRunner.zones(completion: completion)
    }

    package func changePlacement(
        _ change: ParsedPlacementChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) { control.placementRunner.changePlacement(change, isDryRun: isDryRun, completion: completion) }

    package func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void) {
        control.administration.members(completion: completion)
    }

    package func change(
        _ change: MemberChange,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) { control.administration.change(change, completion: completion) }

    package func finishUpgrade(completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {
        control.levelKeeper.finishUpgrade(completion: completion)
    }

    package func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void) {
        control.administration.stopNode(force: force, completion: completion)
    }

    package func shards(completion: @escaping @Sendable (Result<ClusterShards, ServiceError>) -> Void) {
        control.shardOrders.shards(completion: completion)
    }

    package func addGroup(
        _ group: GroupID?,
        completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void
    ) { control.shardOrders.addGroup(group, completion: completion) }

    package func place(
        _ change: ParsedShardChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<[ShardReassignment], ServiceError>) -> Void
    ) { control.shardOrders.place(change, isDryRun: isDryRun, completion: completion) }

    package func split(
        _ shard: ShardID,
        at cut: Int? = nil,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<ShardSplit, ServiceError>) -> Void
    ) { control.shardOrders.split(shard, at: cut, isDryRun: isDryRun, completion: completion) }

    package func recoverGroup(
        _ group: GroupID,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<GroupRecovery, ServiceError>) -> Void
    ) { control.groupRecoverer.recoverGroup(group, isDryRun: isDryRun, completion: completion) }
}

import KVBase
import KVNodeCore
package import KVRequests

// Requests that go to every shard, such as FLUSHALL.

extension Router {
    package func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            var starts = Set(core.cluster.allShards.map { core.cluster.shardMap.slots(of: $0).lowerBound })
            // Also address the upper half of the planned split. If the split is applied before this request, both halves
            // are then still cleared in one entry.
            if request.clears, let split = core.controller.state.plannedSplit { starts.insert(split.cut) }
            SlotCoverage.send(request, toShardsAt: starts.ordered(), through: self, completion)
        }
    }
}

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
            guard case .clearDatabases(let databases) = request, core.cluster.featureLevel < FeatureLevel.applications
            else {
                return sendToAllShards(request, completion)
            }
            guard databases != .all, let control = core.groups[.controller] else {
                return sendToAllShards(.clear, completion)
            }
            // Below `FeatureLevel.applications`, all keys are in database 0. This node's level may be stale, so catch
            // up with group 0 before relying on it.
            control.barrier { [self] error in
                if let error { return completion(.failure(error)) }
                guard core.cluster.featureLevel < FeatureLevel.applications else {
                    return sendToAllShards(request, completion)
                }
                if databases.contains(.first) {
                    sendToAllShards(.clear, completion)
                } else {
                    completion(.success(true))
                }
            }
        }
    }

    private func sendToAllShards(
        _ request: ShardRequest,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        var starts = Set(core.cluster.allShards.map { core.cluster.shardMap.slots(of: $0).lowerBound })
        // Also address the upper half of the planned split. If the split is applied before this request, both halves
        // are then still cleared in one entry.
        if request.clears, let split = core.controller.state.plannedSplit { starts.insert(split.cut) }
        SlotCoverage.send(request, toShardsAt: starts.ordered(), through: self, completion)
    }
}

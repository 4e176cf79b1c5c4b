import KVBase
import KVRequests

// Requests that go to every shard, such as FLUSHALL.

extension Router {
    func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        home.perform { [self] in
            guard case .clearDatabases(let databases) = request, cluster.featureLevel < FeatureLevel.applications else {
                return sendToAllShards(request, completion)
            }
            guard databases != .all, let control = groups[.controller] else {
                return sendToAllShards(.clear, completion)
            }
            // Below `FeatureLevel.applications`, all keys are in database 0. This node's level may be stale, so catch
            // up with group 0 before relying on it.
            control.barrier { [self] error in
                if let error { return completion(.failure(error)) }
                guard cluster.featureLevel < FeatureLevel.applications else {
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
        var batch = RequestBatch()
        for number in 0..<cluster.shardMap.shardCount {
            let first = cluster.shardMap.slots(of: ShardID(UInt32(number))).lowerBound
            request.add(to: &batch, Slot(rawValue: UInt16(first)), tag: UInt64(number))
        }
        if request.clears { batch.joinLast(cluster.shardMap.shardCount) }
        route(batch, to: ShardReplies(count: cluster.shardMap.shardCount, completion))
    }
}

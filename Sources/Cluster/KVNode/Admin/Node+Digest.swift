import KVBase
import KVController
package import KVRequests
import KVShard
import KVStorage

extension Node {
    package func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {
        onHome { [self] in
            let state = controller.state
            let isSpread =
                state.placement != nil && state.dataGroups.contains { state.nodes(of: $0).count < state.nodes.count }
            let shardCount = isSpread ? shardMap.shardCount : nil
            let pinned = groups.data.map { group in
                let shards = groups.shardMachine(of: group.id)?.pin() ?? []
                return (
                    group: group.id,
                    // A released tablet is empty, because its shard has moved to another group.
                    shards: shards.filter { !$0.mark.flags.contains(.released) },
                    replicas: isSpread ? state.nodes(of: group.id).count : nil
                )
            }
            environment.scanners.submit {
                do {
                    let digests = try pinned.flatMap { group, shards, replicas in
                        try shards.map { shard in
                            var digest = try ShardScan.digest(of: shard, group: group)
                            (digest.replicas, digest.shardCount) = (replicas, shardCount)
                            return digest
                        }
                    }
                    completion(.success(digests))
                } catch {
                    completion(.failure(ServiceError(.corruption, "a tablet cannot be read: \(error)")))
                }
            }
        }
    }
}

package import KVAdminModel
package import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVShard

/// Compacts or hashes this node's tablets on request.
///
/// Tablets are compacted one at a time, so that the background work of the others continues.
///
/// SENDABLE: touched on the home scheduler only.
package final class TabletJobs: @unchecked Sendable {
    private let core: NodeCore

    init(_ core: NodeCore) {
        self.core = core
    }

    package func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
            guard core.storage.beginManualCompaction() else {
                return completion(
                    .failure(
                        ServiceError(.overloaded, "a manual compaction is already running; wait until it has finished")
                    )
                )
            }
            let chosen = core.groups.data.flatMap { group in
                group.tablets.filter { shard == nil || $0.shard == shard }.map { (group: group.id, hosted: $0) }
            }
            if let shard, chosen.isEmpty {
                core.storage.endManualCompaction()
                return completion(.failure(ServiceError(.notFound, "node \(core.settings.node) has no shard \(shard)")))
            }
            compactNext(ArraySlice(chosen), [], completion)
        }
    }

    private func compactNext(
        _ rest: ArraySlice<(group: GroupID, hosted: HostedTablet)>,
        _ done: [CompactedShard],
        _ completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    ) {
        guard let next = rest.first, !core.lifecycle.isStopping else {
            core.storage.endManualCompaction()
            return completion(rest.isEmpty ? .success(done) : .failure(core.lifecycle.stoppingError))
        }
        let tablet = next.hosted.tablet
        let before = tablet.statistics.fileBytes
        tablet.flush()
        tablet.compactAll { [weak self] result in
            guard let self else { return completion(.failure(ServiceError(.unavailable, "the node has stopped"))) }
            core.home.perform { [self] in
                switch result {
                case .failure(let error):
                    core.storage.endManualCompaction()
                    let text = "cannot compact group \(next.group) shard \(next.hosted.shard): \(error)"
                    completion(.failure(ServiceError(error.isNoSpace ? .diskFull : .unavailable, text)))
                case .success:
                    let outcome = CompactedShard(
                        group: next.group,
                        shard: next.hosted.shard,
                        bytesBefore: before,
                        bytesAfter: tablet.statistics.fileBytes
                    )
                    compactNext(rest.dropFirst(), done + [outcome], completion)
                }
            }
        }
    }

    package func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {
        core.home.perform { [self] in
            let state = core.controller.state
            let isSpread =
                state.placement != nil && state.dataGroups.contains { state.nodes(of: $0).count < state.nodes.count }
            let shardCount = isSpread ? core.cluster.shardMap.shardCount : nil
            let pinned = core.groups.data.map { group in
                let shards = core.groups.shardMachine(of: group.id)?.pin() ?? []
                return (
                    group: group.id,
                    // A released tablet is empty, because its shard has moved to another group.
                    shards: shards.filter { !$0.mark.flags.contains(.released) },
                    replicas: isSpread ? state.nodes(of: group.id).count : nil
                )
            }
            core.environment.scanners.submit {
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

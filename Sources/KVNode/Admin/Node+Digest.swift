import KVBase
import KVReplication
package import KVService
import KVStorage

extension Node {
    package func digest(completion: @escaping @Sendable (Result<[ShardDigest], ServiceError>) -> Void) {
        onHome { [self] in
            // What was let go is nobody's data.
            let pinned = groups.data.compactMap { group in
                groups.shardMachine(of: group.id).map {
                    (group.id, $0.pin().filter { !$0.mark.flags.contains(.released) })
                }
            }
            environment.scanners.submit {
                do {
                    let digests = try pinned.flatMap { id, shards in
                        try shards.map { try ShardScan.digest(of: $0, group: id) }
                    }
                    completion(.success(digests))
                } catch {
                    completion(.failure(ServiceError(.corruption, "a tablet cannot be read: \(error)")))
                }
            }
        }
    }
}

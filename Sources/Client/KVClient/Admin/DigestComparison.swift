/// Whether the replicas of every shard hold the same data.
public struct DigestComparison: Sendable, Equatable {
    /// The differences; empty if all nodes responded and hold the same data at the same applied index.
    public let differences: [String]
    /// Each node's key count, in the order of the answers; nil if the node did not respond.
    public let keysByNode: [UInt64?]

    /// Whether nothing differs.
    public var areEqual: Bool { differences.isEmpty }
    /// Whether two replicas hold different data at the same applied index.
    ///
    /// Other differences, such as a node that does not answer, only leave the comparison incomplete.
    public let hasMismatch: Bool
    /// How many keys the cluster holds, counting one replica of each shard.
    public let keys: UInt64

    private struct ShardKey: Hashable {
        let group: String
        let shard: String
    }

    /// Compares the answers shard by shard.
    public init(_ answers: [NodeAnswer<[ShardDigest]>]) {
        var differences: [String] = []
        var byShard: [ShardKey: [(Endpoint, ShardDigest)]] = [:]
        var keysByNode: [UInt64?] = []
        var answered = 0
        for answer in answers {
            switch answer.result {
            case .failure(let error):
                differences.append("\(answer.endpoint) does not answer: \(error)")
                keysByNode.append(nil)
            case .success(let digests):
                answered += 1
                keysByNode.append(digests.reduce(0) { $0 &+ $1.keys })
                for digest in digests {
                    byShard[ShardKey(group: digest.group, shard: digest.shard), default: []].append(
                        (answer.endpoint, digest)
                    )
                }
            }
        }
        if answered > 0, byShard.isEmpty { differences.append("no node holds a shard") }
        let order = byShard.keys.sorted { (UInt64($0.shard) ?? .max, $0.group) < (UInt64($1.shard) ?? .max, $1.group) }
        var keysByShard: [String: UInt64] = [:]
        var hasMismatch = false
        for key in order {
            let digests = byShard[key] ?? []
            guard let (first, expected) = digests.first else { continue }
            keysByShard[key.shard] = expected.keys
            let holders = expected.replicas ?? answered
            if digests.count < holders {
                differences.append("shard \(key.shard): only \(digests.count) of \(holders) nodes hold it")
            }
            for (endpoint, digest) in digests.dropFirst() {
                if digest.appliedIndex != expected.appliedIndex {
                    differences.append(
                        "shard \(key.shard): \(first) is at index \(expected.appliedIndex), \(endpoint) at \(digest.appliedIndex)"
                    )
                } else if digest.keys != expected.keys || digest.hash != expected.hash {
                    hasMismatch = true
                    differences.append(
                        "shard \(key.shard): \(first) has \(expected.keys) keys \(expected.hash), "
                            + "\(endpoint) \(digest.keys) keys \(digest.hash)"
                    )
                }
            }
        }
        if let count = byShard.values.joined().compactMap(\.1.shardCount).max(), keysByShard.count < count {
            differences.append("the nodes that answered hold only \(keysByShard.count) of \(count) shards")
        }
        keys = keysByShard.values.reduce(0, &+)
        self.differences = differences
        self.hasMismatch = hasMismatch
        self.keysByNode = keysByNode
    }
}

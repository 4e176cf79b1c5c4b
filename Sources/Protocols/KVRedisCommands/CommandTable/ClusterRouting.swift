/// Tells Redis Cluster clients where to send a command that cannot be routed by a single key.
enum ClusterRouting {
    /// How the client combines the replies.
    enum Merge: String {
        case allSucceeded = "all_succeeded"
        case oneSucceeded = "one_succeeded"
        case logicalAnd = "agg_logical_and"
        case min = "agg_min"
        case sum = "agg_sum"
        case special
    }

    case multiShard(Merge? = nil)
    case allShards(Merge? = nil)
    case allNodes(Merge? = nil)
    case special

    /// The command tips in COMMAND INFO.
    var tips: [String] {
        switch self {
        case .multiShard(let merge): Self.tips("multi_shard", merge)
        case .allShards(let merge): Self.tips("all_shards", merge)
        case .allNodes(let merge): Self.tips("all_nodes", merge)
        case .special: Self.tips("special", nil)
        }
    }

    private static func tips(_ request: String, _ merge: Merge?) -> [String] {
        ["request_policy:\(request)"] + (merge.map { ["response_policy:\($0.rawValue)"] } ?? [])
    }
}

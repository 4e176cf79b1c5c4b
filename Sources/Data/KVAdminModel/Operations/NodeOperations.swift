/// The operations that concern the node which receives them.
package struct NodeOperations: Sendable {
    package let logLevel = AdminOperation<Void, String>(.get, "log-level", wrappedIn: "level")
    /// Changes the log level until the process ends.
    package let setLogLevel = AdminOperation<Void, String>(.put, "log-level", query: ["level"], wrappedIn: "level") {
        "set the log level of node \($0.node) to \($0["level"])"
    }
    /// Lists the slow requests, newest first.
    package let slowRequests = AdminOperation<Void, [SlowRequest]>(
        .get,
        "slow-requests",
        query: ["limit"],
        wrappedIn: "slowRequests"
    )
    /// Lists every setting with its source; none is a secret.
    package let settings = AdminOperation<Void, [NodeSetting]>(.get, "config", wrappedIn: "settings")
    /// Changes a setting until the process ends, or with `persist` for the whole cluster.
    package let changeSetting = AdminOperation<Void, [NodeSetting]>(
        .put,
        "config",
        query: ["name", "value", "persist"],
        wrappedIn: "settings"
    ) { "set \($0["name"]) to \($0["value"]) \($0.scope)" }
    package let resetSetting = AdminOperation<Void, [NodeSetting]>(
        .delete,
        "config",
        query: ["name", "persist"],
        wrappedIn: "settings"
    ) { "reset \($0["name"]) \($0.scope)" }
    /// Compacts one shard or all shards, and answers when that is done.
    package let compact = AdminOperation<Void, [CompactedShard]>(
        .post,
        "compact",
        query: ["shard"],
        wrappedIn: "shards"
    ) {
        "compacted the data of node \($0.node)"
    }
    package let digest = AdminOperation<Void, [ShardDigest]>(.get, "digest", wrappedIn: "digests")
}

extension AuditedRequest {
    fileprivate var scope: String { isOn("persist") ? "for the cluster" : "on node \(node)" }
}

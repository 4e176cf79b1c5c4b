package import KVAdminModel
package import KVRequests

/// Finds the busiest and the largest keys of the whole cluster.
///
/// Thread-safe. Each completion is called once, on any thread.
package protocol UsageService: AnyObject, Sendable {
    /// Merges the samples of all nodes, and names the nodes that do not answer promptly.
    func hotKeys(_ query: HotQuery, completion: @escaping @Sendable (Result<HotKeys, ServiceError>) -> Void)

    /// Starts a scan, and answers with its results after about a second, or sooner if the scan is finished.
    func bigKeys(_ query: SpaceQuery, completion: @escaping @Sendable (Result<BigKeys, ServiceError>) -> Void)

    /// Continues a scan in the same way. A scan advances only during these calls.
    ///
    /// If another node runs the scan, the call fails with `notLeader`, and the error names that node.
    func bigKeys(continuing scan: String, completion: @escaping @Sendable (Result<BigKeys, ServiceError>) -> Void)
}

package struct HotQuery: Sendable, Equatable {
    package static let topCounts = 1...100
    package static let windowsInSeconds = 1...60

    /// How many keys, slots, shards and clients to list.
    package var topCount = 10
    package var windowSeconds = 10

    package init() {}
}

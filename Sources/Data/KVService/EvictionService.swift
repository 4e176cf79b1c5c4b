package import KVBase
package import KVRequests

/// The cluster's eviction rules and the sizes of their scopes, as one node knows them.
package struct EvictionStatus: Equatable, Sendable {
    package var rules = EvictionRules()
    /// The estimated size of each measured scope; empty while this node has no contact with group 0.
    package var bytes: [EvictionScope: UInt64] = [:]
    /// The databases that would exceed their limit even after their policy had evicted every key that it may.
    package var full = DatabaseSet.none

    package init() {}
}

/// The interface through which a protocol server reads and changes the eviction rules.
///
/// Thread-safe. The caller checks that the client is an administrator.
package protocol EvictionService: AnyObject, Sendable {
    /// Calls `observer` now, and after every change of the status, on any thread.
    func observe(_ observer: @escaping @Sendable (EvictionStatus) -> Void)

    /// Finds an upper bound on the size of all keys in the cluster, before compression, without reading them.
    ///
    /// `completion` runs on any thread, with nil unless this node has an up-to-date replica of every shard.
    func boundSize(completion: @escaping @Sendable (_ bytesMax: UInt64?) -> Void)

    /// Changes the rules of the whole cluster.
    ///
    /// `edit` runs again if a concurrent change commits first. Once `completion` reports success, no leader chooses
    /// keys by the former rules, and this node's observers have seen the new ones.
    func changeRules(
        _ edit: @escaping @Sendable (inout EvictionRules) -> Void,
        completion: @escaping @Sendable (ServiceError?) -> Void
    )
}

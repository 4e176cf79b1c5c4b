package import KVAdminModel
package import KVBase
package import KVRequests

/// Recovers a data group that has permanently lost its majority.
///
/// Only the leader of group 0 accepts the request. Thread-safe.
package protocol GroupRecoveryService: AnyObject, Sendable {
    /// Chooses the best surviving replica; unless `isDryRun` is set, the group then continues from that replica alone.
    func recoverGroup(
        _ group: GroupID,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<GroupRecovery, ServiceError>) -> Void
    )
}

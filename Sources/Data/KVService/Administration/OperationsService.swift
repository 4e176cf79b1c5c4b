package import KVAdminModel
package import KVBase
package import KVRequests

/// Reads and changes settings, and runs manual compactions.
///
/// Thread-safe.
package protocol OperationsService: AnyObject, Sendable {
    /// All settings, in the order in which the reference configuration file lists them.
    var settings: [NodeSetting] { get }

    /// Changes a setting until the process ends; a nil value undoes such a change.
    /// - Throws: `notFound` for an unknown name, `badRequest` for an invalid value, `conflict` if it needs a restart.
    func changeSetting(_ name: String, to value: String?) throws(ServiceError) -> NodeSetting

    /// Stores a setting for the whole cluster; a nil value removes the stored one.
    /// - Throws: as `changeSetting` does, or if group 0 does not accept the change.
    func storeSetting(_ name: String, as value: String?) async throws(ServiceError) -> NodeSetting

    /// Compacts one shard or all shards on this node, dropping deleted and overwritten values.
    func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    )
}

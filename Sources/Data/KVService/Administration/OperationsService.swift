package import KVAdminModel
package import KVBase
package import KVRequests

/// What an operator may ask of one process: its settings, a change of those that can change, and compaction.
///
/// Any thread.
package protocol OperationsService: AnyObject, Sendable {
    /// Every setting in the order of the reference file.
    var settings: [NodeSetting] { get }

    /// Changes a setting until the process ends.
    /// - Throws: `notFound` for an unknown name, `badRequest` for a value that it does not take, `conflict` where it cannot change.
    func changeSetting(_ name: String, to value: String) throws(ServiceError) -> NodeSetting

    /// Rewrites this node's own tablets (one shard's, where named) without what deletions and older versions take; answered when
    /// that is done.
    func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    )
}

package import KVAdminModel
package import KVBase
package import KVRequests

/// Serves backups: the files of a node's tablets at one applied index, and the log after that index.
///
/// A snapshot is created, read in pieces, and released. An unread snapshot expires. Thread-safe.
package protocol BackupService: AnyObject, Sendable {
    /// Captures all given groups at the same moment, each at its applied index.
    ///
    /// The files are kept until `endBackup`. If `groups` is nil, the node must hold every shard.
    func beginBackup(
        _ consistency: BackupConsistency,
        of groups: [GroupID]?,
        completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    )
    /// Reads up to `count` bytes from a file of a snapshot.
    func readBackup(
        _ id: String,
        path: String,
        offset: UInt64,
        count: Int,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    )
    /// Removes a snapshot that was made for a backup.
    func endBackup(_ id: String, completion: @escaping @Sendable (ServiceError?) -> Void)
    /// Reads up to about `bytesMax` of applied log entries, starting at `index`, if the log still has them.
    func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPiece, ServiceError>) -> Void
    )
    /// Reads the users, persisted settings and eviction rules, as the bytes of a `SavedClusterState`.
    ///
    /// Unless `isStale` is set, they include every acknowledged change, which needs a majority of group 0.
    func readClusterState(isStale: Bool, completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void)
}

/// Determines which writes a backup contains.
package enum BackupConsistency: Sendable {
    /// The backup contains all writes that were acknowledged before the request, and possibly later ones.
    ///
    /// The node asks each group's leader for the index to wait for.
    case current
    /// The backup contains exactly the writes that were acknowledged before a single point in time.
    ///
    /// The node must lead every group; otherwise the request fails with `notLeader`.
    case fenced
    /// The backup contains the writes that this node has applied, no matter how far the node lags.
    ///
    /// This mode works without a majority.
    case stale
}

package import KVAdminModel
package import KVBase
package import KVRequests

/// What a backup asks of a node: its tablets at one applied index, file by file, and its log behind that.
///
/// A snapshot is made once, read in pieces and ended; one that nobody reads is removed after a while. Any thread.
package protocol BackupService: AnyObject, Sendable {
    /// Captures groups at their applied indexes, all in one turn of the loop; the files stay until `endBackup`.
    ///
    /// If `groups` is nil, the node must hold every shard.
    func beginBackup(
        _ consistency: BackupConsistency,
        of groups: [GroupID]?,
        completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    )
    /// Reads part of a file of a snapshot; shorter than `count` at its end.
    func readBackup(
        _ id: String,
        path: String,
        offset: UInt64,
        count: Int,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    )
    /// Removes a snapshot that was made for a backup.
    func endBackup(_ id: String, completion: @escaping @Sendable (ServiceError?) -> Void)
    /// Reads applied entries of a group's log from `index` on, at most about `bytesMax`, as far as they are kept.
    func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPiece, ServiceError>) -> Void
    )
}

/// What a backup has of the writes around it.
package enum BackupConsistency: Sendable {
    /// Every write that was answered before it was asked for, perhaps some that came meanwhile. The node hears from each group's leader how
    /// far that is.
    case current
    /// One moment of the whole cluster: every write that was answered before, and no other. Only a node that leads every group can make
    /// one, another answers `notLeader`.
    case fenced
    /// What this node has applied, however old that is: for what is left of a cluster that has no majority.
    case stale
}

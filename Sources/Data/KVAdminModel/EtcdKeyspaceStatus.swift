package struct EtcdKeyspaceStatus: Codable, Equatable, Sendable {
    package var keyspace: Int
    /// Whether an unfinished import makes the keyspace refuse clients.
    package var importing = false
    package var revision: Int64 = 1
    /// 0 before the first compaction.
    package var compactedRevision: Int64 = 0
    package var keys: Int64 = 0
    package var leases: Int64 = 0
    /// The length of the live keys and their values.
    package var liveBytes: Int64 = 0
    /// Like `liveBytes`, but with the old versions.
    package var storedBytes: Int64 = 0
    /// Nil if the answering node reaches no leader of the keyspace.
    package var leader: String?

    package init(keyspace: Int) { self.keyspace = keyspace }
}

/// The feature levels that requests can require; see docs/formats/versions.md.
package enum FeatureLevel {
    /// The feature level that introduces hashes, lists, sets, sorted sets and bit commands.
    package static let collections: UInt8 = 4
    /// The feature level that introduces multi-slot requests, programs, blocking commands, streams, numbered databases
    /// and Pub/Sub messages.
    package static let applications: UInt8 = 5
    /// The feature level that introduces the change history.
    package static let changes: UInt8 = 6
    /// The feature level that introduces large atomic writes, which are logged in several parts.
    package static let largeWrites: UInt8 = 7
    /// The feature level that introduces transactions across groups.
    package static let transactions: UInt8 = 8
    /// The feature level that introduces eviction, the rules of Redis's ACLs, and the commands of Redis 8 and Valkey 9.
    package static let installations: UInt8 = 9
    /// The feature level that introduces persisted settings, scheduled backups and the right to back up.
    package static let operations: UInt8 = 10
    /// The feature level that introduces the splitting of shards.
    package static let splits: UInt8 = 11
    /// The feature level that introduces etcd keyspaces.
    package static let etcd: UInt8 = 12
    /// A node that supports this feature level accepts forwarded writes that name their connection.
    package static let orderedWrites: UInt8 = 13
    /// The feature level that introduces user names such as `system:etcd-client`.
    package static let colonsInUserNames: UInt8 = 13
    /// The feature level that introduces standby zones, and preferred zones for leaders.
    package static let zoneRoles: UInt8 = 13
    /// The feature level that introduces strings in pages, and their uploads.
    package static let longStrings: UInt8 = 13
    /// A node that supports this feature level accepts sequences; the cluster need not have activated the level.
    package static let sequences: UInt8 = 14
    /// The feature level that introduces trimming in place, and etcd's deletions of over 100,000 keys.
    package static let largeRemovals: UInt8 = 14
    /// A node may ask another for an estimate of its keys.
    package static let estimates: UInt8 = 14
    /// Value files and partitioned indexes.
    package static let extendedTables: UInt8 = 14
    /// A node that supports this feature level knows a standby's horizon, its kept tablets and its checks of leaders.
    package static let commonCuts: UInt8 = 14
}

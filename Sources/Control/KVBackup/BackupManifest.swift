package import KVAdminModel
import KVBase
import KVController
import KVStorage

/// A backup's `manifest.json`, which lists its contents and is written last (docs/formats/backup.md).
package struct BackupManifest: Codable, Equatable, Sendable {
    package struct File: Codable, Equatable, Sendable {
        package var name: String
        /// In bytes.
        package var size: UInt64
        /// The checksum of the whole file.
        package var crc32c: UInt32
        /// Whether the file came from the previous backup instead of from the node.
        package var reused: Bool

        package init(name: String, size: UInt64, crc32c: UInt32, reused: Bool) {
            self.name = name
            self.size = size
            self.crc32c = crc32c
            self.reused = reused
        }
    }

    /// A shard's data as of its group's `index`.
    package struct Tablet: Codable, Equatable, Sendable {
        package var shard: UInt32
        /// The shard's ownership epoch.
        package var epoch: UInt64
        /// The tablet's directory in the node.
        package var directory: String
        /// The index of the last log entry that affected the shard.
        package var appliedIndex: UInt64
        /// The shard's revision counter.
        package var revision: UInt64
        /// The latest logged time, in milliseconds since 1970.
        package var loggedTimeMs: UInt64
        /// A running hash of all mutations that were applied to the shard, in hexadecimal.
        package var chainedHash: String
        package var files: [File]
        /// Nil unless the manifest has an `initialShardCount`.
        package var slots: HeldSnapshot.Slots?
    }

    /// An entry of a group's log.
    package struct Position: Codable, Equatable, Sendable {
        package var index: UInt64
        package var term: UInt64
    }

    /// The state of transactions across groups, as of the ends of the groups' tails.
    package struct Rounds: Codable, Equatable, Sendable {
        /// The newest round whose outcome the backup holds.
        package var generation: UInt64
        package var counter: UInt64
        /// False if a transaction may be present in part, because the backup is stale.
        package var whole: Bool
        /// The latest logged time in the tails, in milliseconds since 1970.
        package var timeMs: UInt64 = 0
    }

    /// The part of the tail that `groups` and `rounds` cannot describe.
    package struct Tail: Codable, Equatable, Sendable {
        package struct End: Codable, Equatable, Sendable {
            package var group: UInt32
            package var index: UInt64
            package var term: UInt64
        }

        /// The latest logged time in the tail, in milliseconds since 1970.
        package var timeMs: UInt64
        /// The groups that supplied no tablet, but adopt a shard within the tail.
        package var groups: [End]
    }

    /// A group's shards.
    package struct Group: Codable, Equatable, Sendable {
        package var group: UInt32
        /// The log index at which all the group's shards were captured.
        package var index: UInt64
        /// The term of the entry at `index`.
        package var term: UInt64
        package var tablets: [Tablet]
        /// The node that supplied the group; nil if one node supplied the whole backup.
        package var node: String?
        /// The entry through which every restore replays the saved log; nil if the tablets are enough.
        package var tail: Position?
    }

    /// The format of feature level 14, which is the only one that is written.
    package static let formatNumber = 7
    /// This format implies `includesEtcd`.
    private static let formatWithEtcd = 5
    package static let fileName = "manifest.json"

    package var format = BackupManifest.formatNumber
    /// The cluster, 32 hexadecimal digits.
    package var cluster: String
    /// The node that supplied the backup, or the first of several.
    package var node: String
    /// The incarnation of `node`; empty if several nodes supplied the backup.
    package var incarnation: String
    package var shardCount: Int
    /// How many shards the cluster had when it was created; nil if no captured shard had been split.
    package var initialShardCount: Int?
    /// Whether all groups were captured at the same moment.
    package var fenced: Bool
    /// In milliseconds since 1970, by the clock of the host that made the backup.
    package var createdAtMs: UInt64
    /// The earlier backup whose tables were reused.
    package var base: String?
    package var groups: [Group]
    /// The number of replicas of each group; nil if placement was off.
    package var replicas: Int?
    /// Nil if no transaction across groups had run.
    package var rounds: Rounds?
    /// Nil if the backup has no tail, or if `rounds` and the groups describe it.
    package var tail: Tail?
    /// Whether the backup has a file with users and settings; nil in backups of earlier releases.
    package var hasClusterState: Bool?
    /// True if the backup has an etcd keyspace, and otherwise nil.
    var includesEtcd: Bool?

    /// The nodes that supplied the backup, formatted for display, such as "nodes 1, 4".
    package var sourceText: String {
        let nodes = Set(groups.map { $0.node ?? node }).ordered { ($0.count, $0) < ($1.count, $1) }
        return (nodes.count == 1 ? "node " : "nodes ") + nodes.joined(separator: ", ")
    }

    /// A warning if the backup may hold part of a transaction.
    package var warning: String? {
        rounds?.whole == false
            ? "this backup was saved with --stale, so it may hold only part of a transaction across groups" : nil
    }

    /// Whether the tablets or the tail have an etcd keyspace.
    package var hasEtcd: Bool { format == Self.formatWithEtcd || includesEtcd == true }

    package var tablets: [Tablet] { groups.flatMap(\.tablets) }

    /// The cluster's setting `cluster.shards`.
    package var configuredShardCount: Int { initialShardCount ?? shardCount }

    package var totalBytes: UInt64 { files.reduce(0) { $0 + $1.file.size } }

    /// Every file with its path below the backup's folder.
    package var files: [(path: String, file: File)] {
        groups.flatMap { group in
            group.tablets.flatMap { tablet in
                tablet.files.map { (Self.path(group.group, tablet.shard, $0.name), $0) }
            }
        }
    }

    /// Whether a tablet's file is a table or a value file, which never change.
    package static func isTable(_ name: String) -> Bool { SSTableCheck.isTable(name) }

    /// A file's path relative to the backup's folder.
    package static func path(_ group: UInt32, _ shard: UInt32, _ name: String) -> String {
        "data/\(group)/\(shard)/\(name)"
    }
}

// MARK: The file

extension BackupManifest {
    /// The file's bytes: the JSON on one line, and a line with its checksum.
    package func encoded() throws(BackupError) -> [UInt8] { try ChecksummedJSON.encode(self) }

    /// Decodes a manifest, and validates the names and numbers that a restore will use.
    /// - Throws: `damage` if it is corrupt, `usage` for another format version.
    package init(decoding bytes: [UInt8], _ path: String) throws(BackupError) {
        self = try ChecksummedJSON.decode(bytes, formatMax: Self.formatNumber, path)
        if let fault { throw BackupError(.damage, "\(path): \(fault)") }
    }

    /// Why the manifest is invalid; nil if it is valid.
    package var fault: String? {
        guard ClusterID(cluster) != nil else { return "'\(cluster)' is not a cluster id" }
        guard (1...16_384).contains(shardCount) else { return "invalid shard count \(shardCount)" }
        if let replicas, !PlacementPolicy.replicasRange.contains(replicas) {
            return "invalid number of replicas \(replicas)"
        }
        let listed = groups.map(\.group) + (tail?.groups ?? []).map(\.group)
        guard Set(listed).count == listed.count else { return "a group is listed twice" }
        var shards: Set<UInt32> = []
        // Shard numbers may have gaps: one group may have been captured before its split, and another group after a
        // later split.
        let numberEnd = initialShardCount == nil ? shardCount : ShardRanges.countMax
        for group in groups {
            guard group.group != 0, group.index > 0, group.term > 0 else { return "group \(group.group) has no index" }
            guard group.tail?.index ?? .max >= group.index else { return "group \(group.group) is ahead of its tail" }
            for tablet in group.tablets {
                guard Int(tablet.shard) < numberEnd, shards.insert(tablet.shard).inserted else {
                    return "shard \(tablet.shard) is listed twice, or is not one of the \(shardCount) shards"
                }
                guard tablet.appliedIndex <= group.index else { return "shard \(tablet.shard) is ahead of its group" }
                for file in tablet.files where !Self.isPlain(file.name) { return "invalid file name '\(file.name)'" }
                guard Set(tablet.files.map(\.name)).count == tablet.files.count else {
                    return "shard \(tablet.shard) names a file twice"
                }
            }
        }
        guard shards.count == shardCount else { return "only \(shards.count) of \(shardCount) shards are listed" }
        guard let initialShardCount else { return nil }
        let slots = Dictionary(uniqueKeysWithValues: tablets.map { ($0.shard, $0.slots?.range) })
        return RestoredShards(initialCount: initialShardCount, slots) == nil ? RestoredShards.fault : nil
    }

    /// The slots that a tablet had when it was captured; nil only in an invalid manifest.
    package func slots(of tablet: Tablet) -> Range<Int>? {
        tablet.slots?.range ?? ShardRanges.initialSlots(of: ShardID(tablet.shard), among: configuredShardCount)
    }

    /// Whether a name is safe to use as a path component.
    package static func isPlain(_ name: String) -> Bool {
        !name.isEmpty && name != "." && name != ".." && name.utf8.count <= 64
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }
}

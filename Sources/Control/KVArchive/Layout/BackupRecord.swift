import KVAdminModel
package import KVBackup

/// The description of a backup at the destination, which is written after all its files.
package struct BackupRecord: Document {
    struct Cause: Codable, Equatable, Sendable {
        var reason: String
        /// Why the log before this backup is broken, if it is.
        var gap: String?
        /// The operator's latest request at the time, which this backup fulfils.
        var request: BackupRequest?
    }

    var cause: Cause
    /// The last round before the snapshots; the backup needs the log of all later rounds.
    var base: Stamp
    /// The users and settings as of `base`, in Base64.
    var state: String
    var snapshots: [HeldSnapshot]
    /// The objects of the tablets' files, by their paths in a backup folder.
    var files: [String: ArchiveName]
    /// The first whole round after the snapshots, whose log completes their transactions.
    var first: LogMark
    /// The earliest time that can be restored, in milliseconds since 1970.
    var fromMs: UInt64

    package static let formatVersion = ArchiveFormat.backupVersion

    /// The manifest of the backup as a folder.
    /// - Throws: `damage` if the record contradicts itself.
    package func manifest(createdAtMs: UInt64) throws(BackupError) -> BackupManifest {
        guard !snapshots.isEmpty else { throw BackupError(.damage, "the backup's record lists no snapshot") }
        var lists: [[UInt32]: [BackupManifest.File]] = [:]
        for source in SourceFile.all(in: snapshots) {
            guard let object = files[source.folderPath], object.size == source.size else {
                throw BackupError(.damage, "the backup's record names no object for \(source.folderPath)")
            }
            lists[[source.group, source.shard], default: []].append(
                .init(name: source.name, size: object.size, crc32c: object.checksum, reused: false)
            )
        }
        let manifest = BackupManifest(snapshots, createdAtMs: createdAtMs) { lists[[$0, $1]] ?? [] }
        if let fault = manifest.fault { throw BackupError(.damage, "the backup's record is invalid: \(fault)") }
        return manifest
    }
}

/// An operator's request for a backup ahead of the schedule.
struct BackupRequest: Codable, Equatable, Sendable {
    /// A random number that tells requests apart.
    var token: UInt64
    var isFull: Bool
}

/// A file of a snapshot that belongs in the backup.
struct SourceFile: Codable, Equatable, Sendable {
    let node: String
    let snapshot: String
    let group: UInt32
    let shard: UInt32
    /// Identifies the tablet among those of all replicas that the cluster has ever had.
    let tablet: String
    let name: String
    let size: UInt64

    /// The files of each shard's newest copy.
    static func all(in snapshots: [HeldSnapshot]) -> [SourceFile] {
        let coverage = ShardCoverage(snapshots)
        var files: [SourceFile] = []
        for held in snapshots {
            for group in held.groups {
                for tablet in group.tablets where coverage.group(of: tablet.shard) == group.group {
                    files += tablet.files.map {
                        SourceFile(
                            node: held.node,
                            snapshot: held.id,
                            group: group.group,
                            shard: tablet.shard,
                            tablet: "\(held.incarnation)/\(group.group)/\(tablet.directory)",
                            name: $0.name,
                            size: $0.size
                        )
                    }
                }
            }
        }
        return files
    }

    var folderPath: String { BackupManifest.path(group, shard, name) }
    var content: ArchiveName.Content { .file(tablet: tablet, name: name) }
    /// Only tables never change, so only they can be shared between backups.
    var isTable: Bool { BackupManifest.isTable(name) }
}

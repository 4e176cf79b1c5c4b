package import KVBackup
import KVEnvironment

/// Supplies a backup to a `BackupReader`, one group at a time; its calls block.
package protocol BackupSupply {
    /// The folder with the manifest, and with a log that has at least what `LogSieve.outline` keeps.
    var outline: BackupFolder { get }
    /// Supplies the tablets that were captured in a group, with a log that has at least what `sieve` keeps.
    func portion(of group: UInt32, _ sieve: LogSieve) throws -> any BackupPortion
    /// Frees the space of a group's portion, if it takes any.
    func release(_ group: UInt32) throws
}

/// The files that some shards of a backup need.
package protocol BackupPortion: Sendable {
    var folder: BackupFolder { get }
    /// The log to replay; nil if the outline has the whole log.
    var log: SavedLog? { get }
    /// Makes sure that `folder` has the files with these relative paths.
    func fetch(_ paths: Set<String>) throws
}

/// A complete backup, which is read where it is.
package struct LocalBackup: BackupSupply, BackupPortion {
    package let folder: BackupFolder

    package init(_ folder: BackupFolder) { self.folder = folder }

    package var outline: BackupFolder { folder }
    package var log: SavedLog? { nil }

    package func portion(of group: UInt32, _ sieve: LogSieve) -> any BackupPortion { self }
    package func release(_ group: UInt32) {}

    package func fetch(_ paths: Set<String>) throws {
        guard let missing = paths.first(where: { !folder.fileSystem.exists(folder.path + "/" + $0) }) else { return }
        throw BackupError(.damage, "\(folder.path)/\(missing) is missing")
    }
}

import KVBase
package import KVEnvironment

/// Writes a backup into a temporary folder, and renames the folder once everything is durable.
///
/// Tables are immutable. If the previous backup from the same node incarnation has a table, the writer verifies and
/// links that copy instead of fetching it. Each backup is still self-contained, and can be deleted on its own.
package struct BackupWriter: Sendable {
    private let repository: BackupFolder
    package let folder: BackupFolder
    private let name: String
    private let baseName: String?
    private let known: [String: BackupManifest.File]
    /// Held while the backup is written; if a partial folder is not locked, its writer is gone.
    private let lock: any FileLock
    private var fileSystem: any FileSystem { repository.fileSystem }

    private static let lockName = "LOCK"

    /// Starts a backup, reusing the tables of `base` if given.
    ///
    /// It also removes the remains of interrupted backups.
    /// - Throws: `usage` if a backup with this name exists or is being written.
    package init(
        _ fileSystem: any FileSystem,
        repository path: String,
        name: String,
        base: (name: String, manifest: BackupManifest)?
    ) throws(BackupError) {
        repository = BackupFolder(fileSystem, path)
        folder = BackupFolder(fileSystem, repository.path + "/" + name + BackupFolder.partialSuffix)
        self.name = name
        baseName = base?.name
        var known: [String: BackupManifest.File] = [:]
        for group in base?.manifest.groups ?? [] {
            for tablet in group.tablets {
                for file in tablet.files {
                    known[Self.key(group.group, tablet.shard, tablet.directory, file.name)] = file
                }
            }
        }
        self.known = known
        guard BackupManifest.isPlain(name) else {
            throw BackupError(.usage, "'\(name)' is not a valid backup name: use a plain file name")
        }
        guard !fileSystem.exists(repository.path + "/" + name) else {
            throw BackupError(.usage, "\(repository.path)/\(name) already exists: choose another --name")
        }
        guard !fileSystem.exists(folder.path) || Self.hasOnlyOwnNames(fileSystem, folder.path) else {
            throw BackupError(.usage, "\(folder.path) is not an unfinished backup: move it, or choose another --name")
        }
        do throws(FileError) {
            try fileSystem.createDurableDirectory(repository.path)
            for name in try fileSystem.list(repository.path) where name.hasSuffix(BackupFolder.partialSuffix) {
                // Ignore a failed cleanup. It matters only if the folder has this backup's name, and then the code
                // below fails.
                try? Self.removeAbandoned(fileSystem, repository.path + "/" + name)
            }
            try fileSystem.createDirectory(folder.path)
            lock = try fileSystem.lock(folder.path + "/" + Self.lockName)
            try fileSystem.createDirectory(folder.path + "/data")
        } catch {
            guard error.reason != .locked else {
                throw BackupError(
                    .usage,
                    "\(repository.path)/\(name) is being written by another process: wait, or choose another --name"
                )
            }
            throw BackupError(error)
        }
    }

    /// Whether a folder holds nothing but a backup's files; other programs use the suffix `.partial` too.
    private static func hasOnlyOwnNames(_ fileSystem: any FileSystem, _ path: String) -> Bool {
        let files = [BackupManifest.fileName, BackupLogIndex.fileName, BackupFolder.clusterStateName]
        let own = [lockName, "data", "log"] + files + files.map { $0 + ".new" }
        guard let names = try? fileSystem.list(path), names.allSatisfy({ own.contains($0) }) else { return false }
        return !names.contains("data")
            || (try? fileSystem.list(path + "/data"))?.allSatisfy { UInt32($0) != nil } == true
    }

    /// Removes a partial backup unless another process holds its lock.
    private static func removeAbandoned(_ fileSystem: any FileSystem, _ path: String) throws(FileError) {
        guard hasOnlyOwnNames(fileSystem, path) else { return }
        let lock = try fileSystem.lock(path + "/" + lockName)
        defer { lock.release() }
        try fileSystem.removeTree(path)
    }

    private static func key(_ group: UInt32, _ shard: UInt32, _ directory: String, _ name: String) -> String {
        "\(group)/\(shard)/\(directory)/\(name)"
    }

    package func begin(group: UInt32, shard: UInt32) throws(BackupError) {
        do throws(FileError) {
            try fileSystem.createDirectory(folder.path + "/data/\(group)")
            try fileSystem.createDirectory(folder.path + "/data/\(group)/\(shard)")
        } catch { throw BackupError(error) }
    }

    /// Links a table from the previous backup; nil if that backup has no intact copy.
    package func reuse(
        group: UInt32,
        shard: UInt32,
        directory: String,
        name: String,
        size: UInt64
    ) -> BackupManifest.File? {
        // Only tables are immutable. Other files must be fetched again.
        guard BackupManifest.isTable(name), let baseName,
            let file = known[Self.key(group, shard, directory, name)], file.size == size
        else { return nil }
        let path = BackupManifest.path(group, shard, name)
        let source = repository.path + "/" + baseName + "/" + path
        // After any problem with the old copy, the caller fetches the table from the node.
        guard let found = try? BackupFolder(fileSystem, repository.path).read(source, { _ in }), found.size == size,
            found.checksum == file.crc32c, (try? fileSystem.shareFile(source, to: folder.path + "/" + path)) != nil
        else { return nil }
        return BackupManifest.File(name: name, size: size, crc32c: file.crc32c, reused: true)
    }

    /// A file that is fetched piece by piece.
    package final class Incoming {
        private let file: any File
        /// The number of bytes written so far.
        package private(set) var size: UInt64 = 0
        private var checksum: UInt32 = 0

        init(_ file: any File) { self.file = file }

        package func add(_ bytes: [UInt8]) throws(BackupError) {
            do throws(FileError) {
                let position = size
                try bytes.withUnsafeBufferPointer { (buffer) throws(FileError) in
                    try file.write(UnsafeRawBufferPointer(buffer), at: position)
                }
            } catch { throw BackupError(error) }
            checksum = CRC32C.checksum(bytes, seed: checksum)
            size += UInt64(bytes.count)
        }

        /// Syncs the file, and returns its entry for the manifest.
        package func end(_ name: String) throws(BackupError) -> BackupManifest.File {
            do throws(FileError) { try file.synchronize() } catch { throw BackupError(error) }
            file.close()
            return BackupManifest.File(name: name, size: size, crc32c: checksum, reused: false)
        }
    }

    /// Creates a file that will be fetched from the node.
    package func incoming(group: UInt32, shard: UInt32, name: String) throws(BackupError) -> Incoming {
        guard BackupManifest.isPlain(name) else { throw BackupError(.damage, "'\(name)' is not a valid file name") }
        do throws(FileError) {
            let path = folder.path + "/" + BackupManifest.path(group, shard, name)
            return Incoming(try fileSystem.open(path, .createNew))
        } catch { throw BackupError(error) }
    }

    /// Writes the manifest, renames the folder to its final name, and returns the new path.
    ///
    /// The files of `tail` must have been fetched after the manifest's creation time.
    package func finish(_ manifest: BackupManifest, tail: [BackupLogIndex.File]? = nil) throws(BackupError) -> String {
        if let fault = manifest.fault { throw BackupError(.damage, "the node sent an invalid backup: \(fault)") }
        let bytes = try manifest.encoded()
        if let tail {
            var index = BackupLogIndex(manifest: CRC32C.checksum(bytes))
            index.files = tail
            for group in manifest.groups { index.note(group.group, reaches: manifest.createdAtMs) }
            try folder.replaceLogIndex(index)
        }
        do throws(FileError) {
            for group in manifest.groups {
                for tablet in group.tablets {
                    try fileSystem.synchronizeDirectory(folder.path + "/data/\(group.group)/\(tablet.shard)")
                }
                try fileSystem.synchronizeDirectory(folder.path + "/data/\(group.group)")
            }
            try fileSystem.synchronizeDirectory(folder.path + "/data")
            try fileSystem.remove(folder.path + "/" + Self.lockName)
            try fileSystem.replace(folder.path + "/" + BackupManifest.fileName, with: bytes)
            let path = repository.path + "/" + name
            try fileSystem.rename(folder.path, to: path)
            try fileSystem.synchronizeDirectory(repository.path)
            try fileSystem.synchronizeDirectory(parentDirectory(of: repository.path))
            lock.release()
            return path
        } catch { throw BackupError(error) }
    }

    /// Deletes the partial backup.
    package func abandon() {
        // If this fails, the next backup removes the folder.
        try? fileSystem.removeTree(folder.path)
        lock.release()
    }
}

import KVBase
package import KVEnvironment
import KVStorage

/// A backup's folder, or a repository of such folders.
///
/// A backup holds `manifest.json`, `data/<group>/<shard>/<file>`, `log.json` and `log/<group>-<first>.log`. It is
/// complete once it has a manifest. While it is being written, its name ends in `.partial`.
package struct BackupFolder: Sendable {
    package let fileSystem: any FileSystem
    package let path: String

    package init(_ fileSystem: any FileSystem, _ path: String) {
        self.fileSystem = fileSystem
        self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
    }

    /// Marks the folder of an unfinished backup.
    package static let partialSuffix = ".partial"
    static let pieceBytes = 1 << 20

    /// Reads this backup's manifest.
    /// - Throws: `usage` if it is missing, or another error if it is unreadable.
    package func manifest() throws(BackupError) -> BackupManifest {
        let file = path + "/" + BackupManifest.fileName
        guard fileSystem.exists(file) else { throw absence }
        return try BackupManifest(decoding: try contents(of: BackupManifest.fileName), file)
    }

    /// Reads a small file of this folder.
    func contents(of name: String) throws(BackupError) -> [UInt8] {
        do throws(FileError) { return try fileSystem.readAll(path + "/" + name) } catch { throw BackupError(error) }
    }

    /// Replaces a file of this folder atomically and durably.
    func replace(_ name: String, with bytes: [UInt8]) throws(BackupError) {
        do throws(FileError) { try fileSystem.replace(path + "/" + name, with: bytes) } catch {
            throw BackupError(error)
        }
    }

    /// The error for a missing manifest; if the path is a repository, the message lists its backups.
    private var absence: BackupError {
        // If the backups cannot be listed, the error message just omits the list.
        let names = ((try? list()) ?? []).map { "\(path)/\($0.name)" }
        guard let last = names.last else {
            return BackupError(
                .usage,
                "\(path) is not a backup, or was never completed: it has no manifest.json"
            )
        }
        let shown = names.suffix(Self.namesShown).joined(separator: ", ")
        return BackupError(
            .usage,
            "\(path) is a folder of \(names.count) backups, not a backup: name one of them, such as \(last)"
                + (names.count > 1 ? " (there are\(names.count > Self.namesShown ? " …" : "") \(shown))" : "")
        )
    }

    private static let namesShown = 5

    /// The repository's backups by name, each with its manifest or the error from reading it.
    package func list() throws(BackupError) -> [(name: String, manifest: Result<BackupManifest, BackupError>)] {
        let names: [String]
        do throws(FileError) { names = try fileSystem.list(path).ordered() } catch {
            throw BackupError(error)
        }
        return names.compactMap { name in
            let folder = BackupFolder(fileSystem, path + "/" + name)
            guard fileSystem.exists(folder.path + "/" + BackupManifest.fileName) else { return nil }
            return (name, Result { () throws(BackupError) in try folder.manifest() })
        }
    }

    /// The repository's newest complete backup from this incarnation of the node.
    package func newest(cluster: String, node: String, incarnation: String) -> (name: String, BackupManifest)? {
        newest { $0.cluster == cluster && $0.node == node && $0.incarnation == incarnation }
    }

    /// Finds the cluster's newest complete backup that was taken with placement on, regardless of which nodes supplied
    /// it.
    ///
    /// Reusing that backup's tables is safe. Directory names include the replica's number, so tables of different
    /// replicas never match.
    package func newestPlaced(cluster: String) -> (name: String, BackupManifest)? {
        newest { $0.cluster == cluster && $0.replicas != nil }
    }

    /// Finds the repository's newest complete backup, by creation time rather than by name.
    ///
    /// - Throws: if there is none, or if a manifest cannot be read, because that backup may be the newest.
    package func latest() throws(BackupError) -> BackupFolder {
        var saved: [(timeMs: UInt64, name: String)] = []
        for (name, manifest) in try list() where !name.hasSuffix(Self.partialSuffix) {
            saved.append((try manifest.get().createdAtMs, name))
        }
        guard let newest = saved.max(by: { $0 < $1 }) else {
            throw BackupError(.usage, "\(path) contains no backup: make one with 'kvctl snapshot save \(path)'")
        }
        return BackupFolder(fileSystem, path + "/" + newest.name)
    }

    private func newest(where fits: (BackupManifest) -> Bool) -> (name: String, BackupManifest)? {
        // If the repository cannot be listed, no backup is reused.
        let all = (try? list()) ?? []
        let fitting = all.compactMap { name, result -> (String, BackupManifest)? in
            guard case .success(let manifest) = result, fits(manifest) else { return nil }
            return (name, manifest)
        }
        return fitting.max { $0.1.createdAtMs < $1.1.createdAtMs }
    }

    /// Verifies the size and checksum of each file, every block of each tablet, and the saved log.
    ///
    /// `progress` receives the number of bytes read.
    package func verify(progress: (UInt64) -> Void = { _ in }) throws(BackupError) -> [String] {
        let manifest = try manifest()
        var findings: [String] = []
        for (name, file) in manifest.files {
            do throws(BackupError) {
                let (size, checksum) = try read(path + "/" + name) { progress(UInt64($0.count)) }
                if size != file.size {
                    findings.append("\(name) has \(size) bytes, \(file.size) expected")
                } else if checksum != file.crc32c {
                    findings.append("\(name) does not match its recorded checksum")
                }
            } catch { findings.append("\(error)") }
        }
        guard findings.isEmpty else { return findings }
        for group in manifest.groups {
            for tablet in group.tablets {
                let directory = path + "/data/\(group.group)/\(tablet.shard)"
                findings += TabletInspection.verify(fileSystem, directory).findings.map { "\($0)" }
            }
        }
        do throws(BackupError) { _ = try clusterState(isExpected: manifest.hasClusterState == true) } catch {
            findings.append("\(error)")
        }
        return findings + logFindings(manifest)
    }

    /// Reads a whole file, and returns its size and checksum.
    package func read(
        _ file: String,
        _ body: (UnsafeRawBufferPointer) throws(FileError) -> Void
    ) throws(BackupError)
        -> (size: UInt64, checksum: UInt32)
    {
        do throws(FileError) {
            let source = try fileSystem.open(file, .read)
            defer { source.close() }
            var buffer = [UInt8](repeating: 0, count: Self.pieceBytes)
            var (offset, checksum): (UInt64, UInt32) = (0, 0)
            while true {
                let position = offset
                let count = try buffer.withUnsafeMutableBufferPointer { (bytes) throws(FileError) -> Int in
                    let view = UnsafeMutableRawBufferPointer(bytes)
                    let count = try source.read(into: view, at: position)
                    let found = UnsafeRawBufferPointer(rebasing: view[..<count])
                    checksum = CRC32C.checksum(found, seed: checksum)
                    if count > 0 { try body(found) }
                    return count
                }
                guard count > 0 else { return (offset, checksum) }
                offset += UInt64(count)
            }
        } catch {
            throw BackupError(error.reason == .notFound ? .damage : .file, "\(error)")
        }
    }

    /// Copies a file of the backup, and verifies it against the manifest.
    package func copy(
        _ name: String,
        _ file: BackupManifest.File,
        to target: String,
        progress: (UInt64) -> Void
    ) throws(BackupError) {
        let fresh: any File
        do throws(FileError) { fresh = try fileSystem.open(target, .createNew) } catch {
            throw BackupError(error)
        }
        defer { fresh.close() }
        var offset: UInt64 = 0
        let (size, checksum) = try read(path + "/" + name) { (bytes) throws(FileError) in
            try fresh.write(bytes, at: offset)
            offset += UInt64(bytes.count)
            progress(UInt64(bytes.count))
        }
        guard size == file.size, checksum == file.crc32c else {
            throw BackupError(
                .damage,
                "\(path)/\(name) does not match its recorded checksum (\(size) bytes, \(file.size) expected): restore from another backup"
            )
        }
        do throws(FileError) { try fresh.synchronize() } catch { throw BackupError(error) }
    }
}

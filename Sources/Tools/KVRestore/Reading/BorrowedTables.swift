import KVBackup
import KVEnvironment
import Synchronization

/// A file system on which the tablets in a scratch folder read a backup's tables in place.
///
/// An empty file stands for each table, and the table is fetched when it is first opened. A table's key range cannot
/// tell whether it is needed, because the log may copy any key's value into a wanted key.
final class BorrowedTables: FileSystem {
    private struct Table {
        /// Relative to the backup's folder.
        let path: String
        let size: UInt64
    }

    private struct State {
        /// By the name of the shard's folder, and then by the name of the file.
        var tables: [Substring: [Substring: Table]] = [:]
        var fetched: Set<String> = []
        var failure: (any Error)?
    }

    private let base: any FileSystem
    private let scratch: String
    private let source: any BackupPortion
    private let state = Mutex(State())

    init(from source: any BackupPortion, in scratch: String) {
        (base, self.scratch, self.source) = (source.folder.fileSystem, scratch + "/", source)
    }

    /// Why a table could not be fetched; the storage engine only sees an I/O error.
    var failure: (any Error)? { state.withLock { $0.failure } }

    /// The folder below which all copies of a shard's tablet must be.
    func folder(of route: ShardRoute) -> String { "\(scratch)\(route.shard)" }

    /// Puts the captured tablet into `directory`; its files other than tables must have been fetched.
    func lend(_ route: ShardRoute, into directory: String) throws {
        try base.createDirectory(directory)
        for file in route.tablet.files {
            let (path, target) = (route.path(of: file.name), directory + "/" + file.name)
            guard file.isTable else {
                try source.folder.copy(path, file, to: target) { _ in }
                continue
            }
            try base.open(target, .createNew).close()
            let table = Table(path: path, size: file.size)
            state.withLock { $0.tables["\(route.shard)", default: [:]][file.name[...]] = table }
        }
    }

    /// Fetches the files that have not been fetched yet.
    func fetch(_ paths: [String]) throws {
        let missing = state.withLock { Set(paths).subtracting($0.fetched) }
        guard !missing.isEmpty else { return }
        try source.fetch(missing)
        state.withLock { $0.fetched.formUnion(missing) }
    }

    private func table(at path: String) -> Table? {
        guard path.hasPrefix(scratch) else { return nil }
        let parts = path.dropFirst(scratch.count).split(separator: "/")
        guard let shard = parts.first, let name = parts.last else { return nil }
        return state.withLock { $0.tables[shard]?[name] }
    }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        guard mode == .read, let table = table(at: path) else { return try base.open(path, mode) }
        do { try fetch([table.path]) } catch {
            state.withLock { $0.failure = $0.failure ?? error }
            throw FileError(.open, path: path, reason: .inputOutput)
        }
        return try base.open(source.folder.path + "/" + table.path, .read)
    }

    func size(_ path: String) throws(FileError) -> UInt64 {
        if let table = table(at: path) { table.size } else { try base.size(path) }
    }

    /// Gives a borrowed table a further empty file, which also works on a disk without hard links.
    func link(_ from: String, to: String) throws(FileError) {
        if table(at: to) == nil { try base.link(from, to: to) } else { try base.open(to, .createNew).close() }
    }

    func createDirectory(_ path: String) throws(FileError) { try base.createDirectory(path) }
    /// Does nothing, because no scratch file is used after a crash.
    func synchronizeDirectory(_ path: String) {}
    func list(_ path: String) throws(FileError) -> [String] { try base.list(path) }
    func exists(_ path: String) -> Bool { base.exists(path) }
    func rename(_ from: String, to: String) throws(FileError) { try base.rename(from, to: to) }
    func remove(_ path: String) throws(FileError) { try base.remove(path) }
    func removeTree(_ path: String) throws(FileError) { try base.removeTree(path) }
    func lock(_ path: String) throws(FileError) -> any FileLock { try base.lock(path) }
    func space(_ path: String) throws(FileError) -> DiskSpace { try base.space(path) }
}

extension BackupManifest.File {
    var isTable: Bool { BackupManifest.isTable(name) }
}

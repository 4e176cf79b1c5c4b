import KVBase
import KVEnvironment
import KVStorage

/// SSTables received in snapshot transfers, kept until a snapshot is installed.
///
/// They are stored as `groups/<group>/incoming-tables/<uid>-<size>`.
///
/// Tables are immutable and successive snapshots share most of them, so an aborted transfer can be resumed, even after
/// a restart. A table is added once it is complete and durable. When a new transfer starts, the tables that it does not
/// use are deleted.
///
/// Used on worker threads.
struct ReceivedSSTables: Sendable {
    /// The name of the tables' folder in a group's directory.
    static let folderName = "incoming-tables"

    let fileSystem: any FileSystem
    let folder: String
    /// Keeps the group's directory from being deleted while a receiver's job holds this struct.
    private let lease: GroupDirectory.Lease?

    init(_ fileSystem: any FileSystem, ofGroupIn directory: String, lease: GroupDirectory.Lease? = nil) {
        self.lease = lease
        self.fileSystem = fileSystem
        folder = directory + "/" + Self.folderName
    }

    /// The file name of the table with this UID and size.
    static func name(uid: UInt64, size: UInt64) -> String { "\(hexadecimal(uid))-\(size)" }

    func bytes() throws(FileError) -> UInt64 {
        guard fileSystem.exists(folder) else { return 0 }
        return try fileSystem.list(folder).reduce(0) { $0 + (Self.size($1) ?? 0) }
    }

    private static func size(_ name: String) -> UInt64? { name.split(separator: "-").last.flatMap { UInt64($0) } }

    /// Keeps the tables listed in `names`, and moves all other tables into a new folder at the path `strays`, to be
    /// deleted.
    ///
    /// Returns the listed names for which a table exists, and the total size of the moved tables.
    func keep(
        only names: Set<String>,
        strays: String
    ) throws(FileError) -> (held: Set<String>, strayBytes: UInt64) {
        try fileSystem.createDurableDirectory(folder)
        var held: Set<String> = []
        var strayBytes: UInt64 = 0
        for name in try fileSystem.list(folder) {
            let path = folder + "/" + name
            if names.contains(name), try fileSystem.size(path) == Self.size(name) {
                held.insert(name)
                continue
            }
            if !fileSystem.exists(strays) { try fileSystem.createDirectory(strays) }
            try fileSystem.rename(path, to: strays + "/" + name)
            strayBytes += Self.size(name) ?? 0
        }
        return (held, strayBytes)
    }

    /// Moves a table into the folder; the file must already be synced.
    func take(_ path: String, as name: String) throws(FileError) {
        try fileSystem.rename(path, to: folder + "/" + name)
        try fileSystem.synchronizeDirectory(folder)
    }

    /// Hard-links a table to its path in the snapshot, or moves it there if linking fails.
    func link(_ name: String, at path: String) throws(FileError) {
        let held = folder + "/" + name
        do throws(FileError) { try fileSystem.link(held, to: path) } catch { try fileSystem.rename(held, to: path) }
    }

    /// Undoes `link`, if that had to move the table.
    func takeBack(_ name: String, from path: String) throws(FileError) {
        if !fileSystem.exists(folder + "/" + name), fileSystem.exists(path) { try take(path, as: name) }
    }

    /// Deletes all tables, first renaming their folder to `strays` so that they disappear atomically.
    func removeAll(strays: String) throws(FileError) {
        guard fileSystem.exists(folder) else { return }
        try fileSystem.rename(folder, to: strays)
        try fileSystem.removeTree(strays)
    }
}

import KVBase
import KVEnvironment
import KVStorage

/// Tables that arrived with a group's snapshots, kept until one is installed.
///
///     groups/<group>/incoming-tables/<uid>-<size>
///
/// Tables never change, and a later snapshot of the group shares most of them with the one before: a transfer that was given up is not in
/// vain, also where this node was started anew since. A table gets its name here when all of it is on stable storage. There are only those of
/// the last snapshot that was offered.
///
/// Worker threads.
struct ReceivedSSTables: Sendable {
    /// The name of their folder in a group's directory.
    static let folderName = "incoming-tables"

    let fileSystem: any FileSystem
    let folder: String
    /// Every job of a receiver carries this struct, and with it the lease.
    private let lease: GroupDirectory.Lease?

    /// The tables of the group whose directory this is.
    init(_ fileSystem: any FileSystem, ofGroupIn directory: String, lease: GroupDirectory.Lease? = nil) {
        self.lease = lease
        self.fileSystem = fileSystem
        folder = directory + "/" + Self.folderName
    }

    /// What the table with this uid and size is called here.
    static func name(uid: UInt64, size: UInt64) -> String { "\(hexadecimal(uid))-\(size)" }

    /// How many bytes are here.
    func bytes() throws(FileError) -> UInt64 {
        guard fileSystem.exists(folder) else { return 0 }
        return try fileSystem.list(folder).reduce(0) { $0 + (Self.size($1) ?? 0) }
    }

    private static func size(_ name: String) -> UInt64? { name.split(separator: "-").last.flatMap { UInt64($0) } }

    /// Says which of these tables are here, and moves all others into `strays`, a new folder that is to be removed, with so many bytes in it.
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

    /// Takes in a table whose bytes are on stable storage.
    func take(_ path: String, as name: String) throws(FileError) {
        try fileSystem.rename(path, to: folder + "/" + name)
        try fileSystem.synchronizeDirectory(folder)
    }

    /// Puts a table where its snapshot has it; here it stays until that is installed, if the disk knows hard links.
    func link(_ name: String, at path: String) throws(FileError) {
        let held = folder + "/" + name
        do throws(FileError) { try fileSystem.link(held, to: path) } catch { try fileSystem.rename(held, to: path) }
    }

    /// Removes them all; `strays` is a new folder in which they go at once, before their space is free.
    func removeAll(strays: String) throws(FileError) {
        guard fileSystem.exists(folder) else { return }
        try fileSystem.rename(folder, to: strays)
        try fileSystem.removeTree(strays)
    }
}

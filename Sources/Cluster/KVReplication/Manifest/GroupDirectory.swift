package import KVEnvironment

/// Marks and deletes the directory of a replica that has left its group.
///
/// Every method blocks, and may be repeated after a failure or a crash. See docs/formats/group-manifest.md.
package struct GroupDirectory: Sendable {
    /// A token that prevents the deletion of a group's files while any reference to the token exists.
    ///
    /// The group's store, each of its tablets and each job that writes into the directory hold the same lease.
    package final class Lease: Sendable {}

    private static let goneName = "GONE"
    /// The quarantine marker's path is the directory's path plus this suffix.
    static let quarantineSuffix = ".quarantined"

    private let fileSystem: any FileSystem
    private let path: String
    private var manifestPath: String { path + "/MANIFEST" }
    private var gonePath: String { path + "/" + Self.goneName }

    /// The directory at `path`, which need not exist.
    package init(_ fileSystem: any FileSystem, _ path: String) {
        self.fileSystem = fileSystem
        self.path = path
    }

    /// Whether the replica's deletion has begun.
    package var isGone: Bool { fileSystem.exists(gonePath) }

    /// Whether the directory holds a replica that can be opened.
    package var isLive: Bool { fileSystem.exists(manifestPath) && !isGone }

    /// Whether the directory holds no data, as after a crash while it was being created or deleted.
    package var isEmpty: Bool { (try? fileSystem.list(path))?.allSatisfy { $0 == "MANIFEST.new" } ?? false }

    /// Records durably that the replica must never be opened again; its tables stay readable.
    package func markGone() throws(FileError) {
        guard fileSystem.exists(path) else { return }
        // Rewrite the `GONE` file even if it exists, because its earlier sync may have failed.
        guard isLive else { return try fileSystem.replace(gonePath, with: []) }
        // Create the marker by renaming the manifest, which works even on a full disk.
        try fileSystem.rename(manifestPath, to: gonePath)
        try fileSystem.synchronizeDirectory(path)
    }

    /// Deletes everything except the `GONE` marker.
    package func removeData() throws(FileError) {
        guard fileSystem.exists(path) else { return }
        for name in try fileSystem.list(path) where name != Self.goneName {
            try fileSystem.removeTree(path + "/" + name)
        }
        try fileSystem.synchronizeDirectory(path)
        // Remove the quarantine marker, but keep any `.lost-log` marker, which concerns the whole node.
        guard fileSystem.exists(path + Self.quarantineSuffix) else { return }
        try fileSystem.remove(path + Self.quarantineSuffix)
        try fileSystem.synchronizeDirectory(parentDirectory(of: path))
    }

    /// Deletes the `GONE` marker and the directory.
    /// - Precondition: the data is removed, and the log has durably forgotten the group.
    package func removeMark() throws(FileError) {
        try fileSystem.removeTree(path)
        try fileSystem.synchronizeDirectory(parentDirectory(of: path))
    }
}

package import KVEnvironment

/// The data of an installed node, which must make way before the host can join a cluster again.
///
/// The files move into a subfolder, because the data directory may be a mount point. Nothing is deleted.
package struct OldData {
    private static let identity = "node.yaml"
    private static let markers = ["SUPERSEDED", "FOUNDED-AGAIN"]

    /// Whether the node can never serve from this data again, because it was superseded or removed.
    package let isRetired: Bool
    /// The data directory, and then the log's directory if that is a separate one.
    private let directories: [String]
    /// Contains the node's incarnation, so that an interrupted move continues in the same subfolder.
    private let name: String
    private let files: any FileSystem

    /// Returns nil if no node has used the directory.
    package init?(in directory: String, log: String?, _ files: any FileSystem) throws {
        guard files.exists("\(directory)/\(Self.identity)") else { return nil }
        let text = String(decoding: try files.readAll("\(directory)/\(Self.identity)"), as: UTF8.self)
        let lines = text.split(whereSeparator: \.isNewline)
        let incarnation = lines.first { $0.hasPrefix("incarnation: ") }?.suffix(16).filter(\.isHexDigit)
        name = SetupFormat.oldDataPrefix + (incarnation ?? "data")
        isRetired =
            lines.contains("removed: true")
            || Self.markers.contains { [name] in
                files.exists("\(directory)/\($0)") || files.exists("\(directory)/\(name)/\($0)")
            }
        let separate = log.flatMap { $0 != directory && !$0.hasPrefix(directory + "/") && files.exists($0) ? $0 : nil }
        directories = [directory] + (separate.map { [$0] } ?? [])
        self.files = files
    }

    /// Refuses data that a cluster may still depend on.
    package func requireRetired() throws(SetupError) {
        guard !isRetired else { return }
        throw SetupError(
            "the data in \(directories[0]) may still be in use, because its node is neither superseded nor removed."
                + " Start the node, and let it reach the recovered cluster. If 'kvctl member list' does not show the"
                + " node, you can pass --force instead"
        )
    }

    /// Moves the files, and returns the folders that now hold them.
    package func setAside() throws -> [String] {
        let lock = try lock()
        defer { lock?.release() }
        for directory in directories {
            try files.createDirectory("\(directory)/\(name)")
            let kept = [Self.identity, "LOCK", "lost+found"]
            let names = try files.list(directory)
            try move(names.filter { !kept.contains($0) && !$0.hasPrefix(SetupFormat.oldDataPrefix) }, in: directory)
        }
        // A directory without an identity counts as new, so everything else must be gone by then.
        try move([Self.identity], in: directories[0])
        return directories.map { "\($0)/\(name)" }
    }

    private func move(_ names: [String], in directory: String) throws {
        for one in names { try files.rename("\(directory)/\(one)", to: "\(directory)/\(name)/\(one)") }
        try files.synchronizeDirectory("\(directory)/\(name)")
        try files.synchronizeDirectory(directory)
    }

    private func lock() throws -> (any FileLock)? {
        // Locking would create the file as root, and the node could then not open it.
        let path = directories[0] + "/LOCK"
        guard files.exists(path) else { return nil }
        do {
            return try files.lock(path)
        } catch {
            guard error.reason == .locked else { throw error }
            throw SetupError("a node is using \(directories[0]); stop it, and repeat this command")
        }
    }
}

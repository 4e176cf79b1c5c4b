extension FileSystem {
    /// Creates a directory and its missing parents, and makes their names durable.
    ///
    /// An existing directory is not an error. Its name is still synced, because its creator may have crashed before
    /// syncing.
    package func createDurableDirectory(_ path: String) throws(FileError) {
        var missing: [String] = []
        var present = path
        while !exists(present), !Self.isTop(present) {
            missing.append(present)
            present = parentDirectory(of: present)
        }
        if missing.isEmpty { try createDirectory(path) }  // Throws if `path` is a file.
        if !Self.isTop(present) {
            do throws(FileError) {
                try synchronizeDirectory(parentDirectory(of: present))
            } catch  where error.reason == .permission {
                // A directory that this process cannot read was not created by kv, so it needs no sync.
            }
        }
        for directory in missing.reversed() {
            try createDirectory(directory)
            try synchronizeDirectory(parentDirectory(of: directory))
        }
    }

    /// Whether the path has no parent component.
    private static func isTop(_ path: String) -> Bool { path == "/" || path == "." || path.isEmpty }
}

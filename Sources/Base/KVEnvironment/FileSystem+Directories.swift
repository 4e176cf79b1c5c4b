extension FileSystem {
    /// Makes a directory and its missing parents; the names of all of them outlast a power failure when this returns.
    ///
    /// No error where it exists already. Its own name is synced even then: a process that ended in between may have left it so.
    package func createDurableDirectory(_ path: String) throws(FileError) {
        var missing: [String] = []
        var present = path
        while !exists(present), !Self.isTop(present) {
            missing.append(present)
            present = parentDirectory(of: present)
        }
        if missing.isEmpty { try createDirectory(path) }  // Says where it is a file.
        if !Self.isTop(present) {
            do throws(FileError) {
                try synchronizeDirectory(parentDirectory(of: present))
            } catch  where error.reason == .permission {
                // A directory that this process may not even read has not been made by one of ours.
            }
        }
        for directory in missing.reversed() {
            try createDirectory(directory)
            try synchronizeDirectory(parentDirectory(of: directory))
        }
    }

    /// Whether nothing is above a path as it is written.
    private static func isTop(_ path: String) -> Bool { path == "/" || path == "." || path.isEmpty }
}

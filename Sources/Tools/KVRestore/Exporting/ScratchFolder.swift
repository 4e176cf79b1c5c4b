import KVBackup
package import KVEnvironment

/// A folder for the temporary files of one process.
///
/// If the process is killed, the next process that asks for the same folder empties it.
package struct ScratchFolder: Sendable {
    private static let lockName = "LOCK"

    package let path: String
    private let fileSystem: any FileSystem
    private let lock: any FileLock

    /// - Throws: `locked` if a running process uses the folder, or `notFound` if its parent does not exist.
    package init(_ fileSystem: any FileSystem, _ path: String) throws(FileError) {
        (self.fileSystem, self.path) = (fileSystem, path)
        guard fileSystem.exists(parentDirectory(of: path)) else {
            throw FileError(.open, path: parentDirectory(of: path), reason: .notFound)
        }
        try fileSystem.createDirectory(path)
        lock = try fileSystem.lock(path + "/" + Self.lockName)
        for name in try fileSystem.list(path) where name != Self.lockName {
            try fileSystem.removeTree(path + "/" + name)
        }
    }

    package func remove() {
        // If this fails, the next user of the folder removes the files.
        try? fileSystem.removeTree(path)
        lock.release()
    }
}

/// A file that gets its name only when it is complete and durable.
package final class StagedFile {
    private let fileSystem: any FileSystem
    private let file: any File
    private var size: UInt64 = 0

    /// The folder must be on the same file system as the final name.
    package init(_ fileSystem: any FileSystem, in folder: ScratchFolder) throws(FileError) {
        self.fileSystem = fileSystem
        file = try fileSystem.open(folder.path + "/partial", .createNew)
    }

    package func append(_ bytes: [UInt8]) throws(FileError) {
        let start = size
        try bytes.withUnsafeBufferPointer { (buffer) throws(FileError) in
            try file.write(UnsafeRawBufferPointer(buffer), at: start)
        }
        size += UInt64(bytes.count)
        file.startWriteback(start..<size)
    }

    /// Syncs the file, and atomically replaces `path` with it.
    package func commit(as path: String) throws(FileError) {
        try file.synchronize()
        file.close()
        try fileSystem.rename(file.path, to: path)
        try fileSystem.synchronizeDirectory(parentDirectory(of: path))
    }
}

/// A failed file operation: what was tried, on what, and the system's reason.
package struct FileError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Operation: String, Sendable {
        case open, read, write, synchronize, size, truncate, create, rename, remove, list, link, lock, space
        /// A copy made because a hard link was refused.
        case copy = "copy (this disk refuses hard links) to"
    }
    package enum Reason: Equatable, Sendable {
        case notFound, exists, noSpace, inputOutput, locked, permission
        /// Any other `errno`.
        case other(Int32)
    }
    package let operation: Operation
    /// The file or directory.
    package let path: String
    package let reason: Reason
    /// Whether `noSpace` means that the inodes ran out, not the bytes.
    package let isOutOfInodes: Bool

    package init(_ operation: Operation, path: String, reason: Reason, isOutOfInodes: Bool = false) {
        self.operation = operation
        self.path = path
        self.reason = reason
        self.isOutOfInodes = isOutOfInodes
    }

    /// Messages for the `errno` values that a wrong path or a low resource limit typically causes.
    private static let meanings: [Int32: String] = [
        6: "a pipe or a device, not a file", 18: "the source and the target are on different file systems",
        20: "not a directory",
        21: "is a directory", 22: "invalid argument",
        24: "too many open files", 27: "file too large", 30: "the disk is read-only", 36: "the name is too long",
        39: "the directory is not empty", 40: "too many symbolic links",
    ]

    package var description: String {
        let text =
            switch reason {
            case .notFound: "no such file or directory"
            case .exists: "already exists"
            case .noSpace:
                isOutOfInodes
                    ? "the disk is out of inodes (see df -i); remove unneeded files" : "no space left on the disk"
            case .inputOutput: "input/output error; check the disk"
            case .locked: "held by another process"
            case .permission: "permission denied"
            case .other(let number): Self.meanings[number] ?? "error number \(number)"
            }
        return "\(operation.rawValue) \(path): \(text)"
    }
}

package enum OpenMode: Sendable {
    case read
    case readWrite
    /// Creates an empty file, and fails if the file already exists.
    ///
    /// The file's name is durable only after `synchronizeDirectory` is called on the parent directory.
    case createNew
}

/// An open file, addressed by byte offset.
///
/// Thread-safe, but callers must not write the same range concurrently. The file is closed by `close` or on
/// deallocation.
package protocol File: AnyObject, Sendable {
    /// The path with which the file was opened.
    var path: String { get }
    /// Reads up to `buffer.count` bytes at `offset`, and returns the number of bytes read.
    ///
    /// A short read happens only at the end of the file.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(FileError) -> Int
    /// Fills `buffer` from the system's cache; returns false if that would wait for the disk, or fails in any way.
    func readIfCached(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) -> Bool
    /// Writes all the bytes at `offset`, growing the file as needed. Not durable before `synchronize`.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(FileError)
    /// Makes all written data and the size durable (`fdatasync`).
    ///
    /// After a failure the file's content is unknown. Reopen and recover it; never retry the sync.
    func synchronize() throws(FileError)
    /// The size in bytes.
    func size() throws(FileError) -> UInt64
    /// Cuts or extends (with zeros) to `size` bytes. Durable after `synchronize`.
    func truncate(to size: UInt64) throws(FileError)
    /// Preallocates the first `bytes` bytes, so that writing them cannot fail on a full disk.
    ///
    /// The file may grow to that size, filled with zeros.
    func reserve(_ bytes: UInt64) throws(FileError)
    /// Starts writing `range` to disk, to shorten a later `synchronize`; guarantees no durability.
    func startWriteback(_ range: Range<UInt64>)
    /// Requests direct I/O, which suits a file that one owner appends to, syncs after each write, and rarely reads.
    ///
    /// The request is ignored if the disk does not support it. A direct write may overwrite the rest of its last block
    /// with zeros. `truncate` and `read` switch back to buffered I/O.
    func bypassCache()

    /// Makes later writes go through the operating system's page cache again.
    func useCache()
    /// Closes; later calls fail. Idempotent.
    func close()
}

extension File {
    /// By default there is no cache, so this always returns false.
    package func readIfCached(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) -> Bool { false }

    /// By default, the hint is ignored.
    package func startWriteback(_ range: Range<UInt64>) {}
    /// By default, there is no cache to bypass.
    package func bypassCache() {}

    package func useCache() {}
}

/// A file lock, held until `release` is called or the process exits.
package protocol FileLock: AnyObject, Sendable {
    /// Releases the lock; idempotent.
    func release()
}

/// The file operations that the server uses, real (`KVPosix`) or simulated.
///
/// Calls are thread-safe and block, so make them on storage threads. Paths are UTF-8, separated by `/`, and absolute or
/// relative to the working directory.
package protocol FileSystem: Sendable {
    /// Opens or makes a file.
    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File
    /// Makes a directory and its parents; no error if it exists already.
    func createDirectory(_ path: String) throws(FileError)
    /// Makes all file creations, renames and removals in the directory durable.
    func synchronizeDirectory(_ path: String) throws(FileError)
    /// The names in a directory, sorted.
    func list(_ path: String) throws(FileError) -> [String]
    func exists(_ path: String) -> Bool
    /// The size of a file in bytes.
    func size(_ path: String) throws(FileError) -> UInt64
    /// Renames a file, atomically replacing any file at the destination.
    ///
    /// The rename is durable after `synchronizeDirectory`.
    func rename(_ from: String, to: String) throws(FileError)
    /// Removes a file. Durable after `synchronizeDirectory`.
    func remove(_ path: String) throws(FileError)
    /// Removes a directory and everything in it; no error if it is absent.
    func removeTree(_ path: String) throws(FileError)
    /// Gives the file `from` a second name `to` (hard link).
    func link(_ from: String, to: String) throws(FileError)
    /// Takes an exclusive lock on `path` without waiting, and creates the file if necessary.
    ///
    /// - Throws: `locked` if the lock is already held.
    func lock(_ path: String) throws(FileError) -> any FileLock
    func space(_ path: String) throws(FileError) -> DiskSpace
}

/// The disk space available to this process.
package struct DiskSpace: Equatable, Sendable {
    package var freeBytes: UInt64
    package var totalBytes: UInt64
    /// The number of free inodes; nil if unlimited.
    package var freeFiles: UInt64?

    package init(freeBytes: UInt64, totalBytes: UInt64, freeFiles: UInt64? = nil) {
        self.freeBytes = freeBytes
        self.totalBytes = totalBytes
        self.freeFiles = freeFiles
    }
}

extension FileSystem {
    /// Free bytes on the disk that holds `path`.
    package func freeSpace(_ path: String) throws(FileError) -> UInt64 { try space(path).freeBytes }

    package func readAll(_ path: String) throws(FileError) -> [UInt8] {
        let file = try open(path, .read)
        defer { file.close() }
        let size = Int(try file.size())
        var bytes = [UInt8](repeating: 0, count: size)
        var done = 0
        while done < size {
            let count = try readChunk(file, into: &bytes, from: done)
            if count == 0 { break }
            done += count
        }
        bytes.removeLast(size - done)
        return bytes
    }

    /// Replaces a file atomically and durably: writes and syncs a temporary file, renames it, and syncs the directory.
    package func replace(_ path: String, with bytes: [UInt8]) throws(FileError) {
        let temporary = path + ".new"
        if exists(temporary) { try remove(temporary) }
        let file = try open(temporary, .createNew)
        defer { file.close() }
        try bytes.withUnsafeBufferPointer { (buffer) throws(FileError) in
            try file.write(UnsafeRawBufferPointer(buffer), at: 0)
        }
        try file.synchronize()
        try rename(temporary, to: path)
        try synchronizeDirectory(parentDirectory(of: path))
    }

    private func readChunk(_ file: any File, into bytes: inout [UInt8], from done: Int) throws(FileError) -> Int {
        try bytes.withUnsafeMutableBufferPointer { (buffer) throws(FileError) in
            try file.read(
                into: UnsafeMutableRawBufferPointer(UnsafeMutableBufferPointer(rebasing: buffer[done...])),
                at: UInt64(done)
            )
        }
    }
}

/// The part of a path before the last `/`, or "." if there is none.
package func parentDirectory(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
}

/// The last component of a path.
package func fileName(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return path }
    return String(path[path.index(after: slash)...])
}

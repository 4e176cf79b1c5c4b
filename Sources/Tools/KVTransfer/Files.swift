import Glibc
package import SystemPackage

// File helpers for imports, exports and kvctl.

extension FileDescriptor {
    /// Opens a file for writing, creating it if necessary.
    ///
    /// The file is truncated unless `appends` is set. With `isSecret`, only the owner can access a new file.
    /// - Throws: `Errno`.
    package static func create(_ path: String, appends: Bool = false, isSecret: Bool = false) throws -> FileDescriptor {
        try open(
            FilePath(path),
            .writeOnly,
            options: appends ? [.create, .append] : [.create, .truncate],
            permissions: isSecret ? .ownerReadWrite : [.ownerReadWrite, .groupRead, .otherRead]
        )
    }

    /// Syncs the file to stable storage.
    /// - Throws: `Errno`.
    package func synchronize() throws {
        guard fsync(rawValue) == 0 else { throw Errno(rawValue: errno) }
    }

    /// Reads up to `count` bytes; the result is empty at the end of the file.
    /// - Throws: `Errno`.
    package func read(atMost count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            filled = try read(into: UnsafeMutableRawBufferPointer(buffer))
        }
    }

    /// Everything up to the end.
    /// - Throws: `Errno`.
    package func readAll() throws -> [UInt8] {
        var bytes: [UInt8] = []
        while true {
            let piece = try read(atMost: 1 << 16)
            if piece.isEmpty { return bytes }
            bytes += piece
        }
    }
}

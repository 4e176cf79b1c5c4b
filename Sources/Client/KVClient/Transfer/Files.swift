import Glibc
package import SystemPackage

// What imports, exports and kvctl do with files.

extension FileDescriptor {
    /// Opens a file for writing, and makes it where there is none.
    ///
    /// It is emptied unless `appends`; where `isSecret`, a new one is for its owner alone.
    /// - Throws: `Errno`.
    package static func create(_ path: String, appends: Bool = false, isSecret: Bool = false) throws -> FileDescriptor {
        try open(
            FilePath(path),
            .writeOnly,
            options: appends ? [.create, .append] : [.create, .truncate],
            permissions: isSecret ? .ownerReadWrite : [.ownerReadWrite, .groupRead, .otherRead]
        )
    }

    /// Waits until what was written is on stable storage.
    /// - Throws: `Errno`.
    package func synchronize() throws {
        guard fsync(rawValue) == 0 else { throw Errno(rawValue: errno) }
    }

    /// The next bytes, at most so many; none at the end.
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

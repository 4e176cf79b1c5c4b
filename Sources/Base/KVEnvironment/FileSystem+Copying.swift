extension FileSystem {
    /// Hard-links the immutable file `from` to `to`, or copies it if the file system refuses the link.
    ///
    /// Some network, FUSE and container file systems, and vfat, have no hard links; others limit their number. The
    /// content is durable on return, and the name after `synchronizeDirectory`.
    /// - Throws: a `copy` error with `noSpace` if the copy would use more than half of the free space.
    package func shareFile(_ from: String, to: String) throws(FileError) {
        do throws(FileError) {
            return try link(from, to: to)
        } catch {
            switch error.reason {
            case .permission, .other: break
            case .notFound, .exists, .noSpace, .inputOutput, .locked: throw error
            }
        }
        // Use at most half of the free space, because client writes need it more than this copy does.
        guard try freeSpace(parentDirectory(of: to)) / 2 >= size(from) else {
            throw FileError(.copy, path: to, reason: .noSpace)
        }
        do throws(FileError) {
            try copyFile(from, to: to)
        } catch {
            // If the removal fails, the partial copy is deleted later with its directory.
            if error.reason != .exists { try? remove(to) }
            throw FileError(.copy, path: to, reason: error.reason)
        }
    }

    /// Copies a file into a new one and returns after its bytes are on stable storage.
    package func copyFile(_ from: String, to: String) throws(FileError) {
        let source = try open(from, .read)
        defer { source.close() }
        let target = try open(to, .createNew)
        defer { target.close() }
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        var offset: UInt64 = 0
        while true {
            let start = offset
            let count = try buffer.withUnsafeMutableBufferPointer { (bytes) throws(FileError) -> Int in
                let view = UnsafeMutableRawBufferPointer(bytes)
                let count = try source.read(into: view, at: start)
                if count > 0 { try target.write(UnsafeRawBufferPointer(rebasing: view[..<count]), at: start) }
                return count
            }
            guard count > 0 else { break }
            offset += UInt64(count)
            // Write back in steps; one large sync at the end would delay the log's syncs.
            target.startWriteback(start..<offset)
        }
        try target.synchronize()
    }
}

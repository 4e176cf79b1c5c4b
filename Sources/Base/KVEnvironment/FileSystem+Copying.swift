extension FileSystem {
    /// Gives `to` the content of the file `from`, which nobody changes any more: as a hard link, or as a copy where the disk refuses links.
    ///
    /// Some network, FUSE and container file systems and all of vfat know no hard links, others only a few for each file. The content is on
    /// stable storage when this returns; the name is after `synchronizeDirectory`.
    /// - Throws: an error of the operation `copy`, with `noSpace`, where the copy would leave less room than it takes.
    package func shareFile(_ from: String, to: String) throws(FileError) {
        do throws(FileError) {
            return try link(from, to: to)
        } catch {
            switch error.reason {
            case .permission, .other: break
            case .notFound, .exists, .noSpace, .inputOutput, .locked: throw error
            }
        }
        // Whoever needs the copy can do without it longer than others without room for their writes.
        guard try freeSpace(parentDirectory(of: to)) / 2 >= size(from) else {
            throw FileError(.copy, path: to, reason: .noSpace)
        }
        do throws(FileError) {
            try copyFile(from, to: to)
        } catch {
            // What cannot be removed now goes with its directory.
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
            // Left to the sync at the end, all of it would come to the disk at once, before what logs wait for.
            target.startWriteback(start..<offset)
        }
        try target.synchronize()
    }
}

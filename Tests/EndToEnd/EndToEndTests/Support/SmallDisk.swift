import Foundation

/// A tmpfs of a few megabytes, for tests that fill the disk.
///
/// Mounting it requires root.
struct SmallDisk {
    let folder: URL

    /// Mounts the disk on `folder`, creating the folder if needed.
    init(at folder: URL, bytes: Int) throws {
        self.folder = folder
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        guard mount("tmpfs", folder.path, "tmpfs", 0, "size=\(bytes)") == 0 else {
            throw Socket.Failure(description: "mount \(folder.path): \(String(cString: strerror(errno)))")
        }
    }

    /// Unmounts the disk, which discards its content.
    func remove() { umount2(folder.path, Int32(MNT_DETACH)) }

    /// Enlarges the disk that is mounted on `folder`.
    static func grow(_ folder: String, to bytes: Int) throws {
        guard mount("tmpfs", folder, "tmpfs", UInt(MS_REMOUNT), "size=\(bytes)") == 0 else {
            throw Socket.Failure(description: "remount \(folder): \(String(cString: strerror(errno)))")
        }
    }

    /// Limits the disk on a folder to 1,000 inodes, and creates empty files until none is left.
    static func takeInodes(_ folder: String) throws -> [URL] {
        guard mount("tmpfs", folder, "tmpfs", UInt(MS_REMOUNT), "nr_inodes=1000") == 0 else {
            throw Socket.Failure(description: "remount \(folder): \(String(cString: strerror(errno)))")
        }
        var files: [URL] = []
        for _ in 0..<1_000 {
            let file = URL(filePath: folder).appending(path: "ballast-\(UUID())")
            let descriptor = open(file.path, O_WRONLY | O_CREAT, 0o600)
            guard descriptor >= 0 else { break }
            close(descriptor)
            files.append(file)
        }
        return files
    }

    /// Whether this process may mount disks.
    static let canBeMade: Bool = {
        guard let folder = try? TemporaryFolder() else { return false }
        defer { folder.remove() }
        guard let disk = try? SmallDisk(at: folder.file("disk"), bytes: 1 << 20) else { return false }
        disk.remove()
        return true
    }()

    /// Creates a file that uses all free space in `folder`.
    static func fill(_ folder: String) throws -> URL {
        let file = URL(filePath: folder).appending(path: "ballast")
        let descriptor = open(file.path, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        guard descriptor >= 0 else {
            throw Socket.Failure(description: "open \(file.path): \(String(cString: strerror(errno)))")
        }
        defer { close(descriptor) }
        let block = [UInt8](repeating: 1, count: 4_096)
        while write(descriptor, block, block.count) == block.count {}
        return file
    }
}

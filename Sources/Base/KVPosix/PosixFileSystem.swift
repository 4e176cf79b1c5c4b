import Glibc
import KVBase
package import KVEnvironment

/// The host's file system; stateless and thread-safe.
///
/// Interrupted calls are retried, and every descriptor is closed on exec. The name of a new file is durable only after
/// `synchronizeDirectory`.
package struct PosixFileSystem: FileSystem {
    package init() {}

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let flags: Int32 =
            switch mode {
            case .read: O_RDONLY
            case .readWrite: O_RDWR
            case .createNew: O_RDWR | O_CREAT | O_EXCL
            }
        // Reject pipes, because opening one without a writer blocks forever. Paths under /dev/ are exempt, since a
        // shell's `<(…)` does have a writer.
        let isGiven = path.hasPrefix("/dev/")
        let descriptor = retryingInterrupts {
            Glibc.open(path, flags | O_CLOEXEC | (isGiven ? 0 : O_NONBLOCK), 0o600)
        }
        guard descriptor >= 0 else { throw FileError(mode == .createNew ? .create : .open, path: path) }
        var status = stat()
        guard isGiven || fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT != S_IFIFO else {
            _ = Glibc.close(descriptor)
            throw FileError(.open, path: path, reason: .other(ENXIO))
        }
        return PosixFile(path: path, descriptor: descriptor)
    }

    package func createDirectory(_ path: String) throws(FileError) {
        if mkdir(path, 0o700) == 0 { return }
        switch errno {
        case EEXIST:
            guard isDirectory(path) else { throw FileError(.create, path: path, reason: .exists) }
        case ENOENT:
            let parent = parentDirectory(of: path)
            guard parent != path, parent != "." else { throw FileError(.create, path: path, reason: .notFound) }
            try createDirectory(parent)
            // Someone else may have made it meanwhile.
            guard mkdir(path, 0o700) == 0 || isDirectory(path) else { throw FileError(.create, path: path) }
        default:
            throw FileError(.create, path: path)
        }
    }

    package func synchronizeDirectory(_ path: String) throws(FileError) {
        let descriptor = retryingInterrupts { Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) }
        guard descriptor >= 0 else { throw FileError(.synchronize, path: path) }
        defer { _ = Glibc.close(descriptor) }
        guard retryingInterrupts({ fsync(descriptor) }) == 0 else { throw FileError(.synchronize, path: path) }
    }

    package func list(_ path: String) throws(FileError) -> [String] {
        guard let directory = opendir(path) else { throw FileError(.list, path: path) }
        defer { closedir(directory) }
        var names: [String] = []
        while true {
            // Only `errno` distinguishes the end of the directory from an error.
            errno = 0
            guard let entry = readdir(directory) else {
                guard errno == 0 else { throw FileError(.list, path: path) }
                break
            }
            let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != "." && name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    package func exists(_ path: String) -> Bool {
        access(path, F_OK) == 0
    }

    package func size(_ path: String) throws(FileError) -> UInt64 {
        var status = stat()
        guard stat(path, &status) == 0 else { throw FileError(.size, path: path) }
        return UInt64(status.st_size)
    }

    package func rename(_ from: String, to: String) throws(FileError) {
        guard Glibc.rename(from, to) == 0 else { throw FileError(.rename, path: from) }
    }

    /// Removes a file, and frees a large file's space in steps.
    ///
    /// Removing a 64 MB file in one step delays every sync on that disk by 30 to 40 ms (docs/design/core.md, Storage).
    package func remove(_ path: String) throws(FileError) {
        var status = stat()
        let isLong = lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG && status.st_size > Self.stepBytes
        let file = isLong ? retryingInterrupts { Glibc.open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW) } : -1
        defer { if file >= 0 { _ = Glibc.close(file) } }
        guard unlink(path) == 0 else { throw FileError(.remove, path: path) }
        if file >= 0 { Self.shrink(file) }
    }

    private static let stepBytes: off_t = 2 << 20
    /// `F_SETLEASE`, a macro that Swift does not see.
    private static let setLease: CInt = 1_024

    /// Truncates an unlinked file in steps, unless it is still open or linked elsewhere.
    private static func shrink(_ file: CInt) {
        var status = stat()
        // Take a write lease to check that no one else has the file open. It is unlinked, so no one can open it later.
        guard fstat(file, &status) == 0, status.st_nlink == 0, fcntl(file, setLease, F_WRLCK) == 0,
            fcntl(file, setLease, F_UNLCK) == 0
        else { return }
        var left = status.st_size
        while left > stepBytes {
            left -= stepBytes
            // If truncation fails, closing the file frees the rest.
            guard ftruncate(file, left) == 0 else { return }
            usleep(1_000)
        }
    }

    package func removeTree(_ path: String) throws(FileError) {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            if errno == ENOENT { return }
            throw FileError(.remove, path: path)
        }
        guard status.st_mode & S_IFMT == S_IFDIR else { return try remove(path) }
        for name in try list(path) { try removeTree(path + "/" + name) }
        guard rmdir(path) == 0 || errno == ENOENT else { throw FileError(.remove, path: path) }
    }

    package func link(_ from: String, to: String) throws(FileError) {
        guard Glibc.link(from, to) == 0 else { throw FileError(.link, path: to) }
    }

    package func lock(_ path: String) throws(FileError) -> any FileLock {
        let descriptor = retryingInterrupts { Glibc.open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600) }
        guard descriptor >= 0 else { throw FileError(.lock, path: path) }
        // An `flock` lock belongs to the open file description. The lock therefore also excludes a second holder within
        // this process, and is released no matter how the process exits.
        guard retryingInterrupts({ flock(descriptor, LOCK_EX | LOCK_NB) }) == 0 else {
            let error =
                errno == EWOULDBLOCK
                ? FileError(.lock, path: path, reason: .locked) : FileError(.lock, path: path)
            _ = Glibc.close(descriptor)
            throw error
        }
        return PosixFileLock(descriptor: descriptor)
    }

    package func space(_ path: String) throws(FileError) -> DiskSpace {
        var status = statvfs()
        guard retryingInterrupts({ statvfs(path, &status) }) == 0 else { throw FileError(.space, path: path) }
        return DiskSpace(
            freeBytes: UInt64(status.f_bavail) * UInt64(status.f_frsize),
            totalBytes: UInt64(status.f_blocks) * UInt64(status.f_frsize),
            // File systems without an inode limit, such as btrfs, report zero inodes.
            freeFiles: status.f_files > 0 ? UInt64(status.f_favail) : nil
        )
    }

    private func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
}

/// Retries `call` for as long as it fails with `EINTR`.
func retryingInterrupts(_ call: () -> Int32) -> Int32 {
    while true {
        let result = call()
        if result != -1 || errno != EINTR { return result }
    }
}

extension FileError {
    /// Creates an error from the current `errno`.
    init(_ operation: Operation, path: String) {
        let number = errno
        let reason: Reason =
            switch number {
            case ENOENT: .notFound
            case EEXIST, ENOTEMPTY: .exists
            case ENOSPC, EDQUOT: .noSpace
            case EIO: .inputOutput
            case EACCES, EPERM, EROFS: .permission
            default: .other(number)
            }
        // Linux reports `ENOSPC` both for a full disk and for a lack of inodes.
        let mayLackInodes = number == ENOSPC && [.create, .link, .lock].contains(operation)
        let space = mayLackInodes ? try? PosixFileSystem().space(parentDirectory(of: path)) : nil
        let isOutOfInodes = space.map { $0.freeFiles == 0 && $0.freeBytes > 0 } ?? false
        self.init(operation, path: path, reason: reason, isOutOfInodes: isOutOfInodes)
    }
}

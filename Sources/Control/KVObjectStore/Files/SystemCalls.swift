import Glibc

struct SystemFailure: Error {
    let verb: String
    let path: String
    let code: Int32

    init(_ verb: String, _ path: String, code: Int32 = errno) {
        self.verb = verb
        self.path = path
        self.code = code
    }

    var isMissing: Bool { code == ENOENT || code == ENOTDIR }
    var text: String { "cannot \(verb) \(path): \(String(cString: strerror(code)))" }
}

/// Blocking calls on paths; run them on a `BlockingQueue`.
enum SystemCalls {
    /// Backups hold all data, so other users get no access, whatever the umask.
    static let fileMode: mode_t = 0o660
    static let folderMode: mode_t = 0o770

    /// Repeats a call that a signal interrupted.
    @discardableResult
    static func check<Value: SignedInteger>(_ verb: String, _ path: String, _ call: () -> Value) throws -> Value {
        while true {
            let result = call()
            if result >= 0 { return result }
            if errno != EINTR { throw SystemFailure(verb, path) }
        }
    }

    static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// Returns nil if the file does not exist.
    static func status(of path: String) throws -> stat? {
        var status = stat()
        do {
            try check("examine", path) { stat(path, &status) }
        } catch let failure as SystemFailure where failure.isMissing {
            return nil
        }
        return status
    }

    /// The names in a folder, each with whether it is a folder itself; nil if the folder does not exist.
    static func entries(of path: String) throws -> [(name: String, isFolder: Bool)]? {
        guard let folder = opendir(path) else {
            let failure = SystemFailure("list", path)
            guard failure.isMissing else { throw failure }
            return nil
        }
        defer { closedir(folder) }
        var entries: [(name: String, isFolder: Bool)] = []
        while true {
            errno = 0
            guard let entry = readdir(folder) else {
                guard errno == 0 else { throw SystemFailure("list", path) }
                return entries
            }
            // SAFETY: the name ends with a zero byte, and is copied before the next `readdir`. The record may be shorter
            // than `dirent`, so the field is not loaded as a whole.
            guard let start = entry.pointer(to: \.d_name) else { continue }
            let name = String(cString: UnsafeRawPointer(start).assumingMemoryBound(to: CChar.self))
            if name == "." || name == ".." { continue }
            let type = Int(entry.pointee.d_type)
            // NFS may not know the type.
            let isFolder = type == DT_UNKNOWN ? try status(of: "\(path)/\(name)")?.isFolder == true : type == DT_DIR
            entries.append((name, isFolder))
        }
    }

    /// Creates a folder in an existing one, unless it is there already.
    static func makeFolder(_ path: String) throws {
        do {
            try check("create", path) { mkdir(path, folderMode) }
        } catch let failure as SystemFailure where failure.code == EEXIST {}
    }

    static func syncFolder(_ path: String) throws {
        let descriptor = try check("open", path) { open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) }
        defer { close(descriptor) }
        do {
            try check("sync", path) { fsync(descriptor) }
        } catch let failure as SystemFailure where failure.code == EINVAL {
            // SMB and some FUSE file systems cannot sync a folder, because their servers store its changes.
        }
    }

    static func remove(_ path: String) throws {
        do {
            try check("delete", path) { unlink(path) }
        } catch let failure as SystemFailure where failure.isMissing {}
    }
}

extension stat {
    var isFolder: Bool { st_mode & S_IFMT == S_IFDIR }
    var isRegular: Bool { st_mode & S_IFMT == S_IFREG }
}

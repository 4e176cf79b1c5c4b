import Glibc
import KVEnvironment
import KVPosix
import KVSetup

/// Puts a node's files in place on this machine, so that the node can read them but not change them.
struct NodeFiles {
    /// The user and the group that the node runs as.
    struct Account {
        static let name = "kv"

        let user: uid_t
        let group: gid_t
    }

    let account: Account
    private let root: String
    private let paths: NodePaths
    private let files = PosixFileSystem()

    /// `root` is empty for the running system.
    init(root: String, _ paths: NodePaths) throws {
        guard let account = Self.account(root: root) else {
            throw SetupError(
                "\(root)/etc/passwd has no user \(Account.name); install the Debian package first, or run the tarball's"
                    + " install.sh as root"
            )
        }
        (self.root, self.paths, self.account) = (root, paths, account)
    }

    /// Creates the folders, and gives the data directory to the node, also if it is a freshly mounted disk.
    func prepare() throws {
        for folder in [paths.files, parentDirectory(of: paths.data)] { try createPublic(root + folder) }
        try files.createDirectory(root + paths.data)
        try own(root + paths.data, account.user, mode: 0o700)
    }

    /// Writes all files before it renames any, so that a full disk cannot separate a key from its certificate.
    func install(_ contents: [(name: String, bytes: [UInt8])]) throws {
        let staged = { (name: String) in root + paths.file(".\(name).staged") }
        defer { for (name, _) in contents where files.exists(staged(name)) { try? files.remove(staged(name)) } }
        for (name, bytes) in contents {
            let isSecret = name == SetupFormat.key || name == SetupFormat.administrator
            try files.replace(staged(name), with: bytes)
            try own(staged(name), geteuid(), mode: isSecret ? 0o640 : 0o644)
        }
        for (name, _) in contents { try files.rename(staged(name), to: root + paths.file(name)) }
        try files.synchronizeDirectory(root + paths.files)
    }

    private func createPublic(_ path: String) throws {
        guard !files.exists(path) else { return }
        try createPublic(parentDirectory(of: path))
        guard mkdir(path, 0o755) == 0, chmod(path, 0o755) == 0 else { throw Self.failure("create", path) }
    }

    private func own(_ path: String, _ user: uid_t, mode: mode_t) throws {
        guard chown(path, user, account.group) == 0, chmod(path, mode) == 0 else {
            throw Self.failure("set the owner and mode of", path)
        }
    }

    private static func failure(_ action: String, _ path: String) -> SetupError {
        SetupError("cannot \(action) \(path): \(String(cString: strerror(errno)))")
    }

    private static func account(root: String) -> Account? {
        let found = { (entry: UnsafeMutablePointer<passwd>) in
            Account(user: entry.pointee.pw_uid, group: entry.pointee.pw_gid)
        }
        if root.isEmpty { return getpwnam(Account.name).map(found) }
        guard let file = fopen(root + "/etc/passwd", "re") else { return nil }
        defer { fclose(file) }
        while let entry = fgetpwent(file) {
            if String(cString: entry.pointee.pw_name) == Account.name { return found(entry) }
        }
        return nil
    }
}

import FoundationEssentials
import Glibc
import KVEnvironment
import KVPosix

/// The folder of one restore, drill or undo, with a note that lets an interrupted run resume.
///
/// Only the names that kvctl itself creates there are ever deleted.
struct WorkFolder: Sendable {
    private static let noteName = "kvctl-restore.json"
    private static let lockName = "LOCK"

    let path: String
    private let files = PosixFileSystem()
    private let lock: any FileLock

    /// Creates and locks the folder; `flag` is the option that chooses it, and `source` must stay unchanged.
    init(_ given: String, flag: String, outside source: String?) throws {
        path = Self.resolved(given)
        if let source, Self.isInside(path, source) {
            throw CtlFailure.badRequest("\(path) is inside the backups; choose another folder with \(flag)")
        }
        try files.createDurableDirectory(path)
        let names = try files.list(path).filter { $0 != Self.lockName && $0 != "lost+found" }
        guard names.contains(Self.noteName) || names.allSatisfy({ $0.hasPrefix(Self.noteName) }) else {
            throw CtlFailure.badRequest("\(path) is not empty; choose another folder with \(flag)")
        }
        lock = try Self.lock(path, advice: "stop that kvctl, or choose another folder with \(flag)")
    }

    var download: String { path + "/download" }
    var administrator: String { path + "/administrator" }

    /// A node's data directory; its configuration and its log have the same name with an extension.
    func node(_ id: Int) -> String { "\(path)/n\(id)" }

    /// The note of an earlier run; nil if there is none of this type.
    static func note<Note: Decodable>(_ type: Note.Type, in path: String) -> Note? {
        try? JSONDecoder().decode(type, from: Data(PosixFileSystem().readAll("\(path)/\(noteName)")))
    }

    /// Tells the operator that a run resumes, which explains why it restores an old time, and how to start afresh.
    static func announceResumption(in path: String) {
        write(
            "resuming the interrupted restore in \(path); to start again instead, delete that folder\n",
            to: .standardError
        )
    }

    func save(_ note: some Encodable) throws {
        try files.replace("\(path)/\(Self.noteName)", with: Array(JSONEncoder().encode(note)))
    }

    /// Deletes the files of an earlier run.
    func clear() throws {
        let names = try files.list(path).filter(Self.isOwn)
        for name in names where files.exists("\(path)/\(name)/\(Self.lockName)") {
            try Self.lock("\(path)/\(name)", advice: "stop that node first").release()
        }
        // A crash in between must not leave a note that describes deleted files.
        try save(Nothing())
        for name in names { try files.removeTree("\(path)/\(name)") }
    }

    func removeDownload() throws {
        if files.exists(download) { try files.removeTree(download) }
    }

    /// Deletes the folder, unless it has files besides the note.
    func removeIfEmpty() throws {
        try save(Nothing())
        guard try files.list(path).allSatisfy([Self.noteName, Self.lockName, "lost+found"].contains) else { return }
        for name in [Self.noteName, Self.lockName] { try files.remove("\(path)/\(name)") }
        // Ignore a failure, because a mount point cannot be removed.
        rmdir(path)
    }

    func unlock() { lock.release() }

    private static func isOwn(_ name: String) -> Bool {
        let rest = name.dropFirst().drop(while: \.isNumber)
        let isOfNode = name.hasPrefix("n") && rest.count < name.count - 1 && ["", ".log", ".yaml"].contains(rest)
        return isOfNode || name == "download" || name == "administrator"
    }

    private static func lock(_ folder: String, advice: String) throws -> any FileLock {
        do { return try PosixFileSystem().lock("\(folder)/\(lockName)") } catch {
            guard error.reason == .locked else { throw error }
            throw CtlFailure.badRequest("\(folder) is in use by another process; \(advice)")
        }
    }

    static func isInside(_ path: String, _ folder: String) -> Bool {
        (resolved(path) + "/").hasPrefix(resolved(folder) + "/")
    }

    /// The absolute path without symbolic links, also if its last parts do not exist yet.
    static func resolved(_ path: String) -> String {
        if let real = realpath(path, nil) {
            defer { free(real) }
            return String(cString: real)
        }
        let url = URL(filePath: path).absoluteURL.standardized
        guard url.path != "/" else { return url.path }
        return URL(filePath: resolved(url.deletingLastPathComponent().path)).appending(path: url.lastPathComponent).path
    }
}

import KVEnvironment

/// The target of a directory entry.
enum DiskNode {
    case file(FileNode)
    case directory(DirectoryNode)

    var identity: ObjectIdentifier {
        switch self {
        case .file(let node): ObjectIdentifier(node)
        case .directory(let node): ObjectIdentifier(node)
        }
    }
}

/// An unsynced change of directory entries, which reaches the disk atomically or not at all.
final class NameChange {
    struct Part {
        /// Nil once the directory is unreachable, both in memory and on disk.
        private(set) weak var directory: DirectoryNode?
        let name: String
        let node: DiskNode?

        init(directory: DirectoryNode, name: String, node: DiskNode?) {
            self.directory = directory
            self.name = name
            self.node = node
        }
    }

    let parts: [Part]

    init(_ parts: [Part]) {
        self.parts = parts
    }

    func applyToDisk() {
        for part in parts { part.directory?.durable[part.name] = part.node }
    }
}

/// A directory, with both its visible entries and its durable entries.
final class DirectoryNode {
    var entries: [String: DiskNode] = [:]
    var durable: [String: DiskNode] = [:]
    /// Changes that are not on the disk, in order.
    var pending: [NameChange] = []

    /// Makes a change visible; it becomes durable when any directory that it touches is synced.
    static func apply(_ change: NameChange) {
        var directories: [DirectoryNode] = []
        for part in change.parts {
            guard let directory = part.directory else { continue }
            directory.entries[part.name] = part.node
            if !directories.contains(where: { $0 === directory }) { directories.append(directory) }
        }
        for directory in directories { directory.pending.append(change) }
    }

    /// Makes all pending changes durable, including their parts in other directories.
    func synchronize() {
        var others: [DirectoryNode] = []
        let changes = pending
        pending = []
        for change in changes {
            change.applyToDisk()
            others += change.parts.compactMap(\.directory).filter { $0 !== self }
        }
        for other in others where !other.pending.isEmpty { other.synchronize() }
    }

    /// Visits this directory and then everything below it, in a fixed order.
    func walk(onDisk: Bool, _ visit: (DiskNode) -> Void) {
        visit(.directory(self))
        let names = onDisk ? durable : entries
        for name in names.keys.sorted() {
            guard let node = names[name] else { continue }
            if case .directory(let directory) = node { directory.walk(onDisk: onDisk, visit) } else { visit(node) }
        }
    }
}

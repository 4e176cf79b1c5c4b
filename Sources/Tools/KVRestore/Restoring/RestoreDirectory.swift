import KVBackup
package import KVBase
package import KVEnvironment
import KVReplication

/// The data directory of one member, while it is being restored.
///
/// The file `RESTORING` keeps a node from using the directory. It describes the restore, so that another run can tell
/// whether the finished work is its own. `node.yaml` is written when everything else is durable.
struct RestoreDirectory {
    private static let markerName = IdentityStore.restoringName
    /// The lock of a node's data directory.
    private static let lockName = "LOCK"

    let node: NodeID
    let path: String
    private let cluster: ClusterID
    private let fileSystem: any FileSystem

    private var marker: String { path + "/" + Self.markerName }
    private var identityPath: String { path + "/node.yaml" }

    init(_ node: NodeID, of plan: RestorePlan, _ fileSystem: any FileSystem) throws(BackupError) {
        guard let path = plan.members[node]?.directory else {
            throw BackupError(.usage, "the plan has no member \(node)")
        }
        (self.node, self.path, cluster, self.fileSystem) = (node, path, plan.cluster, fileSystem)
    }

    var isMarked: Bool { fileSystem.exists(marker) }

    /// Whether `node.yaml` names this member of the new cluster.
    func hasIdentity() throws -> Bool {
        guard fileSystem.exists(identityPath) else { return false }
        let bytes = try fileSystem.readAll(identityPath)
        // If the identity is damaged or belongs to another node, `begin` refuses the directory.
        guard let found = try? NodeIdentity(parsing: bytes) else { return false }
        return found.cluster == cluster && found.node == node
    }

    /// Whether a run of this restore did everything but remove the marker; older releases left the marker empty.
    func isSealed(by job: [UInt8]) throws -> Bool {
        try isMarked && hasIdentity() && [job, []].contains(fileSystem.readAll(marker))
    }

    /// A directory with only the lock file and ext4's `lost+found` counts as empty.
    private static func mayStay(_ name: String) -> Bool { name == lockName || name == "lost+found" }

    /// Refuses a directory unless it is missing, is empty or holds an interrupted restore.
    func checkIsFree() throws {
        guard fileSystem.exists(path), !isMarked, try !fileSystem.list(path).allSatisfy(Self.mayStay) else { return }
        throw BackupError(.usage, "\(path) is not empty: choose another directory, or move this one aside")
    }

    /// Creates the directory if necessary, and locks it against nodes and other restores.
    func lock() throws -> any FileLock {
        if !fileSystem.exists(path) { try fileSystem.createDurableDirectory(path) }
        do throws(FileError) { return try fileSystem.lock(path + "/" + Self.lockName) } catch {
            guard error.reason == .locked else { throw error }
            throw BackupError(.usage, "\(path) is in use by another restore or a running node: stop that process first")
        }
    }

    /// Marks the directory, and clears it unless it holds an interrupted run of the same `job`.
    func begin(_ job: [UInt8]) throws {
        try checkIsFree()
        guard !fileSystem.exists(identityPath) else {
            throw BackupError(
                .usage,
                "\(path) is the data directory of a node: choose another directory, or move this one aside"
            )
        }
        if !isMarked {
            let file = try fileSystem.open(marker, .createNew)
            try file.synchronize()
            file.close()
        } else if try fileSystem.readAll(marker) == job {
            return try fileSystem.synchronizeDirectory(path)
        } else {
            // The marker belongs to another restore. Empty it first, so that this other restore cannot resume with
            // half-deleted files.
            try fileSystem.replace(marker, with: [])
        }
        for name in try fileSystem.list(path) where name != Self.markerName && !Self.mayStay(name) {
            try fileSystem.removeTree(path + "/" + name)
        }
        try fileSystem.synchronizeDirectory(path)
        try fileSystem.replace(marker, with: job)
    }

    /// Writes an identity with a random incarnation, so that members notice if a node is restored a second time.
    func seal(_ randomness: any Randomness) throws {
        var identity = NodeIdentity(cluster: cluster, node: node, incarnation: Incarnation(randomness.next() | 1))
        // Mark the node as joined, because its cluster id is not derived from the configuration.
        identity.isJoined = true
        identity.isFormed = true
        identity.isNewlyRestored = true
        try fileSystem.synchronizeDirectory(path)
        try fileSystem.replace(identityPath, with: Array(identity.text.utf8))
    }

    func unmark() throws {
        try fileSystem.remove(marker)
        try fileSystem.synchronizeDirectory(path)
    }
}

extension RestorePlan {
    /// Checks, before a long download, that these members exist and that their directories can be used.
    package func checkIsRestorable(_ nodes: [NodeID], on fileSystem: any FileSystem) throws {
        try checkDirectories(of: nodes)
        for node in nodes {
            let directory = try RestoreDirectory(node, of: self, fileSystem)
            // An interrupted run may have completed this member. The restore itself decides that.
            if try !directory.hasIdentity() { try directory.checkIsFree() }
        }
    }
}

package import KVBase
package import KVEnvironment
package import KVReplication
package import KVTransport
import Logging

/// Inspects and prepares a data directory before the node opens it, mainly in order to join a cluster.
package enum DataDirectory {
    /// The subfolder that holds the snapshots of running backups if placement is on.
    ///
    /// Snapshots are kept here so that they remain readable after their replica is deleted.
    package static let openSnapshotsFolder = "open-snapshots"

    /// Removes the snapshots that an earlier process left open.
    static func removeOpenSnapshots(in dataDirectory: String, _ fileSystem: any FileSystem) throws(FileError) {
        let folder = dataDirectory + "/" + openSnapshotsFolder
        if fileSystem.exists(folder) { try fileSystem.removeTree(folder) }
    }

    /// How far the node in this data directory has progressed in joining a cluster.
    ///
    /// The result is `.fresh` for a founding member that never took part in a cluster. A host is in this state if it
    /// lost its data and was restarted without --join.
    ///
    /// - Throws: `NodeError` if the directory is damaged or belongs to another node.
    package static func joinProgress(_ settings: NodeSettings, _ fileSystem: any FileSystem) throws -> JoinProgress {
        let found: NodeIdentity?
        do {
            found = try IdentityStore.stored(in: settings.dataDirectory, fileSystem)
        } catch {
            throw NodeError("\(error)")
        }
        guard let found else { return .fresh }
        if isBlank(found, settings, fileSystem), found.node != settings.node { return .fresh }
        guard found.node == settings.node else {
            throw NodeError(
                "data directory \(settings.dataDirectory) belongs to node \(found.node), the configuration says node \(settings.node): correct"
                    + " node.id or node.data_dir"
            )
        }
        if found.isFormed { return .done }
        return found.isJoined ? .begun(found) : .fresh
    }

    /// Whether a data directory belongs to a member of a formed cluster.
    ///
    /// - Throws: `NodeError` if the directory cannot be read.
    package static func isFormed(_ settings: NodeSettings, _ fileSystem: any FileSystem) throws -> Bool {
        do {
            return try IdentityStore.stored(in: settings.dataDirectory, fileSystem)?.isFormed == true
        } catch {
            throw NodeError("\(error)")
        }
    }

    /// Creates and stores the identity with which a node joins, or returns the identity of an earlier attempt.
    ///
    /// If the directory belongs to a founding member that never took part in a cluster, its files are removed. This is
    /// safe, because such a node has neither voted nor acknowledged anything.
    ///
    /// - Throws: `NodeError` if the directory is in use, is damaged, or began to join another cluster.
    package static func beginJoin(
        _ settings: NodeSettings,
        cluster: ClusterID,
        _ environment: NodeEnvironment
    ) throws -> NodeIdentity {
        let directory = settings.dataDirectory
        let identity: NodeIdentity
        do {
            identity = try drawIdentity(settings, cluster: cluster, environment)
        } catch {
            throw NodeError("node \(settings.node) cannot start joining: \(error)")
        }
        guard identity.cluster == cluster else {
            throw NodeError(
                "data directory \(directory) began to join cluster \(identity.cluster), but the member that answered belongs to"
                    + " \(cluster): correct --join, or move the directory aside"
            )
        }
        return identity
    }

    private static func drawIdentity(
        _ settings: NodeSettings,
        cluster: ClusterID,
        _ environment: NodeEnvironment
    ) throws -> NodeIdentity {
        let directory = settings.dataDirectory
        try environment.fileSystem.createDurableDirectory(directory)
        let lock = try environment.fileSystem.lock(directory + "/LOCK")
        defer { lock.release() }
        if let found = try IdentityStore.stored(in: directory, environment.fileSystem),
            isBlank(found, settings, environment.fileSystem),
            !found.isJoined || found.node != settings.node || found.cluster != cluster
        {
            try discard(directory, log: settings.logDirectory ?? directory + "/log", environment.fileSystem)
        }
        let store = try IdentityStore.open(
            directory,
            cluster: cluster,
            node: settings.node,
            isJoined: true,
            fileSystem: environment.fileSystem,
            workers: environment.errands,
            home: environment.home,
            randomness: environment.randomness
        )
        return store.identity
    }

    /// Whether a data directory is safe to discard, because its node never took part in a cluster or received a
    /// replica.
    private static func isBlank(_ found: NodeIdentity, _ settings: NodeSettings, _ fileSystem: any FileSystem) -> Bool {
        !found.isFormed && !found.isRemoved
            && (!found.isJoined || !fileSystem.exists(settings.dataDirectory + "/groups"))
    }

    /// Why these settings do not match their data directory; nil if they match, or if the directory is blank or
    /// unreadable.
    package static func directoryFault(_ settings: NodeSettings, _ fileSystem: any FileSystem) -> String? {
        guard let found = try? IdentityStore.stored(in: settings.dataDirectory, fileSystem),
            !isBlank(found, settings, fileSystem)
        else { return nil }
        return found.mismatch(
            node: settings.node,
            cluster: settings.clusterID,
            nameDigest: NodeIdentity.digest(ofName: settings.clusterName)
        ).map { "data directory \(settings.dataDirectory) \($0)" }
    }

    /// Reinitializes an unused data directory if its stored node id or cluster id no longer matches the configuration.
    ///
    /// The incarnation is kept, so peers still recognize the node if the configuration is changed back.
    static func correctIdentity(
        _ settings: NodeSettings,
        _ fileSystem: any FileSystem,
        _ log: Logger
    ) throws {
        let directory = settings.dataDirectory
        guard settings.join == nil, let found = try IdentityStore.stored(in: directory, fileSystem),
            !found.isJoined, isBlank(found, settings, fileSystem),
            found.node != settings.node || found.cluster != settings.clusterID
        else { return }
        try empty(directory, log: settings.logDirectory ?? directory + "/log", fileSystem)
        var corrected = NodeIdentity(cluster: settings.clusterID, node: settings.node, incarnation: found.incarnation)
        corrected.nameDigest = NodeIdentity.digest(ofName: settings.clusterName)
        try fileSystem.replace(directory + "/node.yaml", with: Array(corrected.text.utf8))
        log.notice(
            "the data directory was still empty and now follows the corrected configuration",
            metadata: ["was": "node \(found.node) of cluster \(found.cluster)", "cluster": "\(corrected.cluster)"]
        )
    }

    /// Empties a data directory; the identity is removed last, so that the directory does not look damaged after a
    /// crash.
    private static func discard(_ directory: String, log: String, _ fileSystem: any FileSystem) throws(FileError) {
        try empty(directory, log: log, fileSystem)
        try fileSystem.remove(directory + "/node.yaml")
        try fileSystem.synchronizeDirectory(directory)
    }

    /// Removes the log and the groups, and leaves the identity.
    private static func empty(_ directory: String, log: String, _ fileSystem: any FileSystem) throws(FileError) {
        if fileSystem.exists(log) {
            // `kvctl host install --set-data-aside` keeps an earlier log in a folder named old-INCARNATION.
            for name in try fileSystem.list(log) where name != "LOCK" && name != "lost+found" && !name.hasPrefix("old-")
            {
                try fileSystem.removeTree(log + "/" + name)
            }
            try fileSystem.synchronizeDirectory(log)
        }
        if log == directory + "/log" { try fileSystem.removeTree(log) }
        try fileSystem.removeTree(directory + "/groups")
        try fileSystem.synchronizeDirectory(directory)
    }

    /// Builds the handshake message for a join request.
    ///
    /// `identity` is nil if the node does not know the cluster yet.
    package static func joinHello(_ settings: NodeSettings, _ identity: NodeIdentity?) -> PeerHello {
        var addresses = settings.addresses
        if !settings.zone.isEmpty { addresses[PeerProtocol.zoneName] = settings.zone }
        return PeerHello(
            cluster: identity?.cluster ?? ClusterID(high: 0, low: 0),
            node: settings.node,
            incarnation: identity?.incarnation ?? Incarnation(0),
            protocolRange: PeerProtocol.supported,
            featureLevel: settings.featureLevel,
            addresses: addresses,
            isBlank: true
        )
    }
}

package enum JoinProgress: Sendable, Equatable {
    case fresh
    /// The node has started to join, and has stored its incarnation.
    case begun(NodeIdentity)
    case done
}

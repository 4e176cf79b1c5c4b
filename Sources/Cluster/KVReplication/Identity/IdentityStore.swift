package import KVBase
package import KVEnvironment

/// Stores a data directory's identity and its peers' incarnations in `node.yaml`.
///
/// SENDABLE: touched on the home scheduler only.
package final class IdentityStore: @unchecked Sendable {
    package enum Failure: Error, Equatable, Sendable, CustomStringConvertible {
        /// Another process has the directory open.
        case inUse(directory: String)
        /// The directory belongs to a different node or cluster than the configured one.
        case foreign(String)
        /// The directory's identity cannot be read.
        case damaged(String)
        case file(FileError)

        package var description: String {
            switch self {
            case .inUse(let directory):
                "data directory \(directory) is in use by another process: stop that process, or change node.data_dir"
            case .foreign(let text): text
            case .damaged(let text): text
            case .file(let error): "\(error)"
            }
        }
    }

    /// The file that marks a directory as being restored from a backup, so that no node starts from it.
    package static let restoringName = "RESTORING"

    private let durable: DurableState<NodeIdentity>

    /// The current identity, including changes that are not durable yet.
    package var identity: NodeIdentity { durable.state }

    private init(_ durable: DurableState<NodeIdentity>) {
        self.durable = durable
    }

    /// Opens a data directory's identity, or creates one with a new incarnation if the directory is new.
    ///
    /// `isJoined` applies only to a new identity. Once the cluster has formed, `name` is checked instead of `cluster`,
    /// because the cluster id is derived from the configured list of nodes, which may have changed.
    /// - Throws: `foreign` if the directory belongs to another node or cluster; `damaged`; `file`. A directory with
    ///   data but no identity is `damaged`, never new.
    package static func open(
        _ directory: String,
        cluster: ClusterID,
        node: NodeID,
        name: String? = nil,
        isJoined: Bool = false,
        fileSystem: any FileSystem,
        workers: any WorkerPool,
        home: any Scheduler,
        randomness: any Randomness
    ) throws(Failure) -> IdentityStore {
        let path = directory + "/node.yaml"
        let digest = name.map(NodeIdentity.digest(ofName:))
        var identity: NodeIdentity
        let mustWrite: Bool
        if let found = try stored(in: directory, fileSystem) {
            identity = found
            mustWrite = digest != nil && found.nameDigest == nil && !found.isJoined && found.cluster == cluster
        } else {
            let left = ["log", "groups"].filter { fileSystem.exists(directory + "/" + $0) }
            guard left.isEmpty else {
                throw .damaged(
                    "data directory \(directory) holds \(left.joined(separator: " and ")) but no node.yaml: it is incomplete."
                        + " Put the file back, or move the directory aside and replace the node"
                )
            }
            identity = NodeIdentity(cluster: cluster, node: node, incarnation: Incarnation(randomness.next() | 1))
            (identity.isJoined, mustWrite) = (isJoined, true)
        }
        if mustWrite {
            if !identity.isJoined { identity.nameDigest = digest }
            do { try fileSystem.replace(path, with: Array(identity.text.utf8)) } catch { throw .file(error) }
        }
        if let reason = identity.mismatch(node: node, cluster: cluster, nameDigest: digest) {
            throw .foreign("data directory \(directory) \(reason)")
        }
        return IdentityStore(
            DurableState(identity, workers: workers, home: home) {
                try fileSystem.replace(path, with: Array($0.text.utf8))
            }
        )
    }

    /// Reads a data directory's identity; nil if it has none.
    /// - Throws: `damaged` or `file`.
    package static func stored(in directory: String, _ fileSystem: any FileSystem) throws(Failure) -> NodeIdentity? {
        let path = directory + "/node.yaml"
        guard fileSystem.exists(path) else { return nil }
        let bytes: [UInt8]
        do { bytes = try fileSystem.readAll(path) } catch { throw .file(error) }
        do { return try NodeIdentity(parsing: bytes) } catch {
            throw .damaged("\(path) is damaged: \(error); restore the data directory, or replace the node")
        }
    }

    /// Stores a peer's incarnation.
    ///
    /// `completion` runs on the home scheduler once the change is durable.
    package func remember(
        _ peer: NodeID,
        _ incarnation: Incarnation,
        completion: @escaping @Sendable ((any Error)?) -> Void
    ) {
        durable.change({ $0.peers[peer] = incarnation }, completion: completion)
    }

    /// Records that the cluster has removed this node.
    ///
    /// `completion` runs on the home scheduler once the change is durable.
    package func markRemoved(completion: @escaping @Sendable ((any Error)?) -> Void) {
        durable.change({ $0.isRemoved = true }, completion: completion)
    }

    /// Moves the node to another cluster id, and forgets all peers.
    ///
    /// `completion` runs on the home scheduler once the change is durable.
    package func changeCluster(to cluster: ClusterID, completion: @escaping @Sendable ((any Error)?) -> Void) {
        durable.change(
            {
                $0.cluster = cluster
                $0.isJoined = true
                $0.isFormed = true
                $0.peers = [:]
            },
            completion: completion
        )
    }

    /// Records that every member has seen this node's incarnation.
    ///
    /// `completion` runs on the home scheduler once the change is durable.
    package func markFormed(completion: @escaping @Sendable ((any Error)?) -> Void) {
        durable.change(
            {
                $0.isFormed = true
                $0.isNewlyRestored = false
            },
            completion: completion
        )
    }
}

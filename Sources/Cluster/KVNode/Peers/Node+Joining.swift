package import KVBase
import KVController
package import KVEnvironment
package import KVReplication
package import KVTransport
import Logging

// How a new host becomes a member: it asks members until one of them says which replicas it hosts.

/// How far a data directory's node is with joining.
package enum JoinProgress: Sendable, Equatable {
    /// It has not begun.
    case fresh
    /// It has drawn its incarnation.
    case begun(NodeIdentity)
    /// It is a member.
    case done
}

extension Node {
    /// How far the node of this data directory is with joining.
    ///
    /// One that was begun as one of a cluster's first nodes and never took part has not begun: so starts a host that lost its data before
    /// somebody tells it whom to ask.
    /// - Throws: `NodeError` where it is another node's or damaged.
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

    /// Whether a data directory is that of a member of a formed cluster.
    /// - Throws: `NodeError` where it cannot be read.
    package static func isFormed(_ settings: NodeSettings, _ fileSystem: any FileSystem) throws -> Bool {
        do {
            return try IdentityStore.stored(in: settings.dataDirectory, fileSystem)?.isFormed == true
        } catch {
            throw NodeError("\(error)")
        }
    }

    /// Draws the incarnation with which a node joins this cluster, durably; the same where it began before.
    ///
    /// What it holds as a first node that never took part is removed: it has neither voted nor acknowledged anything.
    /// - Throws: `NodeError` where the directory is in use, damaged, or began to join another cluster.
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

    /// Whether a data directory holds nothing that anybody counts on: its node never took part in its cluster, or asked to join one and was
    /// given no replica.
    static func isBlank(_ found: NodeIdentity, _ settings: NodeSettings, _ fileSystem: any FileSystem) -> Bool {
        !found.isFormed && !found.isRemoved
            && (!found.isJoined || !fileSystem.exists(settings.dataDirectory + "/groups"))
    }

    /// Why a node that is configured so would not start on its data directory, as a sentence; nil where it would, or where that cannot be told.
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

    /// Has a directory that holds nothing follow the configuration, where that names another node or other first nodes than when it was made.
    ///
    /// It keeps its incarnation: whoever met it under that one meets the same again where the configuration is put back.
    /// - Throws: what the file system says.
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

    /// Empties a data directory; its identity goes last, so that nobody takes what a crash leaves for a damaged one.
    private static func discard(_ directory: String, log: String, _ fileSystem: any FileSystem) throws(FileError) {
        try empty(directory, log: log, fileSystem)
        try fileSystem.remove(directory + "/node.yaml")
        try fileSystem.synchronizeDirectory(directory)
    }

    /// Removes the log and the groups, and leaves the identity.
    private static func empty(_ directory: String, log: String, _ fileSystem: any FileSystem) throws(FileError) {
        if fileSystem.exists(log) {
            for name in try fileSystem.list(log) where name != "LOCK" && name != "lost+found" {
                try fileSystem.removeTree(log + "/" + name)
            }
            try fileSystem.synchronizeDirectory(log)
        }
        if log == directory + "/log" { try fileSystem.removeTree(log) }
        try fileSystem.removeTree(directory + "/groups")
        try fileSystem.synchronizeDirectory(directory)
    }

    /// What a node says of itself when it asks to join; `identity` is nil until it knows the cluster.
    package static func joinHello(_ settings: NodeSettings, _ identity: NodeIdentity?) -> PeerHello {
        PeerHello(
            cluster: identity?.cluster ?? ClusterID(high: 0, low: 0),
            node: settings.node,
            incarnation: identity?.incarnation ?? Incarnation(0),
            protocolRange: PeerProtocol.supported,
            featureLevel: settings.featureLevel,
            addresses: settings.addresses,
            isBlank: true
        )
    }

    /// Answers a node that wants to join; the leader of group 0 writes down who it is, and so gives it its replicas.
    package func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void) {
        completion(answer(to: hello))
    }

    private func answer(to hello: PeerHello) -> JoinAnswer {
        let state = controller.state
        var answer = JoinAnswer(
            cluster: identity.cluster,
            shardCount: shardMap.shardCount,
            state: .unknown,
            text: "",
            members: state.nodes.ordered { $0.key < $1.key }.map {
                .init(node: $0.key, address: $0.value.addresses["peer"] ?? "", incarnation: $0.value.incarnation)
            }
        )
        guard !participation.isSuperseded else {
            // A host ignores the cluster of an answer that has no members.
            answer.members = []
            answer.text =
                "node \(settings.node) was superseded by a recovered cluster; give --join a member of that cluster"
            return answer
        }
        guard state.cluster != nil else {
            answer.text = "the cluster has not formed yet; start its founding nodes without --join"
            return answer
        }
        guard hello.protocolRange.overlaps(PeerProtocol.supported) else {
            answer.state = .refused
            answer.text =
                "node \(hello.node) speaks peer protocols \(hello.protocolRange), the cluster speaks \(PeerProtocol.supported):"
                + " upgrade the older side"
            return answer
        }
        guard hello.featureLevel >= state.featureLevel else {
            answer.state = .refused
            answer.text =
                "node \(hello.node) supports feature level \(hello.featureLevel), the cluster uses \(state.featureLevel): run a"
                + " newer version"
            return answer
        }
        guard let known = state.nodes[hello.node] else {
            answer.text = "node \(hello.node) has not been added yet: run 'kvctl member add \(hello.node) HOST:PORT'"
            return answer
        }
        guard hello.incarnation.rawValue != 0 else {
            answer.text = "node \(hello.node) has been added and can start joining"
            return answer
        }
        guard !state.isRemoved(hello.node, hello.incarnation) else {
            answer.state = .refused
            answer.text = "node \(hello.node) (incarnation \(hello.incarnation)) was removed from the cluster"
            return answer
        }
        if let replicas = state.replicas(of: hello.node, hello.incarnation) {
            answer.state = .placed
            // With placement on, only the node's own view of group 0 may create data replicas; this view may be older.
            answer.replicas = replicas.filter { state.placement == nil || $0.key == .controller }
            return answer
        }
        guard isAwaited(hello.node), !known.isLeaving else {
            // Only who leads group 0 knows that no order changed this a moment ago.
            guard groups[.controller]?.hasAppliedItsTerm == true else {
                answer.text =
                    "node \(settings.node) knows node \(hello.node) under another incarnation; waiting for the leader of group 0"
                return answer
            }
            peers.noteOtherIncarnation(hello, now: clock.monotonicNanoseconds)
            // No refusal: whoever starts the new host before giving the order finds it waiting.
            answer.text =
                "node \(hello.node) is already a member, with another data directory: choose another node.id, or run"
                + " 'kvctl member replace \(hello.node) \(hello.node) HOST:PORT' if that directory is lost"
            return answer
        }
        answer.text = "node \(hello.node) is about to get its replicas"
        guard let group = groups[.controller], group.isLeader, !group.hasControlInFlight,
            let command = hello.announcement(known: known.addresses)
        else { return answer }
        group.proposeControl(command.encoded)
        return answer
    }
}

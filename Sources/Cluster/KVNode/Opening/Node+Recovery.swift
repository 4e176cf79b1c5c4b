package import KVBase
import KVController
import KVEnvironment
import KVRaft
import KVReplication
package import Logging

/// What a data directory holds that a cluster is to go on with alone.
package struct RecoveryReport: Sendable {
    /// One group.
    package struct Group: Sendable {
        /// The group.
        package let id: GroupID
        /// The last entry of its log, and the term of its leader.
        package let lastIndex: LogIndex
        package let lastTerm: Term
        /// Through where the directory knows that a majority held it.
        package let commit: LogIndex
        /// The nodes of its voters, as far as this directory knows.
        package let voters: [NodeID]
        /// Why its state is not to be believed; nil where nothing is known against it.
        package let fault: String?
    }

    /// The cluster that was.
    package let cluster: ClusterID
    /// Each group.
    package let groups: [Group]
    /// The groups with shards that only other nodes hold.
    package let absentGroups: [GroupID]
}

/// Names a recovered cluster, so that other surviving nodes can follow it with their data.
package struct RecoveryTicket: Sendable, LosslessStringConvertible {
    /// The new cluster.
    package let cluster: ClusterID
    /// The end of group 0's log on the recovered node; nil if that node holds all groups and needs no followers.
    package let controllerIndex: LogIndex?

    init(cluster: ClusterID, controllerIndex: LogIndex?) {
        self.cluster = cluster
        self.controllerIndex = controllerIndex
    }

    /// Parses `CLUSTER:INDEX`.
    package init?(_ text: String) {
        let parts = text.split(separator: ":")
        guard parts.count == 2, let cluster = ClusterID(String(parts[0])), let index = LogIndex(parts[1]) else {
            return nil
        }
        self.init(cluster: cluster, controllerIndex: index)
    }

    package var description: String { "\(cluster)" + (controllerIndex.map { ":\($0)" } ?? "") }
}

// What is left when a majority is lost for good.

extension Node {
    /// What a data directory could go on with; nothing is changed that a start would not change.
    ///
    /// Blocks like `open`; the process ends after it.
    /// - Throws: `NodeError`.
    package static func inspectForRecovery(
        _ settings: NodeSettings,
        environment: NodeEnvironment,
        log: Logger
    ) throws -> RecoveryReport {
        try open(settings, environment: environment, log: log).recoveryReport()
    }

    /// Moves this node to a new cluster, in which the lost nodes cannot take part.
    ///
    /// Without a ticket, the node becomes the only voter of group 0. If it holds all shards, it becomes the only voter
    /// of every group. Entries that never reached its log are lost, and uncommitted entries take effect. With a ticket,
    /// the node keeps its data groups and takes group 0 from the node that was recovered first.
    ///
    /// `completion` is called on the home scheduler when everything is durable. The identity changes last, so an
    /// interrupted recovery can be repeated. The process ends afterwards and is started as usual.
    /// - Throws: `NodeError` if the directory cannot be opened, or its data is known to be wrong.
    package static func recover(
        _ settings: NodeSettings,
        following ticket: RecoveryTicket? = nil,
        environment: NodeEnvironment,
        log: Logger,
        completion: @escaping @Sendable (Result<RecoveryTicket, any Error>) -> Void
    ) throws {
        let node = try open(settings, environment: environment, log: log)
        guard let control = node.groups[.controller] else { throw NodeError("group 0 is missing") }
        if let ticket { return try node.follow(ticket, control, completion) }
        let isComplete = try node.absentGroups().isEmpty
        let recovered = isComplete ? node.sortedGroups : [control]
        for group in recovered {
            guard let fault = group.rebuildReason else { continue }
            throw NodeError(
                "the state of group \(group.id) in \(settings.dataDirectory) cannot be trusted (\(fault)): recover from another node"
            )
        }
        if !isComplete { try node.checkKnowsNoMore(than: control.lastIndex, control) }
        environment.home.execute { node.standAlone(recovered[...], isComplete ? nil : control.lastIndex, completion) }
    }

    private typealias Completion = @Sendable (Result<RecoveryTicket, any Error>) -> Void

    /// The groups that will own shards once the whole log of group 0 is applied, and of which this node has no data.
    private func absentGroups() throws -> [GroupID] {
        var state = controller.state
        let first = max(controller.appliedIndex + 1, groups[.controller]?.firstIndex ?? 1)
        try host.log.forEachEntry(.controller, from: first) { entry in
            // Commands about users do not decode, and change no group.
            let command = try? entry.payload.withUnsafeBytes { try ControllerCommand($0) }
            if entry.kind == .commands, let command { _ = state.apply(command) }
            return true
        }
        guard state.placement != nil, let map = state.shardMap else { return [] }
        return Set(map.owners.map(\.group)).ordered().filter { id in
            guard let group = groups[id] else { return true }
            return group.configuration.voters.isEmpty || state.isGone(group.replica, of: id)
        }
    }

    /// Refuses to continue from a log of group 0 that lacks decisions on which this node has already acted.
    private func checkKnowsNoMore(than index: LogIndex, _ control: GroupReplica) throws(NodeError) {
        let known = groups.data.compactMap(\.membershipStamp?.viewIndex).reduce(control.commitIndex, max)
        guard known > index else { return }
        throw NodeError(
            "node \(settings.node) depends on entry \(known) of group 0, but the recovered log ends at \(index). Recover from the"
                + " node with the longest log of group 0, or run 'kvctl snapshot save --stale' and restore that backup"
        )
    }

    private func follow(_ ticket: RecoveryTicket, _ control: GroupReplica, _ completion: @escaping Completion) throws {
        guard identity.cluster != ticket.cluster else { return home.execute { self.enter(ticket, completion) } }
        guard ticket.cluster.isChild(of: identity.cluster), let index = ticket.controllerIndex else {
            throw NodeError(
                "cluster \(ticket.cluster) was not recovered from this node's cluster \(identity.cluster): check the value of --follow"
            )
        }
        try checkKnowsNoMore(than: index, control)
        home.execute { [self] in
            control.forgetMembership { [self] error in
                if let error { completion(.failure(error)) } else { enter(ticket, completion) }
            }
        }
    }

    private func standAlone(
        _ left: ArraySlice<GroupReplica>,
        _ controllerIndex: LogIndex?,
        _ completion: @escaping Completion
    ) {
        guard let group = left.first else {
            let cluster = identity.cluster.successor(random: environment.randomness.next())
            return enter(RecoveryTicket(cluster: cluster, controllerIndex: controllerIndex), completion)
        }
        // Followers may have uncommitted entries, whose terms must not be used again.
        group.standAlone(on: settings.node, skipsTerms: controllerIndex != nil) { [self] error in
            if let error { return completion(.failure(error)) }
            standAlone(left.dropFirst(), controllerIndex, completion)
        }
    }

    private func enter(_ ticket: RecoveryTicket, _ completion: @escaping Completion) {
        identityStore.changeCluster(to: ticket.cluster) { [self] error in
            if let error { return completion(.failure(error)) }
            completion(Result { try removeSupersededMarker() }.map { ticket })
        }
    }

    private func removeSupersededMarker() throws {
        guard environment.fileSystem.exists(supersededPath) else { return }
        try environment.fileSystem.remove(supersededPath)
        try environment.fileSystem.synchronizeDirectory(settings.dataDirectory)
    }

    private func recoveryReport() throws -> RecoveryReport {
        RecoveryReport(
            cluster: identity.cluster,
            groups: sortedGroups.map { group in
                RecoveryReport.Group(
                    id: group.id,
                    lastIndex: group.lastIndex,
                    lastTerm: group.lastTerm,
                    commit: group.commitIndex,
                    voters: group.configuration.voters.compactMap { group.node(of: $0) },
                    fault: group.rebuildReason
                )
            },
            absentGroups: try absentGroups()
        )
    }
}

package import KVBase
import KVController
import KVEnvironment
import KVReplication

/// Moves the data directory of a stopped node to a new cluster, after a majority was lost permanently.
///
/// SENDABLE: touched on the home scheduler only.
final class OfflineRecovery: @unchecked Sendable {
    typealias Completion = @Sendable (Result<RecoveryTicket, any Error>) -> Void

    private let settings: NodeSettings
    private let identity: NodeIdentity
    private let environment: NodeEnvironment
    private let home: any Scheduler
    private let host: GroupHost
    private let controller: ControllerStateMachine
    private let identityStore: IdentityStore
    private let groups: HostedGroups

    init(
        _ context: NodeContext,
        _ host: GroupHost,
        _ controller: ControllerStateMachine,
        _ identityStore: IdentityStore,
        _ groups: HostedGroups
    ) {
        settings = context.settings
        identity = context.identity
        environment = context.environment
        home = context.home
        self.host = host
        self.controller = controller
        self.identityStore = identityStore
        self.groups = groups
    }

    func run(following ticket: RecoveryTicket?, _ completion: @escaping Completion) throws {
        guard let control = groups[.controller] else { throw NodeError("group 0 is missing") }
        if let ticket { return try follow(ticket, control, completion) }
        let isComplete = try absentGroups().isEmpty
        let recovered = isComplete ? groups.sorted : [control]
        for group in recovered {
            guard let fault = group.rebuildReason else { continue }
            throw NodeError(
                "the state of group \(group.id) in \(settings.dataDirectory) cannot be trusted (\(fault)): recover from another node"
            )
        }
        if !isComplete { try checkKnowsNoMore(than: control.lastIndex, control) }
        environment.home.execute { self.standAlone(recovered[...], isComplete ? nil : control.lastIndex, completion) }
    }

    /// The groups that own shards but have no data on this node.
    ///
    /// Ownership is computed from the whole log of group 0, including unapplied entries.
    private func absentGroups() throws -> [GroupID] {
        var state = controller.state
        let first = max(controller.appliedIndex + 1, groups[.controller]?.firstIndex ?? 1)
        try host.log.forEachEntry(.controller, from: first) { entry in
            // User management commands fail to decode here. Skipping them is safe, because they change no group.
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

    /// Throws if this node has already acted on entries of group 0 that the recovered log does not contain.
    ///
    /// The `index` argument is the last index of the recovered log.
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
        // If other surviving nodes will rejoin, jump to a much higher term. Those nodes may hold uncommitted entries
        // from the next few terms, so the terms must not be reused.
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
        guard environment.fileSystem.exists(settings.supersededPath) else { return }
        try environment.fileSystem.remove(settings.supersededPath)
        try environment.fileSystem.synchronizeDirectory(settings.dataDirectory)
    }

    func recoveryReport() throws -> RecoveryReport {
        RecoveryReport(
            cluster: identity.cluster,
            groups: groups.sorted.map { group in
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

/// Describes a data directory from which a cluster could be recovered.
package struct RecoveryReport: Sendable {
    package struct Group: Sendable {
        package let id: GroupID
        /// The index and term of the last log entry.
        package let lastIndex: LogIndex
        package let lastTerm: Term
        /// The highest index that this replica knows to be committed.
        package let commit: LogIndex
        /// The group's voters according to this replica.
        package let voters: [NodeID]
        /// Why the replica's state cannot be trusted; nil if no fault is known.
        package let fault: String?
    }

    /// The cluster's id before the recovery.
    package let cluster: ClusterID
    package let groups: [Group]
    /// The groups that own shards but have no data on this node.
    package let absentGroups: [GroupID]
}

/// Identifies a recovered cluster, so that other surviving nodes can join it and keep their data.
package struct RecoveryTicket: Sendable, LosslessStringConvertible {
    /// The new cluster.
    package let cluster: ClusterID
    /// The last log index of group 0 on the recovered node; nil if that node has all groups and needs no other
    /// survivor.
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

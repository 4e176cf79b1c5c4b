package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVRaft
import KVReplication

/// Moves the data directory of a stopped node to a new cluster, after a majority was lost permanently.
///
/// SENDABLE: touched on the home scheduler only.
package final class OfflineRecovery: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<RecoveryTicket, any Error>) -> Void

    private let core: NodeCore

    package init(_ core: NodeCore) {
        self.core = core
    }

    package func run(following ticket: RecoveryTicket?, _ completion: @escaping Completion) throws {
        guard let control = core.groups[.controller] else { throw NodeError("group 0 is missing") }
        if let ticket { return try follow(ticket, control, completion) }
        let isComplete = try absentGroups().isEmpty
        let recovered = isComplete ? core.groups.sorted : [control]
        for group in recovered {
            guard let fault = group.rebuildReason else { continue }
            throw NodeError(
                "the state of group \(group.id) in \(core.settings.dataDirectory) cannot be trusted (\(fault)): recover from another node"
            )
        }
        if !isComplete { try checkKnowsNoMore(than: control.lastIndex, control) }
        var state = try loggedState()
        guard var commands = try MissedSplits(core.groups.data, core.host.log).catchUp(&state) else {
            throw unknownSplits
        }
        // The recovered cluster's only voter must not be in a standby zone.
        if state.isStandby(core.settings.node) {
            commands.append(.zoneRolesSet(ZoneRoles(), acceptsFewerReplicas: true))
        }
        let lastIndex = control.lastIndex
        let shardCount = state.shardMap.flatMap { isComplete || $0.ranges.splits.isEmpty ? nil : $0.shardCount }
        let ticket = RecoveryTicket(
            cluster: core.identity.cluster.successor(
                random: core.environment.randomness.next(),
                sharedUntilMs: core.host.clock.wallMilliseconds
            ),
            controllerIndex: isComplete ? nil : lastIndex,
            shardCount: shardCount
        )
        var plan = plan(for: ticket, changing: recovered, standsAlone: true)
        plan.commands = commands.map(\.encoded)
        // If other surviving nodes will rejoin, jump to a much higher term. Those nodes may hold uncommitted entries
        // from the next few terms, so the terms must not be reused.
        if !isComplete { plan.term = RecoveryTerms.first(after: control.term) }
        carryOut(plan, ticket, completion)
    }

    /// A plan for this node alone, in which every replica keeps its whole log.
    private func plan(for ticket: RecoveryTicket, changing groups: [GroupReplica], standsAlone: Bool) -> RecoveryPlan {
        let steps = groups.map { ($0.id, RecoveryPlan.Step(standsAlone: standsAlone, end: $0.lastIndex)) }
        return RecoveryPlan(
            cluster: ticket.cluster,
            steps: [core.settings.node: Dictionary(uniqueKeysWithValues: steps)]
        )
    }

    private func carryOut(_ plan: RecoveryPlan, _ ticket: RecoveryTicket, _ completion: @escaping Completion) {
        core.home.execute { [core] in
            PlanExecution(core: core, plan: plan).run { completion($0.map { .failure($0) } ?? .success(ticket)) }
        }
    }

    private var unknownSplits: NodeError {
        NodeError(
            "node \(core.settings.node) has split shards that the recovered log of group 0 does not describe. Recover from the"
                + " node with the longest log of group 0, or run 'kvctl snapshot save --stale' and restore that backup"
        )
    }

    /// The state after the whole log of group 0, including unapplied entries.
    private func loggedState() throws -> ControllerState {
        var state = core.controller.state
        let first = max(core.controller.appliedIndex + 1, core.groups[.controller]?.firstIndex ?? 1)
        try core.host.log.forEachEntry(.controller, from: first) { entry in
            state.apply(logged: entry)
            return true
        }
        return state
    }

    /// The groups that own shards but have no data on this node.
    private func absentGroups() throws -> [GroupID] {
        let state = try loggedState()
        guard state.placement != nil, let map = state.shardMap else { return [] }
        return Set(map.owners.map(\.group)).ordered().filter { id in
            guard let group = core.groups[id] else { return true }
            return group.configuration.voters.isEmpty || state.isGone(group.replica, of: id)
        }
    }

    /// Throws if this node has already acted on entries of group 0 that the recovered log does not contain.
    ///
    /// The `index` argument is the last index of the recovered log.
    private func checkKnowsNoMore(than index: LogIndex, _ control: GroupReplica) throws(NodeError) {
        let known = core.groups.data.compactMap(\.membershipStamp?.controllerIndex).reduce(control.commitIndex, max)
        guard known > index else { return }
        throw NodeError(
            "node \(core.settings.node) depends on entry \(known) of group 0, but the recovered log ends at \(index). Recover from the"
                + " node with the longest log of group 0, or run 'kvctl snapshot save --stale' and restore that backup"
        )
    }

    private func follow(_ ticket: RecoveryTicket, _ control: GroupReplica, _ completion: @escaping Completion) throws {
        guard core.identity.cluster != ticket.cluster else {
            return carryOut(plan(for: ticket, changing: [], standsAlone: false), ticket, completion)
        }
        guard ticket.cluster.isChild(of: core.identity.cluster), let index = ticket.controllerIndex else {
            throw NodeError(
                "cluster \(ticket.cluster) was not recovered from this node's cluster \(core.identity.cluster): check the value of --follow"
            )
        }
        try checkKnowsNoMore(than: index, control)
        guard try MissedSplits(core.groups.data, core.host.log).shardCountMin <= ticket.shardCount ?? 0 else {
            throw unknownSplits
        }
        carryOut(plan(for: ticket, changing: [control], standsAlone: false), ticket, completion)
    }

    package func recoveryReport() throws -> RecoveryReport {
        RecoveryReport(
            cluster: core.identity.cluster,
            groups: core.groups.sorted.map { group in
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
    /// The number of shards in the recovered group 0, including a planned one; nil if it has no split.
    let shardCount: Int?

    init(cluster: ClusterID, controllerIndex: LogIndex?, shardCount: Int?) {
        self.cluster = cluster
        self.controllerIndex = controllerIndex
        self.shardCount = shardCount
    }

    /// Parses `CLUSTER:INDEX` or `CLUSTER:INDEX:SHARDS`.
    package init?(_ text: String) {
        let parts = text.split(separator: ":")
        let shardCount = parts.count == 3 ? UInt16(parts[2]).map(Int.init) : nil
        guard parts.count == 2 || shardCount != nil, let cluster = ClusterID(String(parts[0])),
            let index = LogIndex(parts[1])
        else {
            return nil
        }
        self.init(cluster: cluster, controllerIndex: index, shardCount: shardCount)
    }

    package var description: String {
        "\(cluster)" + (controllerIndex.map { ":\($0)" } ?? "") + (shardCount.map { ":\($0)" } ?? "")
    }
}

import KVBase
import KVEnvironment
import KVNodeCore
import KVPlacement
import KVReplication
import KVRouting

/// Checks whether every group would keep its majority if a given node were gone.
///
/// A node counts toward a majority only if it is responding and has caught up.
///
/// SENDABLE: touched on the home scheduler only.
final class QuorumCheck: @unchecked Sendable {
    /// How long a check waits for peers to answer, and for a new leader to learn its followers' progress.
    private static let checkNanosecondsMax: UInt64 = 1_500_000_000

    private let core: NodeCore
    private let cursors: ScanCursors
    private let reports: Reports

    init(_ core: NodeCore, _ cursors: ScanCursors, _ reports: Reports) {
        self.core = core
        self.cursors = cursors
        self.reports = reports
    }

    /// Probes each connected peer that has not been probed yet, and returns the peers that have not answered.
    func poll(_ call: RollCall) -> Set<NodeID> {
        assert(core.home.isCurrentOrIdle)
        if core.settings.plantedBugs.contains(.skipsRollCall) { return [] }
        let silent = core.cluster.connected.keys.filter { !call.hasAnswer(from: $0) }
        for node in silent.ordered() where call.beginAsking(node) {
            cursors.ask(node, forCursor: ScanCursors.probeCursor, sink: call)
        }
        return Set(silent)
    }

    /// Probes the peers, and calls `completion` with those that did not answer.
    ///
    /// This waits until the groups' leaders have reported their followers' progress. It also waits for all peers to
    /// answer, unless the `passes` closure says that the check succeeds without the remaining peers. The wait has a
    /// timeout, because a leader may never report.
    func callRoll(
        until passes: @escaping @Sendable (_ silent: Set<NodeID>) -> Bool,
        then completion: @escaping @Sendable (_ silent: Set<NodeID>) -> Void
    ) {
        assert(core.home.isCurrentOrIdle)
        let call = RollCall()
        core.lifecycle.wait(until: core.clock.monotonicNanoseconds + Self.checkNanosecondsMax) { [self] in
            let silent = poll(call)
            return core.groups.sorted.allSatisfy {
                $0.stopReason != nil || $0.leaderNode == nil || $0.shortfalls != nil
            }
                && (silent.isEmpty || passes(silent))
        } then: { [self] in
            completion(poll(call))
        }
    }

    /// Explains which group would lose its majority if `node` and the peers in `silent` were unavailable.
    ///
    /// Returns nil if every group would keep its majority.
    func quorumLoss(without node: NodeID, isRemoval: Bool, silent: Set<NodeID>) -> String? {
        assert(core.home.isCurrentOrIdle)
        let state = core.controller.state
        for id in core.cluster.isPlaced ? state.groups.keys.ordered() : core.groups.sorted.map(\.id) {
            let holders = state.voterNodes(of: id)
            let hasSpare =
                core.cluster.isPlaced && state.voters.contains { !holders.contains($0) && core.cluster.isReachable($0) }
            let loss: GroupQuorum.Loss = isRemoval ? (hasSpare ? .moved : .removed) : .stopped
            if let reason = quorum(of: id, silent: silent).refusal(of: loss, node) { return reason }
        }
        return nil
    }

    /// A group's voters according to the best source: the local replica, the leader's report, or group 0.
    private func quorum(of id: GroupID, silent: Set<NodeID>) -> GroupQuorum {
        let voters: [(NodeID, ReplicaStandings.Shortfall?)] =
            if let group = core.cluster.informedReplica(of: id) {
                core.cluster.voterNodes(in: group).map { ($0, group.shortfall(on: $0)) }
            } else if let report = reports.report(of: id) {
                report.replicas.filter { $0.role == .voter }.map {
                    ($0.node, report.knowsStandings ? $0.shortfall : nil)
                }
            } else {
                (core.controller.state.groups[id] ?? [:]).values.filter { $0.isVoter && !$0.isArriving }.map(\.node)
                    .ordered()
                    .map { ($0, nil) }
            }
        return GroupQuorum(group: id, voters: voters.map { ($0, fitness(of: $0, $1, silent: silent)) })
    }

    private func fitness(
        of id: NodeID,
        _ shortfall: ReplicaStandings.Shortfall?,
        silent: Set<NodeID>
    ) -> GroupQuorum.Fitness {
        guard core.cluster.isReachable(id) else { return .unreachable }
        if silent.contains(id) { return .lacking("does not answer") }
        guard let shortfall else { return .fit }
        return .lacking(shortfall.isSilent ? "does not answer the leader" : "lacks \(shortfall.text)")
    }

    /// A suffix for error messages that says why each connected node could not take over.
    func shortfallText(of nodes: [NodeID], in group: GroupReplica, silent: Set<NodeID>) -> String {
        GroupQuorum.lacks(of: nodes.map { ($0, fitness(of: $0, group.shortfall(on: $0), silent: silent)) })
    }
}

extension GroupReport.Replica {
    fileprivate var shortfall: ReplicaStandings.Shortfall? {
        isCaughtUp ? nil : .init(replica: id, entries: lag, needsSnapshot: needsSnapshot, isSilent: isSilent)
    }
}

import KVBase
import KVController
import KVPlacement
import KVRaft
import KVReplication
import KVRequests

// Checks whether every group keeps its majority without a node. Only nodes that answer now and have caught up count.

extension Node {
    /// How long a check waits for answers, and for a new leader to learn how far its followers are.
    private static let checkNanosecondsMax: UInt64 = 1_500_000_000

    /// Asks the connected peers that the roll call has not asked yet, and returns those that have not answered.
    func poll(_ call: RollCall) -> Set<NodeID> {
        if settings.plantedBugs.contains(.skipsRollCall) { return [] }
        let silent = connected.keys.filter { !call.hasAnswer(from: $0) }
        for node in silent.ordered() where call.beginAsking(node) { ask(node, forCursor: RollCall.cursor, sink: call) }
        return Set(silent)
    }

    /// Gathers current facts for a quorum check, and passes the connected peers that did not answer to `completion`.
    ///
    /// The wait ends when the leaders have reported their followers' standings, and all peers have answered or the check `passes` without
    /// the rest. It is bounded, also because leaders of older releases report no standings.
    func callRoll(
        until passes: @escaping @Sendable (_ silent: Set<NodeID>) -> Bool,
        then completion: @escaping @Sendable (_ silent: Set<NodeID>) -> Void
    ) {
        let call = RollCall()
        wait(until: clock.monotonicNanoseconds + Self.checkNanosecondsMax) { [self] in
            let silent = poll(call)
            return sortedGroups.allSatisfy { $0.stopReason != nil || $0.leaderNode == nil || $0.shortfalls != nil }
                && (silent.isEmpty || passes(silent))
        } then: { [self] in
            completion(poll(call))
        }
    }

    /// The nodes with a voter of a group.
    func voterNodes(in group: GroupReplica) -> [NodeID] {
        group.configuration.voters.compactMap { group.node(of: $0) }
    }

    /// Whether a node's voter could take part in a majority now: it can be reached and is close to the leader.
    func couldTakeOver(_ id: NodeID, _ group: GroupReplica) -> Bool {
        isReachable(id) && group.shortfall(on: id) == nil
    }

    /// Whether a node could immediately take over a group that this node leads.
    func couldLead(_ id: NodeID, _ group: GroupReplica) -> Bool {
        isConnected(id) && group.shortfalls != nil && group.shortfall(on: id) == nil
    }

    /// The voter that is best suited to lead a group next.
    func successor(of group: GroupReplica) -> NodeID? { group.successor { couldLead($0, group) } }

    /// Why a group would have no majority without `node` and the `silent` peers; nil if every group keeps one.
    func quorumLoss(without node: NodeID, isRemoval: Bool, silent: Set<NodeID>) -> String? {
        let state = controller.state
        for id in isPlaced ? state.groups.keys.ordered() : sortedGroups.map(\.id) {
            let holders = state.voterNodes(of: id)
            let hasSpare = isPlaced && state.voters.contains { !holders.contains($0) && isReachable($0) }
            let loss: GroupQuorum.Loss = isRemoval ? (hasSpare ? .moved : .removed) : .stopped
            if let reason = quorum(of: id, silent: silent).refusal(of: loss, node) { return reason }
        }
        return nil
    }

    /// The local replica of a group, unless placement is on and the replica's configuration may be empty or outdated.
    func informedReplica(of id: GroupID) -> GroupReplica? {
        guard let group = groups[id] else { return nil }
        let isInformed =
            group.stopReason == nil && group.leaderNode != nil && group.configuration.contains(group.replica)
        return isInformed || !isPlaced ? group : nil
    }

    /// A group's voters according to the best source: the local replica, the leader's report, or group 0.
    private func quorum(of id: GroupID, silent: Set<NodeID>) -> GroupQuorum {
        let voters: [(NodeID, ReplicaStandings.Shortfall?)] =
            if let group = informedReplica(of: id) {
                voterNodes(in: group).map { ($0, group.shortfall(on: $0)) }
            } else if let report = report(of: id) {
                report.replicas.filter { $0.role == .voter }.map {
                    ($0.node, report.knowsStandings ? $0.shortfall : nil)
                }
            } else {
                (controller.state.groups[id] ?? [:]).values.filter { $0.isVoter && !$0.isArriving }.map(\.node)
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
        guard isReachable(id) else { return .unreachable }
        if silent.contains(id) { return .lacking("does not answer") }
        guard let shortfall else { return .fit }
        return .lacking(shortfall.isSilent ? "does not answer the leader" : "lacks \(Self.text(shortfall))")
    }

    /// Why the connected ones among these nodes could not take over, as the end of a sentence.
    func shortfallText(of nodes: [NodeID], in group: GroupReplica, silent: Set<NodeID>) -> String {
        GroupQuorum.lacks(of: nodes.map { ($0, fitness(of: $0, group.shortfall(on: $0), silent: silent)) })
    }

    /// The ids in parentheses; empty if there are none.
    static func names(_ ids: [NodeID]) -> String {
        ids.isEmpty ? "" : " (\(ids.map(\.description).joined(separator: ", ")))"
    }
}

extension GroupReport.Replica {
    fileprivate var shortfall: ReplicaStandings.Shortfall? {
        isCaughtUp ? nil : .init(replica: id, entries: lag, needsSnapshot: needsSnapshot, isSilent: isSilent)
    }
}

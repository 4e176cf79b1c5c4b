import KVBase
import KVReplication
import KVService

// Checks whether every group keeps its majority without a node. Only nodes that answer now and have caught up count.

extension Node {
    /// How long a check waits for answers, and for a new leader to learn how far its followers are.
    private static let checkNanosecondsMax: UInt64 = 1_500_000_000

    /// Asks the connected peers that the roll call has not asked yet, and returns those that have not answered.
    func poll(_ call: RollCall) -> Set<NodeID> {
        if settings.plantedBugs.contains(.skipsRollCall) { return [] }
        let silent = connected.keys.filter { !call.hasAnswer(from: $0) }
        for node in silent.sorted() where call.beginAsking(node) { ask(node, forCursor: RollCall.cursor, sink: call) }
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
        for group in sortedGroups {
            let voters = voterNodes(in: group)
            guard voters.contains(node) else { continue }
            let rest = voters.filter { $0 != node }
            let fit = rest.filter { !silent.contains($0) && couldTakeOver($0, group) }
            // A removal shrinks the group; a stopped or lost node still counts as a voter.
            let count = isRemoval ? rest.count : voters.count
            guard fit.count * 2 <= count else { continue }
            let (all, majority) = ("\(count) voter\(count == 1 ? "" : "s")", "a majority is \(count / 2 + 1)")
            let lacks = shortfallText(of: rest, in: group, silent: silent)
            let can = lacks.isEmpty ? "can be reached" : "could take over"
            let left = "\(fit.count)\(Self.names(fit))"
            if isRemoval {
                return
                    "without node \(node), group \(group.id) has \(all), of which \(left) \(can); \(majority)\(lacks)"
            }
            let now = voters.filter { !silent.contains($0) && couldTakeOver($0, group) }
            return "group \(group.id) has \(all), of which \(now.count)\(Self.names(now)) \(can) now,"
                + " and \(left) without node \(node); \(majority)\(lacks)"
        }
        return nil
    }

    /// Why the connected ones among these nodes could not take over, as the end of a sentence.
    func shortfallText(of nodes: [NodeID], in group: GroupReplica, silent: Set<NodeID>) -> String {
        let lacks = nodes.filter(isReachable).compactMap { id -> String? in
            if silent.contains(id) { return "node \(id) does not answer" }
            guard let shortfall = group.shortfall(on: id) else { return nil }
            guard !shortfall.isSilent else { return "node \(id) does not answer the leader" }
            return "node \(id) lacks \(Self.text(shortfall))"
        }
        return lacks.isEmpty ? "" : ": " + lacks.joined(separator: ", ")
    }

    /// The ids in parentheses; empty if there are none.
    static func names(_ ids: [NodeID]) -> String {
        ids.isEmpty ? "" : " (\(ids.map(\.description).joined(separator: ", ")))"
    }
}

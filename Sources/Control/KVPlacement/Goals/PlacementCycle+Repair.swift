import KVBase
import KVController
import KVService

// Implements the placement goals `replicas` and `drain`, which replace the replicas on lost nodes and on nodes that are
// being emptied.

extension PlacementCycle {
    private static let failedTargetsMax = 4

    /// How long the group's replica on a host has been failing, in nanoseconds; nil if it is healthy.
    func failureAge(_ group: GroupID, on host: Int) -> UInt64? {
        situation.observations.failingSince(group, on: hosts[host].id).map { situation.now - $0 }
    }

    func isLost(_ group: GroupID, on host: Int) -> Bool {
        failureAge(group, on: host).map { $0 >= situation.settings.repairAfterNanoseconds } ?? false
    }

    /// The nodes on which adding a voter to a group has failed, with the reasons.
    ///
    /// Replicas that already vote are not listed; if they fail, the normal repair replaces them.
    func failedArrivals(of group: GroupID) -> [(node: NodeID, reason: String)] {
        guard let report = situation.observations.groups[group] else { return [] }
        let patience = situation.settings.patienceNanoseconds
        let arriving = (state.groups[group] ?? [:]).filter { $0.value.isArriving && $0.value.isVoter }
        return arriving.ordered { $0.key < $1.key }.compactMap { replica, placement in
            let node = placement.node
            guard report.replica(replica)?.role != .voter, let host = layout.hostIndexes[node] else { return nil }
            if hosts[host].isLogFull || (group != .controller && hosts[host].isFilled(above: 1)) {
                return (node, "node \(node) is full")
            }
            guard let age = failureAge(group, on: host), age >= patience else { return nil }
            return (node, "node \(node) has not answered for \(Words.time(age))")
        }
    }

    /// Cancels the replica moves whose target node has died or filled up.
    mutating func cancelFailedArrivals() {
        for (index, group) in groups.enumerated() where group.isBusy {
            for (node, reason) in failedArrivals(of: group.id) {
                let command = ControllerCommand.replicaMoveCancelled(group.id, to: node)
                if let refusal = state.refusal(of: command) ?? refusalOfCancelling(index, on: node) {
                    block(.replicas, "\(reason), but \(refusal)")
                } else if begin(PlacementStep(.cancel, group.id, to: node), command, .replicas, reason) {
                    let earlier = memory.failedTargets[group.id] ?? []
                    memory.failedTargets[group.id] = earlier.suffix(Self.failedTargetsMax - 1) + [node]
                }
            }
        }
    }

    /// Cancelling a promotion drops the replica, and no other voter can be added before that.
    private func refusalOfCancelling(_ index: Int, on node: NodeID) -> String? {
        guard let host = layout.hostIndexes[node], mainSiteNeeds(index, on: host),
            state.replica(of: groups[index].id, on: node)?.placement.replaces == nil
        else { return nil }
        return "it may have the main site's only replica of group \(groups[index].id): repair the node, or stop it and"
            + " run 'kvctl member remove \(node)'"
    }

    /// Replaces lost replicas and adds missing replicas, starting with the groups that have the fewest healthy voters.
    mutating func repair() {
        for index in groups.indices.ordered(by: { groups[$0].fit.count < groups[$1].fit.count }) {
            let group = groups[index]
            guard group.leader != nil else {
                explainLackOfLeader(group)
                continue
            }
            if let host = group.voters.first(where: { isLost(group.id, on: $0) }) {
                replace(index, on: host, .replicas, failureText(group.id, on: host))
            } else if group.voters.count < situation.replicas, !Set(layout.holders).isSubset(of: group.voters) {
                replace(index, on: nil, .replicas, "it has \(group.voters.count) of \(situation.replicas) replicas")
            } else if !group.isBusy {
                for host in group.voters where !hosts[host].isEmptying { explainPatience(index, with: host) }
            }
        }
    }

    /// Empties the nodes that are drained or removed, starting with the largest groups.
    mutating func drain() {
        for host in hosts.indices where hosts[host].isEmptying {
            let node = hosts[host].id
            let isLeaving = state.nodes[node]?.isLeaving != false
            for index in hosts[host].groups.ordered(by: { groups[$0].weight > groups[$1].weight }) {
                replace(index, on: host, .drain, "node \(node) is being \(isLeaving ? "removed" : "drained")")
            }
        }
    }

    /// Moves the replica on `source` to the best other host, or drops it if the group has too many replicas.
    ///
    /// If `source` is nil, it adds a new replica.
    private mutating func replace(_ index: Int, on source: Int?, _ goal: PlacementGoal, _ reason: String) {
        let (group, fill) = (groups[index], Layout.urgentFillMax)
        if let source, group.voters.count > situation.replicas, !mainSiteNeeds(index, on: source) {
            return drop(index, from: source, goal, reason)
        }
        let avoided = memory.failedTargets[group.id] ?? []
        guard let target = layout.bestTarget(for: index, from: source, upTo: fill, avoiding: avoided) else {
            let text =
                "group \(group.id) needs another node because \(reason), but "
                + layout.lackOfTarget(for: index, upTo: fill)
            if !layout.spareHosts(for: index).isEmpty { decision.problems[.clusterFull] = text }
            return group.isBusy ? wait(goal, "another change of group \(group.id) is under way") : block(goal, text)
        }
        send(index, from: source, to: target, goal, reason)
    }

    func failureText(_ group: GroupID, on host: Int) -> String {
        let node = hosts[host].id
        if let since = situation.observations.silentSince[node] {
            return "node \(node) has been unreachable for \(Words.time(situation.now - since))"
        }
        return "group \(group) has not worked on node \(node) for \(Words.time(failureAge(group, on: host) ?? 0))"
    }

    private mutating func explainPatience(_ index: Int, with host: Int) {
        guard failureAge(groups[index].id, on: host) != nil else { return }
        let limit = Words.time(situation.settings.repairAfterNanoseconds)
        let text = failureText(groups[index].id, on: host)
        if layout.holders.count > situation.replicas {
            wait(.replicas, "\(text); the repair begins after \(limit) (placement.repair_after)")
        } else {
            wait(.replicas, "\(text), and there is no spare node for a repair")
        }
    }

    private mutating func explainLackOfLeader(_ group: Layout.Group) {
        if state.recoveringReplica(of: group.id) != nil {
            return wait(.replicas, "group \(group.id) is being recovered")
        }
        let down = group.voters.filter { failureAge(group.id, on: $0) != nil }
        guard down.count * 2 >= group.voters.count else {
            return wait(.replicas, "group \(group.id) has no leader yet")
        }
        block(
            .replicas,
            "group \(group.id) has no majority: start \(Words.list("node", layout.ids(down)))."
                + " If they are lost for good, run 'kvctl group recover \(group.id)'"
        )
    }
}

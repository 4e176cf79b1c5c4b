import KVBase
import KVController
import KVService

// Implements the goal `standby`: each data group has one standby replica, and the nodes of the standby share them by
// weight. To move such a replica, the driver adds a new one, and drops the old one once the new one has caught up.

extension PlacementCycle {
    mutating func placeStandbyReplicas() {
        let standby = hosts.indices.filter { hosts[$0].isStandby && state.nodes[hosts[$0].id]?.incarnation != nil }
        guard !standby.isEmpty else { return }
        if let host = standby.first(where: { host in
            hosts[host].isEmptying && groups.contains { $0.standbys.contains(host) }
        }) {
            remarks[.drain] = "node \(hosts[host].id) still has standby replicas, which the goal 'standby' moves"
        }
        explainDelayedRemovals()
        guard standby.contains(where: { hosts[$0].isUp }) else {
            memory.lastStandbyOutage = situation.now
            return block(
                .standby,
                "no node of the standby answers, so its replicas stay where they are. Check"
                    + " \(Words.list("node", layout.ids(standby))) and the network between the sites. If they are lost,"
                    + " remove them all"
            )
        }
        dropFromRemovedDeadNodes()
        let links = state.shardsInTransit
        for index in groups.indices.ordered(by: { groups[$0].weight > groups[$1].weight })
        where groups[index].leader != nil {
            if let kept = keptStandby(of: groups[index]) {
                dropOtherStandbys(index, than: kept)
            } else if !groups[index].voters.contains(where: { hosts[$0].isStandbyHolder && hosts[$0].isUp }) {
                // Otherwise, that voter becomes the standby replica, and no data has to be sent.
                rebuildStandby(index, links)
            }
        }
        guard division != .underWay, !pendingGoals.contains(.zones),
            layout.standbyHolders.allSatisfy({ hosts[$0].isUp })
        else { return }
        balanceStandby()
    }

    mutating func dropStandby(_ index: Int, from host: Int, _ reason: String) {
        let (group, node) = (groups[index].id, hosts[host].id)
        let step = PlacementStep(.drop, group, from: node).serving(.standby)
        begin(step, .standbyDropped(group, from: node), .standby, reason)
    }

    /// Says why a dropped replica or a node without replicas is still there; in a forecast, all copies have arrived.
    private mutating func explainDelayedRemovals() {
        guard limitsTransfers, state.hasStayingStandby else { return }
        let needed = situation.neededStandbyReplicas
        for group in needed.keys.ordered() where group != .controller {
            let staying = state.standbyReplicas(of: group).filter { !$0.placement.isLeaving }.map(\.placement.node)
            guard let successor = staying.last else { continue }
            for node in needed[group] ?? [] {
                wait(
                    .standby,
                    "group \(group) keeps its standby replica on node \(node) until the one on node \(successor) has"
                        + " reached the recovery point"
                )
            }
        }
        for node in state.standbyNodes where state.nodes[node]?.isLeaving == true {
            guard !state.dataGroups.contains(where: { state.standbyReplicas(of: $0).contains { $1.node == node } })
            else { continue }
            if let reason = situation.neededStandbyNodes[node] {
                wait(.standby, reason)
            } else if needed[.controller]?.contains(node) == true {
                wait(.standby, "node \(node) stays until another standby node answers, and has caught up with group 0")
            }
        }
    }

    // MARK: One replica for each group

    /// A dead node has nothing to offer, so its removal does not wait for the new replicas.
    ///
    /// A restart or a break in the link does not count, because the node's replicas may be the only ones.
    private mutating func dropFromRemovedDeadNodes() {
        let patience = situation.settings.patienceNanoseconds
        for (index, group) in groups.enumerated() {
            for host in group.standbys where !hosts[host].isUp && state.nodes[hosts[host].id]?.isLeaving == true {
                let node = hosts[host].id
                if limitsTransfers, let reason = situation.neededStandbyNodes[node] {
                    wait(.standby, reason)
                } else if let age = ownFailureAge(.controller, on: host), age >= patience {
                    if let other = deadPredecessor(of: group.id, on: node) {
                        wait(
                            .standby,
                            "node \(node) keeps group \(group.id) until its replica on node \(other) has left"
                        )
                    } else {
                        dropStandby(index, from: host, "node \(node) is being removed")
                    }
                } else {
                    wait(.standby, "node \(node) loses its replicas once it has been down for \(Words.time(patience))")
                }
            }
        }
    }

    /// A dead, removed node whose dropped replica would return if the one on `node` were dropped too.
    ///
    /// The two replicas would then take turns, and neither node would leave.
    private func deadPredecessor(of group: GroupID, on node: NodeID) -> NodeID? {
        let others = state.standbyReplicas(of: group).map(\.placement).filter { $0.node != node }
        guard limitsTransfers, others.allSatisfy(\.isLeaving) else { return nil }
        return others.map(\.node).first { other in
            state.nodes[other]?.isLeaving == true && !hosts.contains { $0.id == other && $0.isUp }
        }
    }

    /// Whether the operator added the node as a learner, so that it holds every group.
    private func holdsEverything(_ host: Int) -> Bool {
        state.nodes[hosts[host].id].map { !$0.isVoter && !$0.isLeaving } == true
    }

    private func isArriving(_ group: GroupID, on host: Int) -> Bool {
        state.replica(of: group, on: hosts[host].id)?.placement.isArriving == true
    }

    func hasCaughtUp(_ group: GroupID, on host: Int) -> Bool {
        state.replica(of: group, on: hosts[host].id).map { situation.hasCaughtUp($0.id, $0.placement, of: group) }
            == true
    }

    /// How long a replica has been failing since the last outage of the whole standby; nil if it is healthy.
    ///
    /// After such an outage, the nodes return one by one, and the later ones must not lose their replicas.
    private func ownFailureAge(_ group: GroupID, on host: Int) -> UInt64? {
        let sinceOutage = memory.lastStandbyOutage.map { situation.now - $0 } ?? .max
        return failureAge(group, on: host).map { min($0, sinceOutage) }
    }

    /// Why a standby replica must be replaced; nil if it can stay.
    private func defect(of group: GroupID, on host: Int) -> String? {
        let node = hosts[host].id
        if hosts[host].isEmptying {
            return "node \(node) is being \(state.nodes[node]?.isLeaving == false ? "drained" : "removed")"
        }
        let isNew = isArriving(group, on: host)
        if isNew, hosts[host].isLogFull || hosts[host].isFilled(above: 1) { return "node \(node) is full" }
        guard let age = ownFailureAge(group, on: host) else { return nil }
        let patience = isNew ? situation.settings.patienceNanoseconds : situation.settings.repairAfterNanoseconds
        return age >= patience ? failureText(group, on: host) : nil
    }

    private func keptStandby(of group: Layout.Group) -> Int? {
        let sound = group.standbys.filter { defect(of: group.id, on: $0) == nil }
        return sound.first(where: holdsEverything) ?? sound.last
    }

    private mutating func dropOtherStandbys(_ index: Int, than kept: Int) {
        let group = groups[index].id
        let isReady = hasCaughtUp(group, on: kept)
        for host in groups[index].standbys where host != kept && !holdsEverything(host) {
            guard let old = state.replica(of: group, on: hosts[host].id)?.placement else { continue }
            // Dropping a replacement's replica would also drop the replica that it replaces.
            if isReady || (old.isArriving && !old.isLosingVote && old.replaces == nil) {
                dropStandby(
                    index,
                    from: host,
                    defect(of: group, on: host) ?? "node \(hosts[kept].id) has the group now"
                )
            } else {
                wait(.standby, "group \(group) keeps its old standby replica until the new one has caught up")
            }
        }
        guard failureAge(group, on: kept) != nil else { return }
        let (text, limit) = (failureText(group, on: kept), Words.time(situation.settings.repairAfterNanoseconds))
        if layout.spareStandbyHosts(for: index).isEmpty {
            block(.standby, "\(text), and no other node of the standby is available. Start or add one")
        } else {
            wait(.standby, "\(text); its standby replicas are rebuilt after \(limit) (placement.repair_after)")
        }
    }

    private mutating func rebuildStandby(_ index: Int, _ links: [ShardReassignment]) {
        let (group, fill) = (groups[index], Layout.urgentFillMax)
        // A group that was added for a division must keep matching its model. Otherwise the driver would add another.
        guard division != .underWay || !group.shards.isEmpty else { return }
        let reason = group.standbys.last.flatMap { defect(of: group.id, on: $0) } ?? "the group has none"
        // Groups that exchange shards, or may do so soon, belong on one node. The standby can then link the tables.
        var partners = links.filter { $0.source == group.id || $0.target == group.id }
            .flatMap { [$0.source, $0.target] }.compactMap { layout.groupIndexes[$0] }
        if group.shards.isEmpty { partners += groups.indices.filter { groups[$0].voters == group.voters }.prefix(1) }
        let favored = partners.compactMap { groups[$0].standbys.last }
        guard let target = layout.bestStandbyTarget(for: index, upTo: fill, favoring: favored) else {
            let lack = layout.lackOfStandbyTarget(for: index, upTo: fill)
            let goal: PlacementGoal = group.standbys.contains { hosts[$0].isEmptying } ? .drain : .standby
            return block(goal, "group \(group.id) needs a standby replica because \(reason), but \(lack)")
        }
        addStandby(index, on: target, reason)
    }

    /// Adds a standby replica; the rest of the cycle treats the step as done, even if it has to wait.
    @discardableResult
    private mutating func addStandby(_ index: Int, on target: Int, _ reason: String) -> Bool {
        let (group, node) = (groups[index], hosts[target].id)
        let step = step(sending: index, from: nil, to: target).serving(.standby)
        layout.shiftStandby(index, to: target)
        guard canReceive(target, cost: group.transferCost, for: .standby) else {
            wait(.standby, "\(step.action): node \(node) is receiving other groups")
            return false
        }
        guard begin(step, .standbyAdded(group.id, on: node), .standby, reason) else { return false }
        layout.hosts[target].incoming += group.transferCost
        return true
    }

    // MARK: Balance

    /// Moves standby replicas off full nodes, and from the most loaded node to the least loaded.
    ///
    /// As for voters, each move for balance lowers the sum of the squared loads, and fills no node far enough to be
    /// relieved. The moves therefore end.
    private mutating func balanceStandby() {
        let linked = Set(state.shardsInTransit.flatMap { [$0.source, $0.target] })
        var movable = groups.indices.ordered { groups[$0].weight > groups[$1].weight }.filter { index in
            let group = groups[index]
            // A dropped replica must leave first, or a move to its node would take it back.
            return group.weight > 0 && state.standbyReplicas(of: group.id).count == 1 && group.standbys.count == 1
                && hosts[group.standbys[0]].isStandbyHolder
                && !linked.contains(group.id) && group.leader != nil && !isArriving(group.id, on: group.standbys[0])
        }
        for index in movable {
            let source = groups[index].standbys[0]
            guard hosts[source].isFilled(above: Layout.urgentFillMax) else { continue }
            if let target = layout.bestStandbyTarget(for: index, upTo: Layout.fillMax) {
                addStandby(index, on: target, hosts[source].fillText)
            } else {
                block(.standby, "\(hosts[source].fillText). Add a node to the standby, or free up space")
            }
        }
        let gapMin = layout.totalWeight / Double(max(1, layout.standbyHolders.count)) * loadTolerance
        for target in layout.standbyHolders.ordered(by: { hosts[$0].standbyLoad < hosts[$1].standbyLoad }) {
            movable.removeAll { groups[$0].isPinned || groups[$0].standbys.count > 1 }
            while let index = bestStandbyMove(among: movable, to: target, gapMin: gapMin) {
                let source = hosts[groups[index].standbys[0]].id
                guard addStandby(index, on: target, "node \(source) holds more of the standby") else { break }
            }
        }
    }

    /// The heaviest group on the most loaded node whose move to `target` improves the balance.
    private func bestStandbyMove(among movable: [Int], to target: Int, gapMin: Double) -> Int? {
        func gap(_ index: Int) -> Double { hosts[groups[index].standbys[0]].standbyLoad - hosts[target].standbyLoad }
        return movable.filter { index in
            groups[index].standbys.count == 1 && gap(index) > gapMin
                && gap(index) >= groups[index].weight * Assignment.gapMin && !groups[index].voters.contains(target)
                && hosts[target].hasRoom(for: groups[index].bytes, upTo: Layout.fillMax)
        }.max { gap($0) < gap($1) }
    }
}

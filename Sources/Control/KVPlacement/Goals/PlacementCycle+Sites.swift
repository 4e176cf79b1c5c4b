import KVBase
import KVController
import KVService

// Moves voters out of the standby, after a switch of sites or after a zone with voters became a standby. A group takes
// these steps one at a time, and chooses each from its present replicas. The switch therefore needs no stored progress.
//
//     old site: voter voter voter     voter voter voter     standby voter voter     standby
//     new site: standby            ─▶ voter              ─▶ voter                ─▶ voter voter voter

extension PlacementCycle {
    mutating func emptyStandbyOfVoters() {
        guard !state.zoneRoles.standby.isEmpty else { return }
        let mainNodes = state.joinedVoters
        for index in groups.indices {
            let group = groups[index]
            let misplaced = group.voters.filter { hosts[$0].isStandby }
            guard !misplaced.isEmpty else { continue }
            let isKnown = situation.observations.groups[group.id]?.knowsStandings == true
            guard !group.isBusy, isKnown, memory.handovers[group.id] == nil else {
                layout.groups[index].isBusy = true
                wait(.zones, "group \(group.id) still has voters in the standby, and finishes another step first")
                continue
            }
            let hasSurplus = group.voters.count > situation.replicas || mainNodes.isSubset(of: layout.ids(group.voters))
            if hasSurplus { shed(index, oneOf: misplaced) } else { replace(index, oneOf: misplaced) }
        }
    }

    /// Drops the replicas that were standby replicas, once their groups are sure not to need them as voters.
    mutating func dropFormerStandbyReplicas() {
        for index in groups.indices {
            for host in groups[index].formerStandbys {
                let (group, node) = (groups[index], hosts[host].id)
                guard let leader = group.leader else { continue }
                let isComplete =
                    group.voters.count >= situation.replicas && group.voters.allSatisfy { hosts[$0].isHolder }
                let isSpare = !hosts[host].isHolder || (isComplete && group.isHealthy && !group.isBusy)
                if leader == host {
                    // An offline recovery has made the replica a voter, which group 0 does not know.
                    send(index, from: nil, to: host, .replicas, "it leads the group")
                } else if isSpare, !mainSiteNeeds(index, on: host) {
                    dropStandby(index, from: host, "zone \(hosts[host].zoneName) is no longer a standby")
                } else {
                    wait(.standby, "group \(group.id) keeps its replica on node \(node) until its voters are complete")
                }
            }
        }
    }

    /// Whether the host is in the standby, which has no other working replica of the group.
    ///
    /// A voter that does not answer still has its data, and may return before the main site is lost.
    func standbyNeeds(_ index: Int, on host: Int) -> Bool {
        let group = groups[index]
        return hosts[host].isStandby && !hasWorkingStandby(group)
            && !group.fit.contains { $0 != host && hosts[$0].isStandby }
    }

    /// Whether the host is in the main site, and a switch has given that site no other working voter of the group yet.
    func mainSiteNeeds(_ index: Int, on host: Int) -> Bool {
        let group = groups[index]
        return !hosts[host].isStandby && group.voters.contains { hosts[$0].isStandby }
            && !group.fit.contains { $0 != host && !hosts[$0].isStandby }
    }

    /// Turns a voter in the standby into a standby replica.
    mutating func demote(_ index: Int, on host: Int, _ goal: PlacementGoal, _ reason: String) {
        changeVote(index, on: host, to: false, goal, reason)
        layout.shift(index, from: host, to: nil)
        layout.hosts[host].leavingBytes -= groups[index].bytes
        layout.shiftStandby(index, to: host)
    }

    private func hasWorkingStandby(_ group: Layout.Group) -> Bool {
        group.standbys.contains { !hosts[$0].isLost && !hosts[$0].isEmptying && hasCaughtUp(group.id, on: $0) }
    }

    /// The voter that should become the group's standby replica; nil if one has caught up, or no voter is suitable.
    private func futureStandby(of group: Layout.Group) -> Int? {
        guard !hasWorkingStandby(group) else { return nil }
        func rank(_ host: Int) -> (Double, Int) { (hosts[host].standbyLoad, host == group.leader ? 1 : 0) }
        return group.fit.filter { hosts[$0].isStandbyHolder }.min { rank($0) < rank($1) }
    }

    /// Takes the vote from one replica in the standby, because the group has enough voters without it.
    private mutating func shed(_ index: Int, oneOf misplaced: [Int]) {
        let group = groups[index]
        let source = firstToLeave(misplaced, group)
        guard group.fit.contains(source) else { return drop(index, from: source, .zones, reason(source)) }
        guard group.fit.count > min(situation.replicas, group.voters.count - 1) else {
            layout.groups[index].isBusy = true
            return wait(.zones, "group \(group.id) keeps its voters in the standby until the others have caught up")
        }
        guard let kept = futureStandby(of: group) else { return drop(index, from: source, .zones, reason(source)) }
        demote(index, on: kept, .zones, reason(kept))
    }

    /// Gives the group a voter in the main site.
    private mutating func replace(_ index: Int, oneOf misplaced: [Int]) {
        let (group, fill) = (groups[index], Layout.urgentFillMax)
        let source = firstToLeave(misplaced, group)
        let avoided = memory.failedTargets[group.id] ?? []
        guard let target = layout.bestTarget(for: index, from: source, upTo: fill, avoiding: avoided) else {
            let lack = layout.lackOfTarget(for: index, upTo: fill)
            return block(.zones, "group \(group.id) needs another node because \(reason(source)), but \(lack)")
        }
        if group.formerStandbys.contains(target) || standbyNeeds(index, on: source) {
            return send(index, from: nil, to: target, .zones, reason(source))
        }
        // The majority has moved already. A leader next to it commits sooner, and sends the last snapshot locally.
        let heirs = group.fit.filter {
            mayLead(hosts[$0]) && memory.delay(of: .lead(group.id, hosts[$0].id), now: situation.now) == nil
        }
        if source == group.leader, let heir = heirs.first(where: { hosts[$0].isPreferred }) ?? heirs.first {
            handOver(group.id, from: hosts[source].id, to: hosts[heir].id, .zones, reason(source))
            layout.groups[index].isBusy = true
        } else {
            send(index, from: source, to: target, .zones, reason(source))
        }
    }

    /// Chooses a voter that does not work, if there is one.
    ///
    /// The leader goes last, so that it stays with the majority.
    private func firstToLeave(_ misplaced: [Int], _ group: Layout.Group) -> Int {
        misplaced.first { !group.fit.contains($0) } ?? misplaced.first { $0 != group.leader } ?? misplaced[0]
    }

    private func reason(_ host: Int) -> String {
        "node \(hosts[host].id) is in the standby zone \(hosts[host].zoneName)"
    }
}

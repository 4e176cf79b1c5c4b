import KVBase
import KVService

// Plans the steps for the `leaders` goal: every node leads about the same number of slots or, once a node has been
// overloaded, about the same load. A leadership transfer takes only milliseconds, so many can run together.

extension PlacementCycle {
    /// How long a requested leadership transfer is assumed to have succeeded, even if no report shows it yet.
    private static let handoverNanoseconds: UInt64 = 1_000_000_000
    /// With fewer groups per node than this, leadership transfers alone often cannot balance the load.
    private static let groupsPerNodeMin = 2

    mutating func balanceLeaders() {
        memory.loadWeights.review(situation.observations.loads, layout, plantedBugs: situation.plantedBugs)
        let parts = memory.loadWeights.parts
        if parts.isEmpty { memory.restingLeaders = [:] }
        let chosenByHand = situation.groupsLedByChoice
        var assignment = Assignment(loads: hosts.map { _ in 0 })
        var movable: [(group: GroupID, leader: Int)] = []
        for group in groups {
            guard let leader = group.leader else { continue }
            let weight = leaderWeight(of: group)
            if let next = memory.handovers[group.id].flatMap({ layout.hostIndexes[$0.target] }), next != leader {
                assignment.loads[next] += weight
                wait(.leaders, "node \(hosts[next].id) is taking over group \(group.id)")
                continue
            }
            assignment.loads[leader] += weight
            if group.isPinned || chosenByHand.contains(group.id) {
                remarks[.leaders] = "the leaders of pinned groups, and leaders chosen by hand in the last hour, stay"
            } else if !group.isBusy, isSendingSnapshot(group.id) {
                wait(.leaders, "group \(group.id) keeps its leader until a replica has received its snapshot")
            } else if !group.isBusy, memory.restingLeaders[group.id]?.node != hosts[leader].id {
                // A leader never leaves the preferred zones for balance, and enters them only in
                // `returnLeadersToPreferredZones`.
                let able = group.fit.filter {
                    hosts[leader].isPreferred ? isReadyForLeaders($0) : !hosts[$0].isPreferred && mayLead(hosts[$0])
                }
                assignment.items.append(Assignment.Item(weight: weight, chosen: [leader], candidates: able))
                movable.append((group.id, leader))
            }
        }
        // Wait for imminent changes to the groups, which would upset the balance of leaders again.
        guard decision.commands.isEmpty, state.moves.isEmpty, parts.isEmpty || division != .underWay,
            !groups.contains(where: isAboutToChange)
        else {
            remarks[.leaders] = "leaders are balanced after the steps that are under way"
            return
        }
        let before = assignment.loads
        let total = before.reduce(0, +)
        if parts.isEmpty {
            assignment.level()
        } else {
            let mean = total / Double(max(1, layout.leaderHostCount))
            var leveler = LoadLeveler(assignment)
            leveler.level(mean: mean)
            assignment = leveler.assignment
            if assignment.loads.contains(where: { $0 > mean * LoadWeights.overload }), askForMoreGroups() { return }
            if remarks[.leaders] == nil { remarks[.leaders] = loadText(before, mean: mean) }
        }
        for ((group, leader), item) in zip(movable, assignment.items) where item.chosen != [leader] {
            let (source, target) = (hosts[leader].id, hosts[item.chosen[0]].id)
            let (more, fewer) = (
                Words.percent(before[leader], of: total), Words.percent(before[item.chosen[0]], of: total)
            )
            let reason =
                "node \(source) leads \(more) of the \(parts.isEmpty ? "slots" : "load"), and node \(target) leads \(fewer)"
            if handOver(group, from: source, to: target, .leaders, reason), !parts.isEmpty {
                memory.restingLeaders[group] = (target, situation.now)
            }
        }
    }

    /// How much a group counts when leaders are balanced.
    func leaderWeight(of group: Layout.Group) -> Double {
        memory.loadWeights.parts.isEmpty ? group.width : memory.loadWeights.parts[group.id] ?? 0
    }

    /// Begins a transfer of leadership, unless the same transfer was tried recently; returns whether it did.
    @discardableResult
    mutating func handOver(
        _ group: GroupID,
        from source: NodeID,
        to target: NodeID,
        _ goal: PlacementGoal,
        _ reason: String
    ) -> Bool {
        let step = PlacementStep(.lead, group, from: source, to: target)
        if let delay = memory.delay(of: .lead(group, target), now: situation.now) {
            wait(goal, "\(step.action): the last attempt did not last; the next is in \(Words.time(delay))")
            return false
        }
        guard begin(step, nil, goal, reason) else { return false }
        memory.note(.lead(group, target), now: situation.now)
        memory.handovers[group] = (target, situation.now + Self.handoverNanoseconds)
        return true
    }

    /// Lets the next cycle divide groups if they are too few to balance the load; returns whether it will.
    private mutating func askForMoreGroups() -> Bool {
        let preferredCount = layout.holders.count { hosts[$0].isPreferred }
        let wanted = (preferredCount > 0 ? preferredCount : layout.holders.count) * Self.groupsPerNodeMin
        let weight = (layout.totalWeight / Double(wanted)).binade
        // A group with most of the load probably has a hot slot, which dividing cannot relieve.
        guard choosesGroupSizes, groups.count < wanted, weight < memory.grain.groupWeightMax,
            memory.loadWeights.parts.values.allSatisfy({ $0 < 0.5 }), groups.allSatisfy(\.isHealthy),
            groups.contains(where: { $0.weight > weight && $0.shards.count > 1 })
        else { return false }
        memory.grain.groupWeightMax = weight
        wait(.leaders, "\(groups.count) groups are too few to spread the load over \(layout.holders.count) nodes")
        return true
    }

    private func loadText(_ loads: [Double], mean: Double) -> String {
        let (text, limit) = ("leaders are spread by their load", mean * LoadWeights.overload)
        for group in groups {
            guard let part = memory.loadWeights.parts[group.id], part > limit else { continue }
            return "\(text), but group \(group.id) alone had \(Words.percent(part)) of it: see 'kvctl hot'"
        }
        guard let host = loads.firstIndex(where: { $0 > limit }) else { return text }
        let cause =
            memory.restingLeaders.isEmpty ? "no transfer helps" : "new leaders stay for placement.rest_after_move"
        return "\(text); node \(hosts[host].id) has \(Words.percent(loads[host], of: mean)) of the mean, but \(cause)"
    }

    func mayLead(_ host: Layout.Host) -> Bool {
        // If an operator recently moved leadership off this node, do not move other leaders onto it.
        let wasRelieved = situation.observations.nodes[host.id]?.handedGroups.isEmpty == false
        // Skip a node whose replica of group 0 is failing. A leader needs the state of group 0 to adopt shards and to
        // change its group's members.
        guard situation.observations.failingSince(.controller, on: host.id) == nil else { return false }
        return host.isHolder && !host.isLogFull && !wasRelieved && !situation.wrongClocks.contains(host.id)
    }

    /// Whether the group's leader is sending a snapshot, which a new leader would have to restart.
    private func isSendingSnapshot(_ group: GroupID) -> Bool {
        situation.observations.groups[group]?.replicas.contains { $0.needsSnapshot && !$0.isSilent } == true
    }

    private func isAboutToChange(_ group: Layout.Group) -> Bool {
        let isElecting = situation.observations.groups[group.id]?.knowsStandings != true
        return (isElecting || (group.isBusy && group.isSmall)) && group.voters.allSatisfy { hosts[$0].isUp }
    }
}

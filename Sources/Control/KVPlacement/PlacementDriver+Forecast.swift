package import KVAdminModel
import KVBase
package import KVController
import KVService

// Predicts the driver's steps by running it against a cluster in which every step succeeds immediately.

extension PlacementDriver {
    private static let cyclesMax = 1_000

    /// All steps that the driver would take after group 0 accepts `commands`.
    ///
    /// The forecast assumes that placement is not paused, and that unreachable nodes stay unreachable.
    package func forecast(_ present: Situation, after commands: [ControllerCommand] = []) -> PlacementPlan {
        play(present, after: commands).plan
    }

    /// Why a switch of sites would leave voters in both sites; nil if it can finish.
    ///
    /// A cluster that is stuck half way already may switch in either direction.
    package func refusalOfSwitch(in present: Situation, by commands: [ControllerCommand]) -> String? {
        let (plan, state) = play(present, after: commands)
        let stranded = state.groupsWithVoterInStandby
        guard !stranded.isEmpty, play(present, after: []).state.groupsWithVoterInStandby.isEmpty else { return nil }
        let cause = plan.result.waiting.first(where: \.isBlocked)?.text ?? "see 'kvctl placement status'"
        return
            "the switch could not finish, and would leave \(Words.list("group", stranded)) with voters in both sites."
            + " The new main site needs room for \(present.replicas) copies of the data: \(cause)"
    }

    private func play(
        _ present: Situation,
        after commands: [ControllerCommand]
    ) -> (plan: PlacementPlan, state: ControllerState) {
        var (driver, future, plan) = (self, present, PlacementPlan())
        for command in commands { _ = future.state.apply(command) }
        plan.isChanged = future.state != present.state
        plan.group = future.state.dataGroups.first { present.state.groups[$0] == nil }?.description
        let isPaused = future.state.apply(.placementPaused(false)) == .applied
        plan.steps = future.stepsUnderWay.map { memory.explained($0).report }
        for _ in 0..<Self.cyclesMax {
            future.finishSteps()
            driver.memory = driver.memory.withoutTimers
            let grain = driver.memory.grain
            let decision = driver.decide(future, limitsTransfers: false)
            plan.result = decision.status
            guard !decision.commands.isEmpty || !decision.steps.isEmpty || driver.memory.grain != grain else { break }
            plan.steps += decision.steps.map(\.report)
            for command in decision.commands { _ = future.state.apply(command) }
            for step in decision.steps where step.kind == .lead {
                if let target = step.target { future.observations.groups[step.group]?.leader = target }
            }
        }
        plan.bytes = plan.steps.reduce(0) { $0 + $1.bytes }
        plan.result.isPaused = isPaused
        for (index, node) in plan.result.nodes.enumerated() { plan.result.nodes[index].usedBytes = node.bytes }
        plan.lossesSurvivedBefore = present.lossesSurvived
        plan.lossesSurvivedAfter = future.lossesSurvived
        let (vitalBefore, vitalAfter) = (present.vitalZones, future.vitalZones)
        for (zone, groups) in vitalAfter.ordered(by: { $0.key < $1.key })
        where vitalBefore[zone] == nil || vitalBefore[zone] == [.controller] && groups != [.controller] {
            plan.notes.append(
                "The cluster will no longer survive the loss of zone \(zone), which would stop"
                    + " \(Words.list("group", groups)). To avoid that, add a node in another zone."
            )
        }
        if future.state.zoneRoles != present.state.zoneRoles {
            plan.notes += future.state.notesOnRoles(since: present.state)
        }
        if isPaused {
            plan.notes.append("Placement is paused: the driver begins no step until 'kvctl placement resume'.")
        }
        let isAgreed = future.state.placement?.mayDivide == true && present.state.placement?.mayDivide != true
        if future.state.hasFurtherGroups || isAgreed, !present.state.hasFurtherGroups {
            let use = present.multiSlotAge.map {
                "The last request over several slots was \(Words.time($0 * 1_000_000)) ago."
            }
            plan.notes.append(DividingCosts.text)
            if let use { plan.notes.append(use) }
        }
        return (plan, future.state)
    }
}

extension ControllerState {
    fileprivate var groupsWithVoterInStandby: [GroupID] {
        dataGroups.filter { voterNodes(of: $0).contains(where: isStandby) }
    }

    /// The consequences of a change of the zones' roles that the steps do not show.
    fileprivate func notesOnRoles(since before: ControllerState) -> [String] {
        var notes: [String] = []
        if before.placement == nil, let placement {
            notes.append("This turns placement on with \(placement.replicas) replicas. It cannot be turned off again.")
        }
        let empty = zoneRoles.standby.subtracting(before.zoneRoles.standby).subtracting(nodes.values.map(\.zone))
        for zone in empty.ordered() {
            notes.append(
                "No node is in zone \(zone) yet. Set node.zone to \(zone) on its hosts, and run 'kvctl member add'."
            )
        }
        let demoted = before.zoneRoles.preferred.intersection(zoneRoles.standby).ordered()
        if !demoted.isEmpty { notes.append("Leaders no longer prefer \(Words.list("zone", demoted)).") }
        return notes
    }
}

extension Situation {
    /// For each zone, the groups that would lose their majority if the zone failed.
    fileprivate var vitalZones: [String: [GroupID]] {
        let zoneOfNode = Dictionary(uniqueKeysWithValues: Layout(self).hosts.map { ($0.id, $0.zoneName) })
        var vital: [String: [GroupID]] = [:]
        for group in state.groups.keys.ordered() {
            let zones = state.voterNodes(of: group).map { zoneOfNode[$0] ?? "" }
            for zone in Set(zones) where !zone.isEmpty && zones.count(where: { $0 == zone }) * 2 >= zones.count {
                vital[zone, default: []].append(group)
            }
        }
        return vital
    }

    /// Simulates the completion of all steps in progress, and updates the groups' reports to match.
    fileprivate mutating func finishSteps() {
        if let split = state.plannedSplit { _ = state.apply(.shardSplit(cut: split.cut)) }
        if let ranges = state.shardMap?.ranges { observations.assumeClean(ranges) }
        for (shard, move) in state.moves.ordered(by: { $0.key < $1.key }) {
            _ = state.apply(.shardMoved(shard, move.epoch, revision: 0, chainedHash: 0))
        }
        for shard in state.unsettledShards {
            if let arrival = state.arrivals[shard] { _ = state.apply(.shardSettled(shard, arrival.epoch)) }
        }
        // Repeat until nothing changes: once a node has left its last data group, it starts to leave group 0.
        var before: ControllerState
        repeat {
            before = state
            let all = state.groups.flatMap { group, replicas in
                replicas.keys.map { ControllerCommand.Replica(group, $0) }
            }
            _ = state.apply(.replicasConfirmed(ready: all, gone: all, reversals: state.reversals))
        } while state != before
        observations.assumeReplicasAnswer()
        for id in state.groups.keys { observations.groups[id] = expectedReport(of: id) }
    }

    private func expectedReport(of id: GroupID) -> GroupReport? {
        let voters = state.voterNodes(of: id)
        let live = voters.filter { observations.failingSince(id, on: $0) == nil }
        guard live.count * 2 > voters.count else { return nil }
        let old = observations.groups[id]
        var report = GroupReport(id: id, leader: live.first { $0 == old?.leader } ?? live[0], term: 0)
        report.logTime = old?.logTime ?? 0
        report.replicas = (state.groups[id] ?? [:]).map {
            GroupReport.Replica(id: $0.key, node: $0.value.node, role: $0.value.isVoter ? .voter : .learner)
        }
        return report
    }
}

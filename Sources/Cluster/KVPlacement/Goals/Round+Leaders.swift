import KVBase
import KVService

// Plans the steps for the `leaders` goal: every node leads about the same number of shards. A leadership transfer takes
// only milliseconds, so many can run concurrently.

extension Round {
    /// How long a requested leadership transfer is assumed to have succeeded, even if no report shows it yet.
    private static let handoverNanoseconds: UInt64 = 1_000_000_000

    mutating func balanceLeaders() {
        let chosenByHand = Set(situation.observations.nodes.values.flatMap(\.handedGroups))
        var assignment = Assignment(loads: hosts.map { _ in 0 })
        var movable: [(group: GroupID, leader: Int)] = []
        for group in groups {
            guard let leader = group.leader else { continue }
            let weight = Double(group.shards.count)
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
            } else if !group.isBusy {
                let able = group.fit.filter { mayLead(hosts[$0]) }
                assignment.items.append(Assignment.Item(weight: weight, chosen: [leader], candidates: able))
                movable.append((group.id, leader))
            }
        }
        // Wait for imminent changes to the groups, which would upset the balance of leaders again.
        guard decision.commands.isEmpty, state.moves.isEmpty, !groups.contains(where: isAboutToChange) else {
            remarks[.leaders] = "leaders are balanced after the steps that are under way"
            return
        }
        let before = assignment.loads
        assignment.level()
        for ((group, leader), item) in zip(movable, assignment.items) where item.chosen != [leader] {
            let (source, target) = (hosts[leader].id, hosts[item.chosen[0]].id)
            let step = PlacementStep(.lead, group, from: source, to: target)
            let (more, fewer) = (Words.count(Int(before[leader]), "shard"), Int(before[item.chosen[0]]))
            let reason = "node \(source) leads \(more), and node \(target) leads \(fewer)"
            if let delay = memory.delay(of: .lead(group, target), now: situation.now) {
                wait(.leaders, "\(step.action): the last attempt did not last; the next is in \(Words.time(delay))")
            } else if begin(step, nil, .leaders, reason) {
                memory.note(.lead(group, target), now: situation.now)
                memory.handovers[group] = (target, situation.now + Self.handoverNanoseconds)
            }
        }
    }

    private func mayLead(_ host: Layout.Host) -> Bool {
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

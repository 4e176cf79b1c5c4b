import KVAdminModel
import KVBase
import KVController
import KVService

// Describes the outcome of a cycle: the status for operators, and the reasons for alarms.

extension PlacementCycle {
    /// How long a failure must last before it raises an alarm; elections and restarts are shorter.
    private static let alarmAfterNanoseconds: UInt64 = 10_000_000_000
    private static let stuckAfterNanoseconds: UInt64 = 3_600_000_000_000

    mutating func conclude() {
        let underWay = situation.stepsUnderWay.map(memory.explained)
        var status = situation.overview
        let steps = underWay + decision.steps
        status.steps = steps.map(\.report)
        status.waiting = PlacementGoal.allCases.flatMap(waits)
        let knowsAll = situation.observations.groups.values.allSatisfy(\.knowsStandings)
        status.isAtRest = status.steps.isEmpty && decision.commands.isEmpty && pendingGoals.isEmpty && knowsAll
        decision.status = status
        guard status.isEnabled else { return }
        let changing = Set(steps.map(\.group))
        memory.causes = memory.causes.filter { changing.contains($0.key) }
        if state.plannedSplit == nil { memory.splitCause = nil }
        // The standby's work may last for hours, and must not keep the voters' cooldown from starting.
        let isOnlyStandbyBusy =
            knowsAll && pendingGoals.isSubset(of: [.standby]) && steps.allSatisfy { $0.goal == .standby }
            && !state.zoneRoles.standby.isEmpty
        if status.isAtRest || isOnlyStandbyBusy { memory.cameToRest(now: situation.now) }
        findMissingReplicas()
        findMissingMajorities()
        findCrowdedZones()
        findStuckSplit()
        // Releases without standby zones cannot decode the name of that goal.
        let hasStandby = !state.zoneRoles.standby.isEmpty || pendingGoals.contains(.standby)
        for goal in PlacementGoal.allCases where goal != .standby || hasStandby { judge(goal) }
    }

    private func waits(of goal: PlacementGoal) -> [ClusterPlacement.Wait] {
        let listed = decision.status.waiting.filter { $0.goal == goal.rawValue }
        let more = waitCounts[goal, default: 0] - listed.count
        return listed + (more > 0 ? [.init(goal, isBlocked: listed.allSatisfy(\.isBlocked), "and \(more) more")] : [])
    }

    private mutating func judge(_ goal: PlacementGoal) {
        let steps = decision.status.steps.filter { $0.goal == goal.rawValue }
        let waitCount = waitCounts[goal] ?? 0
        guard
            let example = steps.first?.text ?? decision.status.waiting.first(where: { $0.goal == goal.rawValue })?.text
        else {
            memory.unmetSince[goal] = nil
            if goal == .replicas, !pendingGoals.contains(goal), let lack = lackOfVoters {
                return decision.status.goals.append(ClusterPlacement.Goal(goal, isMet: false, lack))
            }
            let isMet = !pendingGoals.contains(goal)
            let text = isMet ? remarks[goal] ?? textWhenMet(goal) : "waits for the steps that are under way"
            return decision.status.goals.append(ClusterPlacement.Goal(goal, isMet: isMet, text + notes(on: goal)))
        }
        let text = "\(Words.count(steps.count, "step")) under way, \(waitCount) waiting"
        decision.status.goals.append(ClusterPlacement.Goal(goal, isMet: false, text + notes(on: goal)))
        let since =
            decision.steps.contains { $0.goal == goal } ? situation.now : memory.unmetSince[goal] ?? situation.now
        memory.unmetSince[goal] = since
        decision.unmetNanoseconds[goal] = situation.now - since
        if situation.now - since >= Self.stuckAfterNanoseconds, decision.problems[.stuck] == nil {
            decision.problems[.stuck] =
                "the placement goal '\(goal.rawValue)' has had no new step for \(Words.time(situation.now - since)): \(example)"
        }
    }

    private var lackOfVoters: String? {
        guard let (count, wanted) = state.lackOfVoters else { return nil }
        return
            "groups have \(count) of \(wanted) voters, because only \(Words.count(count, "node")) can vote"
    }

    private func notes(on goal: PlacementGoal) -> String {
        guard goal == .bytes else { return "" }
        let unclean = situation.observations.sizes.uncleanShards
        let cleaning = unclean.isEmpty ? [] : ["cleaning \(Words.list("shard", unclean)) after a split"]
        return (cleaning + splitNeeds.remarks).map { "; " + $0 }.joined()
    }

    private func textWhenMet(_ goal: PlacementGoal) -> String {
        switch goal {
        case .replicas:
            return "\(groups.count - decision.underReplicatedCount) of \(Words.count(groups.count, "group")) complete"
        case .drain:
            let drained = hosts.filter(\.isEmptying).map(\.id)
            return drained.isEmpty ? "no node is being drained" : "no group stays on \(Words.list("node", drained))"
        case .zones:
            let unnamed = hosts.filter(\.zoneName.isEmpty).map(\.id)
            if unnamed.count == hosts.count { return "no node has a zone" }
            let note =
                unnamed.isEmpty ? "" : "; without a zone, and so counted as separate: \(Words.list("node", unnamed))"
            return "no group has two replicas in one zone" + note
        case .standby:
            return hosts.contains(where: \.isStandby)
                ? "every group has a standby replica" : "the standby has no node yet"
        case .disks: return "no node is above \(Words.percent(Layout.urgentFillMax)) of its capacity"
        case .bytes:
            return layout.holders.count > situation.replicas
                ? "every node is close to its share"
                : "every node \(hosts.contains(where: \.isStandby) ? "of the main site " : "")holds every group"
        case .leaders:
            let zones = state.zoneRoles.preferred.ordered()
            return
                "leaders are spread \(zones.isEmpty ? "" : "over \(Words.list("zone", zones)) ")as evenly as the groups allow"
        }
    }

    // MARK: Alarms

    private mutating func findMissingReplicas() {
        let patience = min(Self.alarmAfterNanoseconds, situation.settings.repairAfterNanoseconds)
        let members = situation.state.voters.count { situation.state.nodes[$0]?.incarnation != nil }
        let wanted = min(situation.replicas, members)
        let lacking = groups.map(\.id).filter { id in
            let placements = situation.state.groups[id] ?? [:]
            let live = placements.count { replica, placement in
                // Do not count a replica that is being dropped: unlike a move, a drop cannot be cancelled.
                if placement.isLeaving, !placements.values.contains(where: { $0.replaces == replica }) { return false }
                let since = situation.observations.failingSince(id, on: placement.node)
                let hasData = !placement.isArriving || situation.observations.groups[id]?.isFit(replica) == true
                return placement.isVoter && hasData && since.map { situation.now - $0 < patience } != false
            }
            return live < wanted
        }
        decision.underReplicatedCount = lacking.count
        guard !lacking.isEmpty else { return }
        decision.problems[.underReplicated] =
            "fewer than \(wanted) replicas work in \(Words.list("group", lacking)); see 'kvctl placement status'"
    }

    private mutating func findMissingMajorities() {
        let leaderless = groups.filter { $0.leader == nil && !$0.shards.isEmpty }
        let since = leaderless.map { memory.leaderlessSince[$0.id] ?? situation.now }
        memory.leaderlessSince = Dictionary(uniqueKeysWithValues: zip(leaderless.map(\.id), since))
        let lasting = zip(leaderless, since).filter { situation.now - $1 >= Self.alarmAfterNanoseconds }.map(\.0)
        guard !lasting.isEmpty, let map = state.shardMap else { return }
        let slots = lasting.flatMap(\.shards).ordered().map(map.slots).map { "\($0.lowerBound)-\($0.upperBound - 1)" }
        let nodes = Set(lasting.flatMap { situation.state.voterNodes(of: $0.id) }).ordered()
        decision.problems[.noMajority] =
            "there is no leader for \(Words.list("group", lasting.map(\.id))), so requests fail for \(Words.list("slot range", slots))."
            + " Check \(Words.list("node", nodes)). If a majority is lost for good, see 'kvctl group recover --help'"
    }

    private mutating func findStuckSplit() {
        guard let shard = situation.state.plannedSplit?.shard, let group = splittingGroup,
            let since = memory.leaderlessSince[group.id], situation.now - since >= Self.alarmAfterNanoseconds
        else { return }
        decision.problems[.stuck] =
            "the split of shard \(shard) cannot finish, because group \(group.id) has no leader. All other splits wait"
            + " for it. Check \(Words.list("node", situation.state.voterNodes(of: group.id)))"
    }

    /// Raises an alarm if a group has a majority of its voters in one zone.
    ///
    /// With fewer than three zones in the main site, that is unavoidable, so no alarm is raised.
    private mutating func findCrowdedZones() {
        guard Set(hosts.filter { !$0.isStandby }.map(\.zoneName)).subtracting([""]).count >= 3 else { return }
        let exposed = groups.filter { group in
            group.voters.count >= 3 && !group.isBusy && group.voters.count <= situation.replicas
                && group.voters.contains {
                    layout.crowd(at: $0, among: group.voters, without: nil) * 2 > group.voters.count
                }
        }
        guard !exposed.isEmpty else { return }
        decision.problems[.oneZone] =
            "one zone holds the majority of \(Words.list("group", exposed.map(\.id))), so its loss would stop them."
            + " Start or add nodes in the other zones"
    }
}

import KVAdminModel
import KVBase
import KVController
import KVService

/// One run of the placement driver.
///
/// The goals are processed in order, and each goal treats the steps of earlier goals as done. This file has the helpers
/// that start a step or explain why it must wait. The goals are in the extension files.
struct PlacementCycle {
    /// How many waiting steps the status lists per goal.
    static let waitsPerGoalMax = 6
    /// The maximum number of commands per cycle, so that group 0 stays responsive to operators.
    private static let commandsMax = 256
    private static let multiSlotIntervalMilliseconds: UInt64 = 3_600_000

    let situation: Situation
    /// The state of group 0 after this cycle's commands.
    private(set) var state: ControllerState
    var layout: Layout
    var memory: DriverMemory
    var decision = PlacementDriver.Decision()
    /// The goals that are still in progress: a step starts now, or will start later without an operator's help.
    private(set) var pendingGoals: Set<PlacementGoal> = []
    private(set) var waitCounts: [PlacementGoal: Int] = [:]
    /// For each goal that cannot be fully met, the reason why.
    var remarks: [PlacementGoal: String] = [:]
    var division = Division.done
    var splitNeeds = SplitNeeds()
    /// Whether splits are about to allow smaller groups, and with them a better balance.
    var awaitsSmallerGroups = false
    /// False in a forecast, in which every step finishes immediately.
    let limitsTransfers: Bool

    init(_ situation: Situation, _ memory: DriverMemory, limitsTransfers: Bool) {
        self.situation = situation
        self.memory = memory
        self.limitsTransfers = limitsTransfers
        state = situation.state
        layout = Layout(situation)
        self.memory.beginCycle(
            liveHolders: layout.hosts.filter { $0.isHolder && $0.isUp }.map(\.id),
            restNanoseconds: situation.settings.restAfterMoveNanoseconds,
            now: situation.now
        )
    }

    var hosts: [Layout.Host] { layout.hosts }
    var groups: [Layout.Group] { layout.groups }
    var isPaused: Bool { state.placement?.isPaused == true }

    /// Records two facts in the state of group 0: each node's zone, and the time of the last multi-slot request.
    ///
    /// These facts must stay known even if the node that reported them goes down.
    mutating func recordFacts() {
        for host in hosts {
            guard let zone = situation.observations.nodes[host.id]?.zone, zone != state.nodes[host.id]?.zone,
                let refusal = record(zone, of: host.id)
            else { continue }
            let change = zone.isEmpty ? "without a zone" : "in zone \(zone)"
            block(.zones, "node \(host.id) restarted \(change), and still counts for zone \(host.zoneName): \(refusal)")
        }
        guard groups.count == 1, let time = situation.reportedMultiSlotUse else { return }
        if state.lastMultiSlotUse[groups[0].id].map({ time >= $0 + Self.multiSlotIntervalMilliseconds }) ?? true {
            _ = propose(.multiSlotUsed(groups[0].id, atMilliseconds: time))
        }
    }

    /// Returns why the node must keep its recorded zone; nil if it need not.
    private mutating func record(_ zone: String, of node: NodeID) -> String? {
        var next = state
        if case .refused(let reason) = next.apply(.zoneSet(node, zone)) { return reason }
        if let reason = situation.refusalOfShrinkingStandby(to: next) { return reason }
        _ = propose(.zoneSet(node, zone))
        return nil
    }

    // MARK: Explaining

    /// Notes a step that the driver will take by itself later.
    mutating func wait(_ goal: PlacementGoal, _ text: String) {
        pendingGoals.insert(goal)
        explain(goal, isBlocked: false, text)
    }

    /// Records that a step is blocked until an operator intervenes or the cluster changes.
    mutating func block(_ goal: PlacementGoal, _ text: String) { explain(goal, isBlocked: true, text) }

    mutating func explain(_ goal: PlacementGoal, isBlocked: Bool, _ text: String) {
        let wait = ClusterPlacement.Wait(goal, isBlocked: isBlocked, text)
        guard !decision.status.waiting.contains(wait) else { return }
        waitCounts[goal, default: 0] += 1
        if waitCounts[goal, default: 0] <= Self.waitsPerGoalMax { decision.status.waiting.append(wait) }
    }

    // MARK: Ordering

    /// Adds a command to the decision, or returns why group 0 would refuse it.
    mutating func propose(_ command: ControllerCommand) -> String? {
        guard decision.commands.count < Self.commandsMax else { return "other steps come first" }
        switch state.apply(command, plantedBugs: situation.plantedBugs) {
        case .refused(let reason): return reason
        case .unchanged: break
        case .applied: decision.commands.append(command)
        }
        return nil
    }

    /// Returns whether the step may start.
    ///
    /// If placement is paused, this method reports the step as blocked and returns false.
    mutating func mayBegin(_ step: PlacementStep, for goal: PlacementGoal) -> Bool {
        pendingGoals.insert(goal)
        if isPaused { block(goal, "\(step.action): placement is paused. Run 'kvctl placement resume'") }
        return !isPaused
    }

    /// Begins a step, or explains why it cannot begin.
    @discardableResult
    mutating func begin(
        _ step: PlacementStep,
        _ command: ControllerCommand?,
        _ goal: PlacementGoal,
        _ reason: String
    ) -> Bool {
        guard mayBegin(step, for: goal) else { return false }
        if let command, let refusal = propose(command) {
            wait(goal, "\(step.action): \(refusal)")
            return false
        }
        decision.steps.append(step.explained(goal, reason))
        if let shard = step.shard {
            memory.splitCause = (shard, reason)
        } else if command != nil, goal != .standby {
            memory.causes[step.group] = (goal, reason)
        }
        return true
    }

    /// The limit on a node's incoming transfers, in cost units: one large group, or two during a repair.
    ///
    /// The outgoing limit is twice as high.
    private func incomingMax(for goal: PlacementGoal) -> Int { Layout.transferCost * (goal == .replicas ? 2 : 1) }

    func canReceive(_ host: Int, cost: Int, for goal: PlacementGoal) -> Bool {
        !limitsTransfers || hosts[host].incoming + cost <= incomingMax(for: goal)
    }

    /// Why a group cannot be sent to a host right now; nil if it can.
    func obstacle(to index: Int, reaching target: Int, for goal: PlacementGoal) -> String? {
        let (group, host) = (groups[index], hosts[target])
        guard !group.isBusy else { return "another change of the group is under way" }
        guard let leader = group.leader else { return "the group has no leader" }
        guard limitsTransfers else { return nil }
        guard canReceive(target, cost: group.transferCost, for: goal) else {
            return "node \(host.id) is receiving other groups"
        }
        if hosts[leader].outgoing + group.transferCost > 2 * incomingMax(for: goal) {
            return "its leader, node \(hosts[leader].id), is sending other groups"
        }
        let isCrowded = host.isFilled(above: Layout.urgentFillMax, adding: group.bytes + host.leavingBytes)
        return isCrowded ? "node \(host.id) must give other groups away first" : nil
    }

    func step(sending index: Int, from source: Int?, to target: Int) -> PlacementStep {
        let from = source.map { hosts[$0].id }
        var step = PlacementStep(from == nil ? .add : .move, groups[index].id, from: from, to: hosts[target].id)
        step.bytes = groups[index].bytes
        return step
    }

    /// Moves or adds a replica.
    ///
    /// If the step has to wait, the rest of the cycle still treats it as done, so that the next group chooses a
    /// different target. A former standby replica on the target is promoted instead, and a later cycle drops `source`.
    /// If the standby needs `source`, the replica is added too, and a later cycle demotes `source`.
    mutating func send(_ index: Int, from source: Int?, to target: Int, _ goal: PlacementGoal, _ reason: String) {
        let source = source.flatMap { standbyNeeds(index, on: $0) ? nil : $0 }
        guard !groups[index].formerStandbys.contains(target) else {
            changeVote(index, on: target, to: true, goal, reason)
            return layout.shift(index, from: source, to: target)
        }
        let (step, node) = (step(sending: index, from: source, to: target), hosts[target].id)
        let command: ControllerCommand =
            step.source.map { .replicaMoved(step.group, from: $0, to: node) } ?? .replicaAdded(step.group, on: node)
        let obstacle = obstacle(to: index, reaching: target, for: goal)
        if let obstacle { wait(goal, "\(step.action): \(obstacle)") }
        let hasBegun = obstacle == nil && begin(step, command, goal, reason)
        layout.groups[index].isBusy = true
        if situation.plantedBugs.contains(.ignoresWhatIsUnderWay) { return }
        layout.shift(index, from: source, to: target)
        if hasBegun {
            layout.countTransfer(of: index, to: target)
            memory.moved.insert(step.group)
        }
    }

    /// Gives a vote to a replica of a data group, or takes it away.
    mutating func changeVote(_ index: Int, on host: Int, to isVoter: Bool, _ goal: PlacementGoal, _ reason: String) {
        let (group, node) = (groups[index].id, hosts[host].id)
        let step = PlacementStep(.vote, group, from: isVoter ? nil : node, to: isVoter ? node : nil)
        begin(step, .replicaVoteChanged(group, on: node, isVoter: isVoter), goal, reason)
        layout.groups[index].isBusy = true
    }

    /// Drops a voter if the remaining voters have a working majority, and its site can do without it.
    ///
    /// A voter that the standby needs becomes a standby replica instead.
    mutating func drop(_ index: Int, from host: Int, _ goal: PlacementGoal, _ reason: String) {
        let (group, node) = (groups[index], hosts[host].id)
        let step = PlacementStep(.drop, group.id, from: node)
        guard group.fit.count(where: { $0 != host }) * 2 > group.voters.count - 1 else {
            return wait(goal, "\(step.action): too few of the other replicas have caught up")
        }
        if standbyNeeds(index, on: host) { return demote(index, on: host, goal, reason) }
        if mainSiteNeeds(index, on: host) {
            return wait(goal, "\(step.action): it is the main site's only replica, until the switch adds another")
        }
        begin(step, .replicaDropped(group.id, from: node), goal, reason)
        layout.groups[index].isBusy = true
        layout.shift(index, from: host, to: nil)
    }
}

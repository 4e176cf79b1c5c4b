import KVBase
import KVController
import KVNode
import KVReplication
import KVService
import KVSimulation

/// An operator who gives random orders about placement and members, including orders that must be refused.
///
/// It ignores the answers, and follows the state of group 0 instead.
///
// SENDABLE: the simulator runs in one thread.
final class PlacementOperator: @unchecked Sendable {
    private unowned let placed: ScriptedCluster
    private let randomness: SeededRandomness
    private var isStopped = false
    /// For each group, the node from which a replica was most recently removed.
    private var formerNodes: [GroupID: NodeID] = [:]
    /// Whether the operator may still wipe a member's disk; wiping a second disk could cost a group its majority.
    private var mayWipe: Bool
    private var answers = OwedAnswers()
    private var orderCount: UInt64 = 0

    init(_ placed: ScriptedCluster, mayWipe: Bool) {
        self.placed = placed
        self.mayWipe = mayWipe
        randomness = placed.world.randomness.split()
    }

    private var state: ControllerState { placed.state }

    /// Whether all of the operator's requests are answered, and all its pauses, pins and drains are undone.
    var isFinished: Bool {
        guard let control = placed.cluster.leader(of: .controller)?.node?.hostedReplica(of: .controller) else {
            return false
        }
        return answers.debtors.isEmpty && control.appliedIndex == control.lastIndex && withdrawals.isEmpty
    }

    func begin() {
        placed.world.after(10_000_000 + UInt64(randomness.below(300_000_000))) { [self] in
            if isStopped { withdrawOrders() } else { act() }
            begin()
        }
    }

    /// Stops the random requests; from now on, the operator only undoes its pauses, pins and drains.
    func end() { isStopped = true }

    func note(_ event: PlacementEvent) {
        switch event {
        case .replicaGone(let group, let node): formerNodes[group] = node
        case .hostAwaited(let id):
            placed.wipe(id)
            placed.start(id)
        default: break
        }
    }

    private func act() {
        guard let policy = state.placement else { return order(.turnOn(replicas: randomness.chance(0.7) ? 3 : nil)) }
        guard let group = randomness.pick(state.dataGroups), let node = randomness.pick(state.nodes.keys.sorted())
        else { return }
        switch randomness.below(40) {
        case 0..<10: move(group, to: randomness.pick(state.nodes.keys.sorted()) ?? node)
        case 10..<15: move(group, to: formerNodes[group] ?? node)
        case 15..<18: order(.addGroup(like: group))
        case 18..<23: moveShard(of: group)
        case 23..<27: dissolve(state.dataGroups.last ?? group)
        case 27: order(.drain(node))
        case 28: order(.pause)
        case 29: order(randomness.chance(0.3) ? .turnOn(replicas: policy.replicas == 3 ? 5 : 3) : .pin(group))
        case 30..<34: changeMembers(node)
        case 34, 35: placed.cluster.host(node).node?.transferLeadership(of: nil, to: nil) { _ in }
        default: withdrawOrders()
        }
    }

    /// Moves one of the group's replicas to `target`.
    ///
    /// It usually picks a replica in the target's zone, because a move that spreads the group less evenly over the
    /// zones is refused.
    private func move(_ group: GroupID, to target: NodeID) {
        let nodes = state.nodes(of: group)
        let neighbor = nodes.first { state.nodes[$0]?.zone == state.nodes[target]?.zone }
        guard let source = (randomness.chance(0.9) ? neighbor : nil) ?? randomness.pick(nodes) else { return }
        order(.move(group, from: source, to: target))
    }

    private func moveShard(of group: GroupID) {
        guard let shard = randomness.pick(state.shardMap?.shards(of: group) ?? []),
            let target = (randomness.chance(0.6) ? colocated(of: group) : nil) ?? randomness.pick(state.dataGroups)
        else { return }
        guard placed.cluster.options.bugs.contains(.skipsColocationCheck) else {
            return ask { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        }
        // The leader checks a move before it proposes it. That hides this bug of group 0, unless two orders race.
        placed.propose(.movesPlanned([.init(shard, to: target)]))
    }

    /// Moves a group's shards to a co-located group, and tries to remove the group as early as possible.
    private func dissolve(_ group: GroupID) {
        if let colocated = colocated(of: group) {
            for shard in state.shardMap?.shards(of: group) ?? [] {
                ask { $0.place(.move(shard, to: colocated), isDryRun: false, completion: $1) }
            }
        }
        for attempt in 0..<UInt64(5) {
            placed.world.after(attempt * 60_000_000) { [self] in order(.removeGroup(group)) }
        }
    }

    private func colocated(of group: GroupID) -> GroupID? {
        randomness.pick(state.dataGroups.filter { $0 != group && state.nodes(of: $0) == state.nodes(of: group) })
    }

    private func changeMembers(_ member: NodeID) {
        let spare = randomness.pick(placed.cluster.hosts.map(\.id).filter { state.nodes[$0] == nil })
        let change: MemberChange
        switch (randomness.below(6), spare) {
        case (0..<3, let spare?):
            change = .add(spare, peerAddress: ScriptedCluster.address(spare), staysLearner: randomness.chance(0.2))
        case (3, let spare?): change = .replace(member, by: spare, peerAddress: ScriptedCluster.address(spare))
        case (4, _) where mayWipe:
            mayWipe = false
            change = .replace(member, by: member, peerAddress: ScriptedCluster.address(member))
        default:
            let staying = state.nodes.values.count { $0.isVoter && !$0.isLeaving && $0.incarnation != nil }
            change = staying > 4 ? .remove(member) : .promote(member)
        }
        ask { $0.change(change, completion: $1) }
    }

    /// The commands that turn placement on, or lift all current restrictions on the placement driver.
    private var withdrawals: [ParsedPlacementChange] {
        guard let policy = state.placement else { return [.turnOn(replicas: 3)] }
        return (policy.isPaused ? [.resume] : []) + state.pinnedGroups.sorted().map { .unpin($0) }
            + state.nodes.filter { $1.isDraining && !$1.isLeaving }.keys.sorted().map { .cancelDrain($0) }
    }

    private func withdrawOrders() {
        for change in withdrawals { order(change) }
    }

    private func order(_ change: ParsedPlacementChange) {
        ask { $0.changePlacement(change, isDryRun: false, completion: $1) }
    }

    /// Sends a request to the leader of group 0, and checks that it is answered exactly once.
    private func ask<Value>(_ request: (Node, @escaping @Sendable (Value) -> Void) -> Void) {
        guard let host = placed.cluster.leader(of: .controller), let node = host.node else { return }
        orderCount += 1
        answers.sent(orderCount, to: host)
        request(node) { [self, tag = orderCount] _ in
            if !answers.came(tag) { placed.watch.invariants.report("one answer for each request", "an order has two") }
        }
    }
}

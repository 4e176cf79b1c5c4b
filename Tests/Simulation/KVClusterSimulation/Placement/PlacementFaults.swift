import KVBase
import KVController
import KVNode
import KVRequests
import KVSimulation

/// Injects faults into a cluster with placement on, mostly at critical points of a replica or shard move.
///
/// Each such window lasts about a millisecond, so randomly timed faults would almost never hit it.
// SENDABLE: the simulator runs in one thread.
final class PlacementFaults: @unchecked Sendable {
    private unowned let placed: ScriptedCluster
    private let cluster: SimulatedCluster
    private let randomness: SeededRandomness
    /// The probability of injecting a fault at each critical point of a move.
    private let probability: Double
    private var isStopped = false
    /// The hosts that are kept down.
    private var stopped: Set<NodeID> = []
    /// The group that `beginExodus` is moving to all-new nodes, and the nodes that it has already left.
    private var exodus: (group: GroupID, left: [NodeID])?
    /// The host that stays down after the faults have ended.
    private(set) var dead: NodeID?

    init(_ placed: ScriptedCluster) {
        self.placed = placed
        cluster = placed.cluster
        randomness = placed.world.randomness.split()
        probability = [0.1, 0.25, 0.5][randomness.below(3)]
    }

    func begin(killsHost: Bool) {
        cluster.network.callDisorderProbability = [0, 0.02, 0.1][randomness.below(3)]
        if randomness.chance(0.3) { after(0..<6_000) { $0.loseZone() } }
        if randomness.chance(0.3) { after(0..<4_000) { $0.holdBackCopy() } }
        if randomness.chance(0.3) { after(1_000..<4_000) { $0.beginExodus() } }
        if killsHost { after(0..<8_000) { $0.killHost() } }
    }

    /// Repairs everything except the dead host.
    func end() {
        isStopped = true
        cluster.network.callDisorderProbability = 0
        cluster.network.deafUntil = [:]
        cluster.network.pieceNanoseconds = [:]
        restart(stopped.sorted())
    }

    func note(_ event: PlacementEvent) {
        guard !isStopped else { return }
        if case .voterLeft(let group, let node, _) = event, group == exodus?.group { return leaveBehind(node) }
        guard randomness.chance(probability) else { return }
        switch event {
        case .replicaPlaced(let group, _):
            if randomness.chance(0.5) { changeDriver() } else { electWithOldCopy(group) }
        case .groupAdded: if randomness.chance(0.3) { changeDriver() }
        case .transferBegun(_, let source, let target): disturbTransfer(from: source, to: target)
        case .jointEntered(let group, let leader), .voterLeft(let group, _, let leader):
            disturbChange(of: group, leader: leader)
        case .replicaGone(_, let node): disturbDeletion(on: node)
        case .shardMoved(let source, let target):
            count(.adoptionDisturbed)
            let group = randomness.chance(0.7) ? target : source
            if let leader = cluster.leader(of: group) {
                after(0..<12) { $0.disturbChange(of: group, leader: leader.id) }
            }
        case .hostAwaited, .hostRemoved, .groupRemoved: break
        }
    }

    // MARK: Faults at critical moments

    private func changeDriver() {
        guard let leader = cluster.leader(of: .controller) else { return }
        count(.driverChanged)
        guard randomness.chance(0.5) else { return stop([leader.id], for: 20..<800) }
        leader.node?.transferLeadership(of: .controller, to: nil) { _ in }
    }

    /// Blocks group 0's messages to a node so that it misses a move, then makes that node the group's leader.
    private func electWithOldCopy(_ group: GroupID) {
        let leaders = [group, .controller].map { cluster.leader(of: $0)?.id }
        guard let node = randomness.pick(placed.watch.voterNodes(of: group).filter { !leaders.contains($0) }) else {
            return
        }
        count(.oldCopy)
        placed.deafen(node, to: .controller, for: .seconds(2))
        after(200..<1_000) { $0.cluster.leader(of: group)?.node?.transferLeadership(of: group, to: node) { _ in } }
    }

    private func disturbTransfer(from source: NodeID, to target: NodeID) {
        placed.slowTransfers(to: target, .milliseconds(10))
        after(300..<1_000) { $0.placed.slowTransfers(to: target, nil) }
        if cluster.options.faults.contains(.diskFull) {
            count(.diskFilledInTransfer)
            let disk = placed.disk(of: target)
            disk.faults.capacityBytes = disk.usedBytes + randomness.below(4_000)
            return after(200..<2_000) { _ in disk.faults.capacityBytes = nil }
        }
        count(.transferCut)
        after(0..<60) { faults in
            switch faults.randomness.below(3) {
            case 0: faults.stop([source], for: 300..<1_500)
            case 1: faults.stop([target], for: 20..<4_000)
            default: faults.cluster.network.drop(source, target)
            }
        }
    }

    /// Injects a fault while only the leader knows that a configuration change is committed.
    private func disturbChange(of group: GroupID, leader: NodeID) {
        let nodes = placed.state.nodes(of: group)
        switch randomness.below(5) {
        case 0: after(0..<3) { $0.stop([leader], for: 20..<1_500) }
        case 1 where group != .controller:
            count(.twoPowerFailures)
            after(0..<3) { $0.stop(nodes, for: 20..<50) }
            after(300..<600) { $0.stop(nodes, for: 20..<300) }
        default:
            count(.commitHidden)
            let duration = Duration.milliseconds(100 + randomness.below(500))
            for node in nodes where node != leader { placed.deafen(node, to: group, for: duration) }
        }
    }

    private func disturbDeletion(on node: NodeID) {
        let host = cluster.host(node)
        guard host.node != nil else { return }
        count(.deletionInterrupted)
        guard randomness.chance(0.7) else { return after(20..<400) { $0.stop([node], for: 20..<300) } }
        cluster.losePower(host, inOperation: 1 + randomness.below(40)) { [cluster] in cluster.start(host) }
    }

    // MARK: Long faults

    private func loseZone() {
        count(.zoneLost)
        let zone = cluster.settings[NodeID(UInt64(1 + randomness.below(3)))]?.zone
        stop(placed.running.filter { cluster.settings[$0]?.zone == zone }, for: 1_000..<6_000)
    }

    private func killHost() {
        // Do not kill a host before placement is on, because turning it on needs every member.
        guard placed.state.placement != nil, let id = randomness.pick(placed.running) else { return }
        count(.hostDied)
        stop([id])
        stopped.remove(id)
        dead = id
    }

    /// Blocks group 0's messages to a non-voter until the faults end, so that it serves clients with stale metadata.
    private func holdBackCopy() {
        let voters = placed.watch.voterNodes(of: .controller)
        guard let id = randomness.pick(placed.running.filter { !voters.contains($0) }) else { return }
        count(.learnerBehind)
        placed.deafen(id, to: .controller, for: .seconds(3_600))
    }

    /// Moves a group to all-new nodes, stopping each old node before it learns of its removal.
    ///
    /// The old nodes are then restarted together.
    private func beginExodus() {
        guard let group = randomness.pick(placed.state.dataGroups) else { return }
        exodus = (group, [])
        driveOff(group, placed.state.nodes(of: group), attempts: 25)
    }

    private func driveOff(_ group: GroupID, _ first: [NodeID], attempts: Int) {
        let (state, nodes) = (placed.state, placed.state.nodes(of: group))
        guard attempts > 0, let source = randomness.pick(first.filter(nodes.contains)) else { return endExodus() }
        let targets = placed.running.filter {
            !first.contains($0) && state.nodes[$0]?.zone == state.nodes[source]?.zone
        }
        if let target = randomness.pick(targets), let leader = cluster.leader(of: .controller)?.node {
            leader.changePlacement(.move(group, from: source, to: target), isDryRun: false) { _ in }
        }
        after(100..<200) { $0.driveOff(group, first, attempts: attempts - 1) }
    }

    private func leaveBehind(_ node: NodeID) {
        exodus?.left.append(node)
        stop([node])
    }

    private func endExodus() {
        guard let left = exodus?.left else { return }
        exodus = nil
        if left.count >= 3 { count(.formerNodesReturned) }
        for id in left { placed.deafen(id, to: .controller, for: .seconds(2)) }
        if randomness.chance(0.5) {
            placed.isolate(left)
            after(1_000..<2_000) { $0.placed.heal() }
        }
        restart(left)
    }

    // MARK: Hosts and time

    private func stop(_ ids: [NodeID], for milliseconds: Range<Int>? = nil) {
        let struck = ids.filter { cluster.host($0).isWanted }
        for id in struck {
            placed.crash(id, randomness.chance(0.5) ? .loseAll : .random)
            cluster.host(id).isWanted = false
            stopped.insert(id)
        }
        if let milliseconds { after(milliseconds) { $0.restart(struck) } }
    }

    private func restart(_ ids: [NodeID]) {
        for id in ids where stopped.remove(id) != nil { placed.start(id) }
    }

    /// Runs `body` after a random time, unless the faults have ended by then.
    private func after(_ milliseconds: Range<Int>, _ body: @escaping (PlacementFaults) -> Void) {
        let delay = milliseconds.lowerBound * 1_000_000 + randomness.below(milliseconds.count * 1_000_000)
        placed.world.after(UInt64(delay)) { [self] in if !isStopped { body(self) } }
    }

    private func count(_ fault: PlacementCount) {
        placed.watch.trace("FAULT \(fault)")
        placed.watch.counts[fault, default: 0] += 1
    }
}

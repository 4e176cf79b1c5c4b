import KVBase
import KVSimulation

/// Injects faults at random times, and repairs them after a while.
// SENDABLE: the simulator runs in one thread.
final class FaultDriver: @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let options: SimulationOptions
    private let randomness: SeededRandomness
    private var isStopped = false
    private(set) var totals = SimulationTotals()
    private var wiped: Set<NodeID> = []
    private lazy var members = MemberDriver(world, cluster)
    private lazy var shards = ShardDriver(world, cluster, groups: options.groups)
    private lazy var splits = SplitDriver(cluster)
    private lazy var disks = DiskFaultDriver(world, cluster, options)

    init(_ world: SimulatedWorld, _ cluster: SimulatedCluster, _ options: SimulationOptions) {
        self.world = world
        self.cluster = cluster
        self.options = options
        randomness = world.randomness.split()
    }

    func begin() {
        let network = cluster.network
        if options.faults.contains(.loss) { network.lossProbability = Double(randomness.below(8)) / 100 }
        if options.faults.contains(.duplication) { network.duplicateProbability = 0.03 }
        if options.faults.contains(.reordering) { network.reorderProbability = 0.03 }
        if options.faults.contains(.damage) { network.damageProbability = 0.01 }
        later()
        cluster.rounds?.onStep = { [unowned self] in strike(afterStepAt: $0) }
        if options.faults.contains(.membership) { members.begin() }
        if options.faults.contains(.moves) { shards.begin() }
        if options.splits { beginSplits() }
        if !options.faults.isDisjoint(with: .disk) { disks.begin() }
    }

    /// Stops injecting faults and repairs the active ones; wall clock jumps, flipped bits and wiped disks remain.
    func end() {
        isStopped = true
        members.end()
        if options.faults.contains(.moves) { shards.end() }
        if options.splits { endSplits() }
        let network = cluster.network
        network.lossProbability = 0
        network.duplicateProbability = 0
        network.reorderProbability = 0
        network.damageProbability = 0
        network.heal()
        if !options.faults.isDisjoint(with: .disk) { disks.end() }
        for host in cluster.hosts {
            host.domain?.resume()
            host.clock.rate = 1
            host.diskNanosecondsMax = 400_000
            host.logNanosecondsMax = 400_000
            cluster.start(host)
        }
    }

    private func beginSplits() {
        if options.faults.isDisjoint(with: [.moves, .placement]) {
            shards.scanner.anchor()
            shards.scanner.scan()
        }
        splits.begin { [self] in
            guard randomness.chance(0.3) else { return }
            world.after(UInt64(randomness.below(50_000_000))) { [self] in if !isStopped { strike() } }
        }
    }

    private func endSplits() {
        splits.end()
        shards.scanner.isStopped = true
    }

    private func later() {
        world.after(50_000_000 + UInt64(randomness.below(options.faultPauseNanosecondsMax))) { [self] in
            guard !isStopped else { return }
            strike()
            later()
        }
    }

    /// Injects one of the enabled faults at a random host.
    func strike() {
        let kinds: [SimulationOptions.Faults] = [
            .partition, .crash, .clock, .pause, .slowDisk, .wipe, .stuckDisk, .lag, .powerLoss,
        ].filter {
            options.faults.contains($0)
        }
        guard !kinds.isEmpty else { return }
        let host = cluster.hosts[randomness.below(cluster.hosts.count)]
        switch kinds[randomness.below(kinds.count)] {
        case .partition: partition(host)
        case .crash: crash(host)
        case .clock: changeClock(host)
        case .pause: pause(host)
        case .slowDisk: slowDisk(host)
        case .stuckDisk: stickDisk(host)
        case .lag: lag(host)
        case .powerLoss: losePower(host)
        default: wipe(host)
        }
    }

    /// Sometimes injects a fault at the coordinator, or at the leader that has just applied a step of a round.
    private func strike(afterStepAt leader: SimulatedCluster.Host) {
        guard options.faults.isSuperset(of: [.crash, .pause, .partition]), randomness.chance(0.004) else { return }
        world.after(UInt64(randomness.below(500_000))) { [self] in
            guard !isStopped, let host = randomness.chance(0.5) ? leader : cluster.coordinator else { return }
            switch randomness.below(4) {
            case 0: crash(host)
            case 1: pause(host)
            case 2: partition(host)
            default: host.node?.transferLeadership(of: nil, to: randomness.pick(cluster.live)?.id) { _ in }
            }
        }
    }

    private func partition(_ host: SimulatedCluster.Host) {
        let others = cluster.hosts.filter { $0 !== host }
        guard !others.isEmpty else { return }
        switch randomness.below(3) {
        case 0:
            for other in others {
                cluster.network.cut(host.id, other.id)
                cluster.network.cut(other.id, host.id)
            }
        case 1:
            let other = others[randomness.below(others.count)]
            cluster.network.cut(host.id, other.id)
            cluster.network.cut(other.id, host.id)
        default:
            totals.oneWayCuts += 1
            for other in others { cluster.network.cut(host.id, other.id) }
        }
        world.after(300_000_000 + UInt64(randomness.below(2_000_000_000))) { [self] in cluster.network.heal() }
    }

    /// Delays a node's incoming messages and then drops its outgoing ones, so that it relies on stale replies.
    private func lag(_ host: SimulatedCluster.Host) {
        totals.lags += 1
        cluster.network.lag[host.id] = 100_000_000 + UInt64(randomness.below(300_000_000))
        world.after(500_000_000 + UInt64(randomness.below(500_000_000))) { [self] in
            guard !isStopped else { return }
            for other in cluster.hosts where other !== host { cluster.network.cut(host.id, other.id) }
            world.after(300_000_000 + UInt64(randomness.below(1_000_000_000))) { [self] in cluster.network.heal() }
        }
    }

    private func crash(_ host: SimulatedCluster.Host) {
        guard host.node != nil, !host.isSpared else { return }
        totals.crashes += 1
        cluster.crash(host, [.loseAll, .keepAll, .random, .random][randomness.below(4)])
        restart(host)
        // Sometimes all nodes crash together.
        guard randomness.below(6) == 0 else { return }
        for other in cluster.live where !other.isSpared {
            totals.crashes += 1
            cluster.crash(other, .random)
            restart(other)
        }
    }

    /// Cuts the power during disk writes, at one node or at all nodes.
    private func losePower(_ host: SimulatedCluster.Host) {
        for struck in randomness.below(3) == 0 ? cluster.live : [host] where struck.node != nil && !struck.isSpared {
            cluster.losePower(struck, inOperation: 1 + randomness.below(6)) { [self] in
                totals.powerLosses += 1
                if isStopped { cluster.start(struck) } else { restart(struck) }
            }
        }
    }

    private func restart(_ host: SimulatedCluster.Host) {
        world.after(20_000_000 + UInt64(randomness.below(1_500_000_000))) { [self] in
            if !isStopped { cluster.start(host) }
        }
    }

    private func changeClock(_ host: SimulatedCluster.Host) {
        totals.clockChanges += 1
        switch randomness.below(3) {
        case 0: host.clock.wallOffsetMilliseconds += UInt64(randomness.below(60_000))
        case 1: host.clock.wallOffsetMilliseconds -= UInt64(randomness.below(60_000))
        default: host.clock.rate = [0.9, 0.97, 1.03, 1.1][randomness.below(4)]
        }
    }

    private func pause(_ host: SimulatedCluster.Host) {
        guard let domain = host.domain else { return }
        totals.pauses += 1
        domain.pause()
        world.after(50_000_000 + UInt64(randomness.below(1_000_000_000))) { domain.resume() }
    }

    private func slowDisk(_ host: SimulatedCluster.Host) {
        totals.slowDisks += 1
        let (disk, log) = [(20_000_000, 20_000_000), (400_000, 60_000_000), (20_000_000, 400_000)][randomness.below(3)]
        host.diskNanosecondsMax = disk
        host.logNanosecondsMax = log
        let duration = 200_000_000 + UInt64(randomness.below(800_000_000))
        world.after(duration) {
            host.diskNanosecondsMax = 400_000
            host.logNanosecondsMax = 400_000
        }
        // Slow disks often go on to fail, so sometimes crash the host too.
        guard options.faults.contains(.crash), randomness.chance(0.5) else { return }
        world.after(UInt64(randomness.below(Int(duration)))) { [self] in if !isStopped { crash(host) } }
    }

    /// Each write of the log takes seconds.
    private func stickDisk(_ host: SimulatedCluster.Host) {
        totals.stuckDisks += 1
        host.logNanosecondsMax = 6_000_000_000
        world.after(3_000_000_000) { host.logNanosecondsMax = 400_000 }
    }

    /// Restarts one host with an empty disk, and then crashes another host.
    ///
    /// The cluster may become unavailable, but must never return wrong data.
    private func wipe(_ host: SimulatedCluster.Host) {
        guard wiped.isEmpty, host.node != nil, cluster.hosts.count > 2 else { return }
        totals.wipes += 1
        wiped.insert(host.id)
        cluster.wipe(host)
        cluster.start(host)
        let others = cluster.live.filter { $0 !== host }
        guard !others.isEmpty else { return }
        crash(others[randomness.below(others.count)])
    }

    /// The last observed membership, for failure reports.
    var memberSummary: String { options.faults.contains(.membership) ? members.lastSeen : "" }

    /// Whether all accepted membership changes, shard moves and splits have finished.
    var isSteady: Bool {
        (!options.faults.contains(.membership) || members.isSteady)
            && (!options.faults.contains(.moves) || shards.isSteady) && (!options.splits || splits.isSteady)
    }

    /// Describes a scan that missed or repeated a key, if any.
    var lostAnchors: String? { options.faults.contains(.moves) || options.splits ? shards.scanner.violation : nil }

    /// The hosts that are not expected to catch up: non-members, and wiped hosts, which the cluster must refuse.
    var absentHosts: Set<NodeID> {
        guard options.faults.contains(.membership) else { return wiped.union(lost) }
        return wiped.union(Set(cluster.hosts.map(\.id)).subtracting(members.members))
    }

    /// The hosts that refuse to start because their log is damaged.
    private var lost: Set<NodeID> { options.faults.contains(.bitFlip) ? disks.lost : [] }

    /// The totals, including membership changes.
    var allTotals: SimulationTotals {
        var all = totals
        all.memberChanges = members.changes
        all.memberChangesDone = members.changesDone
        all.transfers = members.transfers
        if options.splits { all.splits = splits.count }
        if options.faults.contains(.moves) {
            all.groupsAdded = shards.groupsAdded
            all.moves = shards.moved
            all.movesGivenUp = shards.givenUp
            all.scans = shards.scanner.scans
        }
        if !options.faults.isDisjoint(with: .disk) {
            all.restarts = disks.restarts
            all.refusals = lost.count
        }
        return all
    }
}

import KVBase
import KVRaft
import KVReplication
import KVRequests
import KVSimulation
import KVStorage

/// Simulates a whole cluster in one thread; the same seed always gives the same run.
///
/// 1. Nodes start on empty simulated disks, connect, and elect leaders.
/// 2. Clients send requests to random nodes while faults are injected. Invariants are checked after each step.
/// 3. The faults end. All nodes must then catch up with their leaders, and new writes must succeed.
/// 4. Replicas at the same applied index must hold the same data, and the clients' history must be linearizable.
package enum Simulation {
    /// Runs one seed.
    /// - Throws: `SimulationViolation` with the invariant that did not hold.
    package static func run(seed: UInt64, _ options: SimulationOptions = SimulationOptions()) throws -> SimulationTotals
    {
        if let race = options.race { return try race.run(seed: seed, options) }
        if let race = options.splitRace { return try race.run(seed: seed, options) }
        if let race = options.sleepRace { return try race.run(seed: seed, options) }
        if let scenario = options.etcdScenario { return try scenario.run(seed: seed, options) }
        if options.checksAtomicity { return try AtomicityRun(seed: seed, options).run() }
        if options.hasSites { return try SiteRun(seed: seed, options).run() }
        if options.upgrades { return try UpgradeRun(seed: seed, options).run() }
        if options.faults.contains(.placement) { return try PlacementRun(seed: seed, options).run() }
        let plan = options.sessions ? SessionPlan(seed: seed, options) : nil
        return try SimulationRun(seed: seed, plan?.options(from: options) ?? options).run()
    }
}

// SENDABLE: the simulator runs in one thread.
final class SimulationRun: @unchecked Sendable {
    private let options: SimulationOptions
    private let world: SimulatedWorld
    private var invariants = Invariants()
    /// Nil unless the run has been without faults so far.
    private var leadership: CalmLeadership?
    private var workload = Workload()

    init(seed: UInt64, _ options: SimulationOptions) {
        self.options = options
        world = SimulatedWorld(seed: seed)
    }

    func run() throws -> SimulationTotals {
        guard let plan = options.sessionPlan?.limits else { return try run(nil) }
        let limits = LimitLedger(world)
        do {
            return try LimitScope(plan.values) { limits.noteExcess(of: $0) }.enter { try run(limits) }
        } catch let violation as SimulationViolation where !plan.values.isEmpty {
            throw SimulationViolation(violation.invariant, "\(violation.details)\nshrunk limits: \(plan)")
        }
    }

    private func run(_ limits: LimitLedger?) throws -> SimulationTotals {
        let cluster = SimulatedCluster(world, options: options, limits: limits) { [unowned self] node, group, entry in
            invariants.applied(node, group, entry)
        }
        defer {
            cluster.end()
            workload.sessions?.dispose()
        }
        if options.faults.isEmpty, options.bugs.isEmpty {
            leadership = CalmLeadership()
            // A debug build's costs, so that even the simulated clients' short requests take noticeable time.
            world.workCost.byte = 50
        }
        cluster.network.onSend = { [unowned self, unowned network = cluster.network] node, group, message in
            invariants.told(node, group, message)
            // The driver of splits makes nodes deaf, even if the options name no fault.
            if leadership != nil, network.isFaulty { leadership = nil }
            guard let flaw = leadership?.flaw(in: message, of: group, from: node) else { return }
            invariants.report("no election without a fault", flaw)
        }
        cluster.onOpen = { [unowned self] host, node in
            for replica in node.hostedReplicas { invariants.cameBack(host.id, replica) }
        }
        cluster.onWipe = { [unowned self] in invariants.lostDisk($0.id) }
        let faults = FaultDriver(world, cluster, options)
        self.faults = faults
        for host in cluster.hosts { cluster.start(host) }
        try advance(cluster, seconds: 5, "a new cluster elects leaders") { cluster in
            cluster.hosts.allSatisfy { !$0.isWanted || $0.node?.isReady == true }
        }
        if options.transactions || options.sessionPlan?.isDivided == true {
            try cluster.divide { goal, seconds, condition in
                try advance(cluster, seconds: seconds, goal) { _ in condition() }
            }
        }
        workload.begin(cluster) { [unowned self] in invariants.report($0, $1) }
        workload.sessions?.strike = faults.strike
        faults.begin()
        // Without a majority, each request waits for its timeout, so fewer clients need more time.
        let seconds = options.sessions ? 120 : max(600, 4 * options.operations / max(1, options.clients))
        try advance(cluster, seconds: UInt64(seconds), "clients get answers") { [self] _ in
            workload.finished >= options.operations
        }
        faults.end()
        workload.end()
        let orphans = options.collections && !faults.isSteady ? CollectionAudit.countOrphans(on: cluster.live) : [:]
        do {
            try advance(cluster, seconds: 60, "changes of members are carried out after faults stopped") { _ in
                faults.isSteady
            }
        } catch let violation as SimulationViolation {
            throw SimulationViolation(violation.invariant, violation.details + "\n" + faults.memberSummary)
        }
        do {
            try settle(cluster, faults)
        } catch let violation as SimulationViolation {
            throw SimulationViolation(violation.invariant, violation.details + "\n" + faults.memberSummary)
        }
        // Eight seconds is longer than any request's timeout.
        try advance(cluster, seconds: 8, "each request that reached a node has an answer") { [self] _ in
            workload.isAnswered
        }
        if options.expectsRebuild {
            // Divergence in the last entries is detected only once the group is idle.
            let end = world.now + 3_000_000_000
            try advance(cluster, seconds: 4, "time passes") { [world] _ in world.now >= end }
            try settle(cluster, faults)
        }
        if options.faults.contains(.bitFlip) {
            // Reading all data exposes any damage, which triggers a rebuild. A node forgets the damage if it restarts.
            cancelPowerLosses(of: cluster.hosts)
            readEverything(cluster)
            let end = world.now + 3_000_000_000
            try advance(cluster, seconds: 4, "time passes") { [world] _ in world.now >= end }
            try settle(cluster, faults)
        }
        for audit in workload.audits {
            let hosts = { cluster.live.filter { !faults.absentHosts.contains($0.id) } }
            try audit(hosts) { goal, seconds, condition in
                try advance(cluster, seconds: seconds, goal) { _ in condition() }
            }
            try settle(cluster, faults)
        }
        let audited = options.collections ? try auditCollections(cluster, faults) : [:]
        try compareReplicas(cluster, except: faults.absentHosts)
        if !options.expectsRebuild { try workload.checkHistory() }
        var totals = SimulationTotals(cluster, faults, workload, invariants)
        totals.add(audited.merging(orphans, uniquingKeysWith: max))
        return totals
    }

    private func auditCollections(_ cluster: SimulatedCluster, _ faults: FaultDriver) throws -> [CollectionCount: Int] {
        try CollectionAudit.run {
            cluster.hosts.filter { !faults.absentHosts.contains($0.id) }
        } passSecond: {
            let end = world.now + 1_000_000_000
            try advance(cluster, seconds: 2, "time passes") { [world] _ in world.now >= end }
            try settle(cluster, faults)
        }
    }

    /// Lets time pass until `condition` holds, checking invariants at each step.
    private func advance(
        _ cluster: SimulatedCluster,
        seconds: UInt64,
        _ what: String,
        until condition: (SimulatedCluster) -> Bool
    ) throws {
        let end = world.now + seconds * 1_000_000_000
        var steps = 0
        while world.now < end {
            guard world.step() else { break }
            steps += 1
            if let violation = invariants.violation { throw violation }
            if steps % 16 == 0 {
                // Check the leaders less often in runs of transactions or sessions: it is costly, and they have many
                // steps between elections.
                if !(options.transactions || options.sessions) || steps % 256 == 16 { noteLeaders(cluster) }
                if condition(cluster) { return }
            }
        }
        guard condition(cluster) else {
            let states = cluster.hosts.map { host in
                "node \(host.id): \(host.refusal ?? host.node?.summary ?? "down")"
            }
            throw SimulationViolation("liveness", "not within \(seconds) s: \(what)\n" + states.joined(separator: "\n"))
        }
    }

    private var faults: FaultDriver?

    private func noteLeaders(_ cluster: SimulatedCluster) {
        invariants.inspect(cluster)
        if let lost = faults?.lostAnchors { invariants.report("scans miss no key", lost) }
    }

    private func settle(_ cluster: SimulatedCluster, _ faults: FaultDriver) throws {
        try advance(cluster, seconds: 60, "the cluster comes to rest after faults stopped") { [self] cluster in
            // Look up the absent hosts on every check, because the set changes if a restarted node finds that its data
            // is damaged.
            let absent = faults.absentHosts
            let hosts = cluster.hosts.filter { !absent.contains($0.id) }
            return workload.isIdle
                && hosts.allSatisfy { $0.node?.isReady == true && $0.node?.hasMovingShards == false } && areLevel(hosts)
        }
    }

    /// Whether all hosts have applied everything that any of them has committed.
    private func areLevel(_ hosts: [SimulatedCluster.Host]) -> Bool {
        guard let first = hosts.first?.node?.appliedIndexes else { return false }
        return hosts.allSatisfy { $0.node?.appliedIndexes == first && $0.node?.commitIndexes == first }
    }

    /// Checks all tables as a node's background check does; ordinary reads would miss damage behind the block cache.
    private func readEverything(_ cluster: SimulatedCluster) {
        for hosted in cluster.live.flatMap({ $0.node?.hostedReplicas ?? [] }).flatMap(\.tablets) {
            var last: UInt64 = 0
            while let checked = hosted.tablet.checkTable(after: last) { last = checked.number }
        }
    }

    private func cancelPowerLosses(of hosts: [SimulatedCluster.Host]) {
        for host in hosts { (host.disk.observer, host.disk.faults.crashAt) = (nil, nil) }
    }

    private func compareReplicas(_ cluster: SimulatedCluster, except wiped: Set<NodeID>) throws {
        final class Box: @unchecked Sendable {  // SENDABLE: one thread.
            var digests: [NodeID: [TabletDigest]] = [:]
            var failure: String?
        }
        let box = Box()
        let hosts = cluster.hosts.filter { !wiped.contains($0.id) }
        // A power loss would swallow the reply.
        cancelPowerLosses(of: hosts)
        for host in hosts {
            host.node?.digest { result in
                switch result {
                case .success(let digests): box.digests[host.id] = digests
                case .failure(let error): box.failure = "node \(host.id): \(error)"
                }
            }
        }
        do {
            try advance(cluster, seconds: 20, "digests of all replicas") { _ in
                box.failure != nil || box.digests.count == hosts.count
            }
        } catch let violation as SimulationViolation {
            let silent = hosts.map(\.id).filter { box.digests[$0] == nil }
            throw SimulationViolation(violation.invariant, "none of node \(silent): \(violation.details)")
        }
        if let failure = box.failure { throw SimulationViolation("replicas can be read", failure) }
        guard let first = hosts.first, let expected = box.digests[first.id] else { return }
        for host in hosts {
            guard let found = box.digests[host.id] else { continue }
            for (one, two) in expected.compactMap({ one in
                found.first { $0.group == one.group && $0.shard == one.shard }.map { (one, $0) }
            })
            where one.appliedIndex == two.appliedIndex && (one.hash != two.hash || one.keys != two.keys) {
                throw SimulationViolation(
                    "replicas equal at equal applied index",
                    "node \(first.id): \(one)\nnode \(host.id): \(two)"
                )
            }
        }
    }
}

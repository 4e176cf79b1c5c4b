import KVBase
import KVController
import KVNode
import KVRequests
import KVService
import KVSimulation

/// One random run of a placed cluster, whose size, settings and faults follow from the seed.
///
/// 1. Clients work while the operator, the driver and the faults change the cluster.
/// 2. The faults end, but one host may stay dead. The driver must repair every group and come to rest.
/// 3. The dead host returns, or a new host joins. The driver must come to rest again, and stay there.
/// 4. The disks must hold exactly the placed replicas, and the clients' history must be linearizable.
struct PlacementRun {
    private static let keyCount = 24
    private let placed: ScriptedCluster
    private let standardFaults: FaultDriver
    private let faults: PlacementFaults
    private let admin: PlacementOperator
    private let scanner: ScanningClient
    private let killsHost: Bool

    private var state: ControllerState { placed.state }

    init(seed: UInt64, _ given: SimulationOptions) throws {
        let choice = SeededRandomness(seed: ~seed)
        var options = given
        options.nodes = choice.chance(0.8) ? 4 + choice.below(3) : 7 + choice.below(6)
        options.spareNodes = min(2, 12 - options.nodes)
        options.clientPauseNanosecondsMax = 120_000_000
        options.faultPauseNanosecondsMax = [1, 3, 8][choice.below(3)] * 1_000_000_000
        options.faults.formUnion([[], [], [], [], .diskFull, [.diskFull, .diskError]][choice.below(6)])
        if choice.chance(0.15) { options.serveByLease() }
        // With `all`, the cluster starts with placement off, and it is turned on later while faults are active.
        let replicas = [PlacementSettings.Replicas.three, .three, .three, .auto, .all][choice.below(5)]
        let shardsPerGroup = [0, 0, 2][choice.below(3)]
        let shardCount = [4, 4, 6][choice.below(3)]
        // Sometimes keep the driver from splitting groups, so that the operator can add groups instead.
        let spansSlots = options.applications || options.eviction
        let divide: PlacementSettings.Divide = choice.chance(0.3) ? .never : spansSlots ? .auto : .ask
        let repairSeconds = UInt64(2 + choice.below(3))
        killsHost = choice.chance(0.4)
        placed = try ScriptedCluster(seed: seed, options) {
            $0.shardCount = shardCount
            $0.placement.divide = divide
            // Larger clusters would get dozens of groups, which makes a seed slow.
            if options.splits, options.nodes <= 5 { $0.placement.splitBytes = PlacementSettings().splitBytes }
            $0.placement.replicas = replicas
            $0.placement.shardsPerGroup = shardsPerGroup
            $0.placement.repairAfterNanoseconds = repairSeconds * 1_000_000_000
            $0.placement.restAfterMoveNanoseconds = 1_000_000_000
        }
        standardFaults = FaultDriver(placed.world, placed.cluster, options)
        faults = PlacementFaults(placed)
        admin = PlacementOperator(placed, mayWipe: !killsHost)
        scanner = ScanningClient(placed.cluster, placed.world.randomness.split())
    }

    func run() throws -> SimulationTotals {
        // The jobs and callbacks form cycles, which would keep every seed's cluster in memory.
        defer {
            placed.watch.onEvent = nil
            placed.cluster.end()
        }
        var audited: [CollectionCount: Int] = [:]
        do {
            try placed.write(keys: Self.keyCount)
            try disturb()
            if placed.cluster.options.collections { audited = CollectionAudit.countOrphans(on: placed.cluster.live) }
            try repair()
            try grow()
            try placed.stopClients()
            if let violation = scanner.violation { throw SimulationViolation("scans miss no key", violation) }
            try placed.verify(keys: Self.keyCount)
            try placed.checkReplicas()
            if placed.cluster.options.collections {
                audited.merge(try placed.auditCollections(), uniquingKeysWith: max)
            }
        } catch let error as ServiceError {
            throw SimulationViolation("a healthy cluster serves requests", "\(error)\n\(placed.watch.summary)")
        }
        var totals = SimulationTotals(placed.cluster, standardFaults, placed.workload, placed.watch.invariants)
        totals.add(audited)
        totals.scans = scanner.scans
        totals.placement = placed.watch.counts
        totals.placement[.callDisordered] = placed.cluster.network.totals.callsDisordered
        return totals
    }

    private func disturb() throws {
        placed.watch.onEvent = { [admin, faults] event in
            admin.note(event)
            faults.note(event)
        }
        placed.startClients()
        scanner.anchor()
        scanner.scan()
        admin.begin()
        standardFaults.begin()
        faults.begin(killsHost: killsHost)
        // The clients need about this long for their operations if nothing fails.
        try placed.run(for: .milliseconds(8 * placed.cluster.options.operations))
        placed.watch.trace("the faults end")
        admin.end()
        faults.end()
        standardFaults.end()
        for host in placed.cluster.hosts where !host.disk.hasCrashed { host.disk.faults.crashAt = nil }
        scanner.isStopped = true
        placed.workload.end()
    }

    private func repair() throws {
        // Allow time for restarting the nodes that stopped because of a full disk.
        try placed.run(for: .seconds(placed.cluster.options.faults.contains(.diskFull) ? 1 : 0))
        for host in placed.cluster.hosts where host.isWanted && state.nodes[host.id] != nil {
            guard let refusal = host.refusal else { continue }
            throw SimulationViolation("a member starts from its own disk", "node \(host.id): \(refusal)")
        }
        try placed.wait("the operator's orders are answered and withdrawn") { admin.isFinished }
        if let dead = faults.dead {
            // Restart the dead host if the driver cannot repair without it: either no spare node exists, or the host is
            // a replacement that the operator ordered, which the driver never cancels.
            let replaced = state.nodes.compactMap { id, node in node.replaces == id ? nil : node.replaces }
            let staying = state.voters.count { $0 != dead && !replaced.contains($0) }
            let needsOperator = staying < replicas || state.nodes[dead]?.replaces != nil
            if needsOperator { placed.start(dead) }
        }
        try rest()
    }

    private func grow() throws {
        placed.watch.trace("the cluster grows")
        if let dead = faults.dead, state.nodes[dead] != nil {
            placed.start(dead)
            // Wait for the host: if the operator added it again, it will change the cluster when it joins.
            try placed.wait("the dead host returns") { placed.cluster.host(dead).node != nil }
            try rest()
        } else if let id = placed.cluster.hosts.map(\.id).first(where: { state.nodes[$0] == nil }) {
            try fill(id)
        }
        try checkStillness(attempts: 3)
    }

    private func checkStillness(attempts: Int) throws {
        let (before, stepsAwayBefore) = ((state, placed.watch.invariants.elections), stepsAway)
        let plan = try placed.order { $0.placementPlan(completion: $1) }
        try placed.run(for: .seconds(1))
        if plan.steps.isEmpty, before == (state, placed.watch.invariants.elections) { return }
        // A leader that notices its wrong clock transfers leadership by itself. Tolerate that a few times.
        guard stepsAway > stepsAwayBefore, state == before.0, attempts > 1 else {
            let details = "it planned \(plan.steps.map(\.text))\n\(placed.watch.summary)"
            throw SimulationViolation("a driver at rest changes nothing", details)
        }
        try rest()
        try checkStillness(attempts: attempts - 1)
    }

    private var stepsAway: Int { placed.cluster.live.reduce(0) { $0 + ($1.node?.stepsAway ?? 0) } }

    /// Adds a host after the faults have ended, and checks that no replica moves to it and then away again.
    ///
    /// That holds only for shards of equal size. After an operator's random splits, a large replica may displace a
    /// small one that arrived earlier.
    private func fill(_ id: NodeID) throws {
        let hasEqualShards = state.shardMap?.ranges.splits.isEmpty == true
        placed.watch.onEvent = { [admin, unowned watch = placed.watch] event in
            admin.note(event)
            guard hasEqualShards, case .replicaGone(let group, from: id) = event else { return }
            watch.invariants.report("no data moves in vain", "group \(group) has left the new node \(id) again")
        }
        try placed.add(id)
        try rest()
    }

    private var replicas: Int { state.placement?.replicas ?? 0 }

    /// Waits until the cluster settles, and checks each group's replica count and zones independently of the driver.
    private func rest() throws {
        try placed.wait("the changes of members finish", seconds: 90) {
            state.nodes.allSatisfy { id, node in
                !node.isLeaving && node.replaces == nil && (id == faults.dead || placed.cluster.host(id).node != nil)
            }
        }
        try placed.waitForRest()
        let usable = state.voters.filter(placed.running.contains)
        for group in state.dataGroups {
            let nodes = state.voterNodes(of: group)
            guard nodes.count == min(replicas, usable.count), zones(of: nodes) == zones(of: usable) else {
                let details = "group \(group) should have \(replicas) replicas\n\(placed.watch.summary)"
                throw SimulationViolation("each group has its replicas, in all zones", details)
            }
        }
    }

    private func zones(of nodes: [NodeID]) -> Set<String?> { Set(nodes.map { placed.cluster.settings[$0]?.zone }) }
}

import KVBase
import KVLinearizability
import KVReplication
import KVService
import KVSimulation

/// One run of a whole cluster in one thread, repeatable from its seed.
///
/// 1. Nodes start on empty simulated disks, meet, and elect.
/// 2. Clients work at random nodes while faults strike; at each step what must always hold is checked.
/// 3. Faults stop, everything is repaired, and the cluster must come to rest: every node leads or follows, everything committed is
///    applied everywhere, and new writes succeed.
/// 4. Replicas at equal applied index must hold equal data, and the clients' history must be linearizable.
package enum Simulation {
    /// Runs one seed.
    /// - Throws: `SimulationViolation` with the invariant that did not hold.
    package static func run(seed: UInt64, _ options: SimulationOptions = SimulationOptions()) throws -> SimulationTotals
    {
        let run = SimulationRun(seed: seed, options)
        return try run.run()
    }
}

// SENDABLE: the simulator runs in one thread.
final class SimulationRun: @unchecked Sendable {
    private let options: SimulationOptions
    private let world: SimulatedWorld
    private var invariants = Invariants()
    private let recorder = SimulatedClient.Recorder()
    private var clients: [SimulatedClient] = []
    private var expiringClients: [ExpiringClient] = []

    init(seed: UInt64, _ options: SimulationOptions) {
        self.options = options
        world = SimulatedWorld(seed: seed)
    }

    func run() throws -> SimulationTotals {
        let cluster = SimulatedCluster(world, options: options) { [unowned self] node, group, entry in
            invariants.applied(node, group, entry)
        }
        defer { cluster.end() }
        cluster.network.onSend = { [unowned self] in invariants.told($0, $1, $2) }
        cluster.onOpen = { [unowned self] host, node in for log in node.logs { invariants.cameBack(host.id, log) } }
        cluster.onWipe = { [unowned self] in invariants.lostDisk($0.id) }
        let faults = FaultDriver(world, cluster, options)
        self.faults = faults
        for host in cluster.hosts { cluster.start(host) }
        try advance(cluster, seconds: 5, "a new cluster elects leaders") { cluster in
            cluster.hosts.allSatisfy { !$0.isWanted || $0.node?.isReady == true }
        }
        let shared = SimulatedClient.Shared(
            world: world,
            cluster: cluster,
            recorder: recorder,
            keys: options.keys,
            usesLeases: options.leases,
            report: { [unowned self] in invariants.report($0, $1) }
        )
        clients = (0..<options.clients).map { SimulatedClient($0, of: options.clients, shared) }
        for client in clients { client.next() }
        expiringClients = (0..<options.expiringClients).map { number in
            ExpiringClient(number, world, cluster) { [unowned self] in invariants.report($0, $1) }
        }
        for client in expiringClients { client.next() }
        faults.begin()
        try advance(cluster, seconds: 600, "clients get answers") { [self] _ in
            clients.reduce(0) { $0 + $1.finished } >= options.operations
        }
        faults.end()
        for client in clients { client.isStopped = true }
        for client in expiringClients { client.isStopped = true }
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
        // Longer than any request may take.
        try advance(cluster, seconds: 8, "each request that reached a node has an answer") { [self] _ in
            clients.allSatisfy(\.answers.debtors.isEmpty) && expiringClients.allSatisfy(\.answers.debtors.isEmpty)
        }
        if options.expectsRebuild {
            // What differs since the last entries is seen once nothing more comes.
            let end = world.now + 3_000_000_000
            try advance(cluster, seconds: 4, "time passes") { [world] _ in world.now >= end }
            try settle(cluster, faults)
        }
        if options.faults.contains(.bitFlip) {
            // Who reads all finds what is damaged; then it is rebuilt.
            readEverything(cluster)
            let end = world.now + 3_000_000_000
            try advance(cluster, seconds: 4, "time passes") { [world] _ in world.now >= end }
            try settle(cluster, faults)
        }
        try compareReplicas(cluster, except: faults.absentHosts)
        if !options.expectsRebuild { try checkHistory() }
        return totals(cluster, faults)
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
                noteLeaders(cluster)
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
        for host in cluster.live {
            let isDiskAtFault = !options.faults.isDisjoint(with: .disk)
            // What a disk did is found by the replica itself, and a shard that moved while a node was away is fetched; what differs from the
            // others was done by a bug.
            if !options.expectsRebuild,
                let found = host.node?.quarantines.first(where: {
                    $0.reason.contains("differs")
                        || !isDiskAtFault && !$0.reason.contains("is not available on this node")
                })
            {
                invariants.report(
                    "replicas equal while they run",
                    "node \(host.id), group \(found.group): \(found.reason)"
                )
            }
            for reign in host.node?.reigns ?? [] { invariants.leads(host.id, reign.group, reign.term) }
            for served in host.node?.servedShards ?? [] {
                invariants.serves(host.id, served.shard, served.epoch, served.group)
            }
            if let lost = faults?.lostAnchors { invariants.report("scans miss no key", lost) }
        }
    }

    private func settle(_ cluster: SimulatedCluster, _ faults: FaultDriver) throws {
        try advance(cluster, seconds: 60, "the cluster comes to rest after faults stopped") { [self] cluster in
            // Who is not expected may turn out on the way: a node is started anew and finds its data damaged.
            let absent = faults.absentHosts
            let hosts = cluster.hosts.filter { !absent.contains($0.id) }
            return clients.allSatisfy(\.isIdle) && expiringClients.allSatisfy(\.isIdle)
                && hosts.allSatisfy { $0.node?.isReady == true && $0.node?.hasMovingShards == false } && areLevel(hosts)
        }
    }

    /// Whether all have applied the same and as much as any has committed.
    private func areLevel(_ hosts: [SimulatedCluster.Host]) -> Bool {
        guard let first = hosts.first?.node?.appliedIndexes else { return false }
        return hosts.allSatisfy { $0.node?.appliedIndexes == first && $0.node?.commitIndexes == first }
    }

    /// Has every node read all of its data, whatever it finds.
    private func readEverything(_ cluster: SimulatedCluster) {
        for host in cluster.live { host.node?.digest { _ in } }
    }

    private func compareReplicas(_ cluster: SimulatedCluster, except wiped: Set<NodeID>) throws {
        final class Box: @unchecked Sendable {  // SENDABLE: one thread.
            var digests: [NodeID: [ShardDigest]] = [:]
            var failure: String?
        }
        let box = Box()
        let hosts = cluster.hosts.filter { !wiped.contains($0.id) }
        for host in hosts {
            // A loss of power that was to come in an operation that nobody did any more: it would take the answer with it.
            host.disk.observer = nil
            host.disk.faults.crashAt = nil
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

    private func checkHistory() throws {
        let checker = LinearizabilityChecker(KeyValueModel())
        switch checker.check(recorder.operations) {
        case .linearizable: break
        case .violation(let report): throw SimulationViolation("linearizability", report.description)
        case .undecided(let key):
            throw SimulationViolation("linearizability undecided", "key \(key) has too many orders")
        }
    }

    private func totals(_ cluster: SimulatedCluster, _ faults: FaultDriver) -> SimulationTotals {
        var totals = faults.allTotals
        totals.runs = 1
        for client in clients {
            totals.ok += client.ok
            totals.refused += client.refused
            totals.unknown += client.unknown
            totals.transactions += client.transactions
            totals.sessionWrites += client.sessionWrites
            totals.sessionRetries += client.sessionRetries
        }
        totals.expired = expiringClients.reduce(0) { $0 + $1.expired }
        totals.elections = invariants.elections
        totals.tornTails = cluster.tornTails
        totals.applied = invariants.appliedCount
        let network = cluster.network.totals
        totals.cuts = network.cut
        totals.delivered = network.delivered
        totals.dropped = network.dropped
        totals.duplicated = network.duplicated
        totals.reordered = network.reordered
        totals.damaged = network.damaged
        for host in cluster.hosts {
            let disk = host.disk.statistics
            totals.writeErrors += disk.errorsInjected - disk.syncErrors - disk.readErrors
            totals.syncErrors += disk.syncErrors
            totals.readErrors += disk.readErrors
            totals.roomRefusals += disk.roomRefusals
            totals.bitsFlipped += disk.bitsFlipped
            totals.tornSectors += host.disk.statistics.sectorsTorn
            totals.lostSectors += host.disk.statistics.sectorsDropped
            totals.lostNames += host.disk.statistics.namesLost
            if let storage = host.node?.storageCounters {
                totals.flushes += Int(storage.flushes)
                totals.logCuts += Int(storage.logCuts)
                totals.snapshots += Int(storage.snapshotsInstalled)
                totals.leaseReads += host.node?.leaseReads ?? 0
                totals.stepsAway += host.node?.stepsAway ?? 0
                totals.rebuilds += host.node?.rebuilds ?? 0
            }
        }
        return totals
    }
}

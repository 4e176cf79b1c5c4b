import KVLinearizability
import KVSimulation

/// The clients of a run and the history that they record.
struct Workload {
    private let recorder = SimulatedClient.Recorder()
    private var clients: [SimulatedClient] = []
    private var expiringClients: [ExpiringClient] = []
    private var collections: CollectionWorkload?
    private(set) var applications: ApplicationWorkload?
    private(set) var changes: ChangeWorkload?
    private var eviction: EvictionWorkload?
    private var etcd: EtcdWorkload?
    private(set) var sessions: SessionWorkload?

    /// Starts the clients; they pass each broken invariant to `report`.
    mutating func begin(_ cluster: SimulatedCluster, report: @escaping (String, String) -> Void) {
        let (world, options) = (cluster.world, cluster.options)
        if options.collections { collections = CollectionWorkload(options, report: report) }
        let shared = SimulatedClient.Shared(
            world: world,
            cluster: cluster,
            recorder: recorder,
            keys: options.keys,
            usesLeases: options.leases,
            collections: collections,
            report: report
        )
        clients = (0..<options.clients).map { SimulatedClient($0, of: options.clients, shared) }
        for client in clients { client.next() }
        expiringClients = (0..<options.expiringClients).map { ExpiringClient($0, world, cluster, report: report) }
        for client in expiringClients { client.next() }
        if options.applications { applications = ApplicationWorkload(cluster, report: report) }
        if options.changes { changes = ChangeWorkload(cluster, report: report) }
        if let ledger = cluster.evictions { eviction = EvictionWorkload(cluster, ledger, report: report) }
        if let ledger = cluster.etcd { etcd = EtcdWorkload(cluster, ledger, report: report) }
        if let plan = options.sessionPlan { sessions = SessionWorkload(cluster, plan, report: report) }
    }

    /// Stops new requests; open requests still get their answers.
    func end() {
        for client in clients { client.isStopped = true }
        for client in expiringClients { client.isStopped = true }
        applications?.caller.isStopped = true
        changes?.caller.isStopped = true
        eviction?.end()
        etcd?.caller.isStopped = true
        sessions?.end()
    }

    /// How many operations have ended, with any outcome.
    var finished: Int { clients.reduce(sessions?.sentCount ?? 0) { $0 + $1.finished } }

    var isIdle: Bool {
        clients.allSatisfy(\.isIdle) && expiringClients.allSatisfy(\.isIdle) && sessions?.isIdle != false
    }

    /// Whether all requests have been answered, except those sent to a node that has since stopped.
    var isAnswered: Bool {
        clients.allSatisfy(\.answers.debtors.isEmpty) && expiringClients.allSatisfy(\.answers.debtors.isEmpty)
            && applications?.caller.answers.debtors.isEmpty != false
    }

    /// The final checks that need a running cluster, in the order in which to run them.
    ///
    /// The caller must wait for the cluster to settle after each check.
    var audits: [(_ hosts: @escaping () -> [SimulatedCluster.Host], _ wait: ApplicationWorkload.Wait) throws -> Void] {
        [etcd?.audit, applications?.audit, eviction?.audit, changes?.audit, sessions?.audit].compactMap { $0 }
    }

    func checkHistory() throws {
        try LinearizabilityChecker(KeyValueModel()).require(recorder.operations)
        try collections?.checkHistories()
        try sessions?.checkHistory()
    }

    var totals: SimulationTotals {
        var totals = SimulationTotals()
        for client in clients {
            totals.ok += client.ok
            totals.refused += client.refused
            totals.unknown += client.unknown
            totals.transactions += client.transactions
            totals.sessionWrites += client.sessionWrites
            totals.sessionRetries += client.sessionRetries
        }
        totals.expired = expiringClients.reduce(0) { $0 + $1.expired }
        totals.collections = collections?.counts ?? [:]
        totals.applications = applications?.caller.counts ?? [:]
        totals.rounds = applications?.caller.cluster.rounds?.counts ?? [:]
        totals.changes = changes?.counts ?? [:]
        totals.eviction = eviction?.counts ?? [:]
        totals.etcd = etcd?.ledger.counts ?? [:]
        sessions?.addCounts(to: &totals)
        return totals
    }
}

extension LinearizabilityChecker {
    /// Throws a `SimulationViolation` unless the history is linearizable.
    func require(_ history: [Operation]) throws {
        switch check(history) {
        case .linearizable: break
        case .violation(let report): throw SimulationViolation("linearizability", report.description)
        case .undecided(let key):
            throw SimulationViolation("linearizability undecided", "key \(key) has too many orders")
        }
    }
}

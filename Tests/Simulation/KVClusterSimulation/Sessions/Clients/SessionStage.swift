import KVSimulation

/// The state that the Redis clients of a run share.
final class SessionStage {
    let cluster: SimulatedCluster
    let plan: SessionPlan
    let random: SeededRandomness
    let history: SessionHistory
    let causes: Causes
    let maker: RequestMaker
    private(set) var counts: [SessionCount: Int] = [:]
    private(set) var stringCounts: [StringCount: Int] = [:]
    private(set) var clientCounts: [ClientCount: Int] = [:]
    private(set) var connections: [SimulatedConnection] = []
    private let onViolation: (String, String) -> Void

    init(_ cluster: SimulatedCluster, _ plan: SessionPlan, report: @escaping (String, String) -> Void) {
        (self.cluster, self.plan, onViolation) = (cluster, plan, report)
        random = cluster.world.randomness.split()
        var keys = plan.keys
        keys.areShardsSplit = plan.splitsShards
        if !plan.movesShards, let map = cluster.shardMap {
            keys.groups = (0..<keys.count).map { Int(map.locate(plan.keys.slot(of: $0)).group.rawValue) }
        }
        history = SessionHistory(keys) { [world = cluster.world] in world.now }
        causes = Causes(cluster)
        maker = RequestMaker(random.split(), plan)
    }

    var world: SimulatedWorld { cluster.world }

    func count(_ event: SessionCount, times: Int = 1) { counts[event, default: 0] += times }

    func count(_ event: StringCount, times: Int = 1) { stringCounts[event, default: 0] += times }

    func count(_ event: ClientCount) { clientCounts[event, default: 0] += 1 }

    func report(_ invariant: SessionInvariant, _ details: String) { onViolation(invariant.rawValue, details) }

    /// Connects to a random node; nil if all nodes are down.
    func connect() -> SimulatedConnection? {
        guard let host = random.pick(cluster.live), let listener = host.listener else { return nil }
        let connection = SimulatedConnection(connections.count, to: listener, self)
        if cluster.options.logsEvents {
            print("\(world.now / 1_000_000) ms node \(host.id): connection \(connection.id)")
        }
        connections.append(connection)
        return connection
    }

    /// Breaks the cycles of references after the run.
    func dispose() { for connection in exchange(&connections, with: []) { connection.dispose() } }
}

import KVBase
import KVNode
import KVSimulation

/// A cluster without random faults, for runs that inject one specific fault.
struct CalmCluster {
    let world: SimulatedWorld
    let cluster: SimulatedCluster
    /// The history of the clients' operations.
    let recorder = SimulatedClient.Recorder()
    private let watch = Watch()
    var invariants: Invariants { watch.invariants }

    // SENDABLE: the simulator runs in one thread.
    private final class Watch: @unchecked Sendable { var invariants = Invariants() }

    /// Creates the cluster.
    ///
    /// If `isStarted` is true, this also starts the nodes and lets them elect leaders. Call `end()` after the run.
    init(seed: UInt64, isStarted: Bool = true, _ adjust: (inout SimulationOptions) -> Void = { _ in }) {
        var options = SimulationOptions()
        options.faults = []
        adjust(&options)
        world = SimulatedWorld(seed: seed)
        cluster = SimulatedCluster(world, options: options) { [watch] in watch.invariants.applied($0, $1, $2) }
        guard isStarted else { return }
        for host in cluster.hosts { cluster.start(host) }
        world.run(for: .seconds(5))
    }

    /// Frees the cluster's memory.
    func end() { cluster.end() }

    /// The leader of a group.
    /// - Throws: `SimulationViolation` if there is none.
    func leader(of group: GroupID) throws -> (host: SimulatedCluster.Host, node: Node) {
        try find("nobody leads group \(group)") { $0.reigns.contains { $0.group == group } }
    }

    /// A node that leads no group.
    /// - Throws: `SimulationViolation` if there is none.
    func follower() throws -> (host: SimulatedCluster.Host, node: Node) {
        try find("no node follows") { $0.reigns.isEmpty }
    }

    private func find(_ trouble: String, _ fits: (Node) -> Bool) throws -> (SimulatedCluster.Host, Node) {
        for host in cluster.hosts {
            if let node = host.node, fits(node) { return (host, node) }
        }
        throw SimulationViolation("liveness", "\(trouble): \(cluster.hosts.map { $0.node?.summary })")
    }

    /// - Throws: `SimulationViolation` if a node did not come up.
    func requireReady() throws {
        guard cluster.hosts.allSatisfy({ !$0.isWanted || $0.node?.isReady == true }) else {
            let states = cluster.hosts.map { $0.refusal ?? $0.node?.summary ?? "down" }
            throw SimulationViolation("liveness", "a node does not come up: \(states)")
        }
    }

    /// Starts clients that run until they are stopped.
    func clients(_ count: Int) -> [SimulatedClient] {
        let shared = SimulatedClient.Shared(
            world: world,
            cluster: cluster,
            recorder: recorder,
            keys: cluster.options.keys,
            usesLeases: false
        )
        let clients = (0..<count).map { SimulatedClient($0, of: count, shared) }
        for client in clients { client.next() }
        return clients
    }
}

extension SimulatedCluster.Host {
    /// The data group's tables on the disk.
    /// - Throws: `SimulationViolation` if there is none.
    func tables() throws -> [String] {
        let tables = disk.allFiles().filter { $0.contains("groups/1/") && $0.hasSuffix(".sst") }
        if tables.isEmpty { throw SimulationViolation("coverage", "no table was written: \(disk.allFiles())") }
        return tables
    }
}

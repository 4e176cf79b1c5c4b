package import KVBase
package import KVController
package import KVNode
package import KVNodeCore
import KVReplication
package import KVSimulation

/// A simulated cluster in which only the caller's faults happen.
///
/// The invariants are checked whenever time passes, and every method throws `SimulationViolation` if one breaks.
/// The initializers turn placement on, and `plain` leaves it off.
///
///     let placed = try ScriptedCluster(seed: 1, nodes: 6)
///     try placed.write(keys: 50)
///     placed.crash(NodeID(2))
///     try placed.waitForRest()
///     try placed.verify(keys: 50)
///
// SENDABLE: the simulator runs in one thread.
package final class ScriptedCluster: @unchecked Sendable {
    /// The event queue that runs the cluster in virtual time.
    package let world: SimulatedWorld
    let cluster: SimulatedCluster
    let watch: ClusterWatch
    var workload = Workload()
    /// The history of the clients of `startStringClients`.
    let recorder = SimulatedClient.Recorder()
    /// The messages that `hold` has taken off the network.
    var held: [Held] = []

    /// Creates a cluster with three replicas and eight shards, and waits until the placement driver is idle.
    ///
    /// Nodes are numbered from 1, and assigned to zones a, b and c round-robin. Spare hosts get the next numbers, and
    /// stay down until `add` is called. `configure` changes each node's settings. The driver splits shards only if
    /// `configure` sets `placement.splitBytes`.
    package convenience init(
        seed: UInt64,
        nodes: Int,
        spares: Int = 2,
        waitsForRest: Bool = true,
        logsEvents: Bool = false,
        usesApplications: Bool = false,
        expectsDiskErrors: Bool = false,
        configure: (inout NodeSettings) -> Void = { _ in }
    ) throws {
        var options = SimulationOptions()
        options.faults = expectsDiskErrors ? [.placement, .diskError] : .placement
        options.nodes = nodes
        options.spareNodes = spares
        options.logsEvents = logsEvents
        if usesApplications { options.useApplications() }
        try self.init(seed: seed, options, configure: configure)
        if waitsForRest { try waitForRest() }
    }

    convenience init(seed: UInt64, _ options: SimulationOptions, configure: (inout NodeSettings) -> Void) throws {
        self.init(ClusterWatch(SimulatedWorld(seed: seed), options))
        for host in cluster.hosts {
            cluster.configure(host) { settings in
                settings.zone = ["a", "b", "c"][Int(host.id.rawValue - 1) % 3]
                settings.shardCount = 8
                settings.placement.replicas = .three
                settings.placement.splitBytes = 0
                settings.placement.repairAfterNanoseconds = 5_000_000_000
                settings.placement.restAfterMoveNanoseconds = 2_000_000_000
                configure(&settings)
            }
            cluster.start(host)
        }
        try wait("a new cluster elects leaders", seconds: 10) {
            state.cluster != nil && cluster.hosts.allSatisfy { !$0.isWanted || $0.node?.isReady == true }
        }
    }

    /// Creates a cluster with the settings of `Simulation`: three nodes, one data group, and no placement.
    ///
    /// If `isStarted` is true, the nodes start and get five seconds to elect leaders. Only the applied entries are
    /// checked, so that a test can damage or replace a node's disk.
    static func plain(
        seed: UInt64,
        isStarted: Bool = true,
        _ adjust: (inout SimulationOptions) -> Void = { _ in }
    ) throws -> ScriptedCluster {
        var options = SimulationOptions()
        options.faults = []
        adjust(&options)
        let plain = ScriptedCluster(ClusterWatch(SimulatedWorld(seed: seed), options, isStrict: false))
        guard isStarted else { return plain }
        for id in plain.founders { plain.start(id) }
        try plain.run(for: .seconds(5))
        return plain
    }

    private init(_ watch: ClusterWatch) {
        self.watch = watch
        cluster = watch.cluster
        world = cluster.world
    }

    deinit { cluster.end() }

    // MARK: Inspection

    /// The newest state of group 0 that any node has applied.
    package var state: ControllerState { watch.state }

    package var running: [NodeID] { cluster.live.map(\.id) }

    var runningNodes: [Node] { cluster.hosts.compactMap(\.node) }

    /// The initial members, whether they run or not.
    var founders: [NodeID] { cluster.hosts.prefix(cluster.options.nodes).map(\.id) }

    package func node(_ id: NodeID) throws -> Node {
        if let node = cluster.host(id).node { return node }
        throw SimulationViolation("liveness", "node \(id) is not running: \(cluster.host(id).refusal ?? "it is down")")
    }

    /// Waits until a group has a leader, and returns its node.
    package func leader(of group: GroupID) throws -> NodeID {
        try waitFor("group \(group) has a leader", seconds: 10) { cluster.leader(of: group)?.id }
    }

    /// The first running node that leads no group.
    func follower() throws -> NodeID {
        if let host = cluster.hosts.first(where: { $0.node?.reigns.isEmpty == true }) { return host.id }
        throw SimulationViolation("liveness", "no node follows\n\(watch.summary)")
    }

    /// Checks, without waiting, that each node that should run is ready.
    func requireReady() throws {
        guard cluster.hosts.allSatisfy({ !$0.isWanted || $0.node?.isReady == true }) else {
            let states = cluster.hosts.map { $0.refusal ?? $0.node?.summary ?? "down" }
            throw SimulationViolation("liveness", "a node does not come up: \(states)")
        }
    }

    /// Why a node has refused to start, or has stopped itself.
    func refusal(of id: NodeID) -> String? { cluster.host(id).refusal }

    /// A node's disk; the data directory is `data`.
    package func disk(of id: NodeID) -> SimulatedFileSystem { cluster.host(id).disk }

    // MARK: Time

    package func run(for duration: Duration) throws {
        _ = try advance(to: world.now + UInt64(duration / .nanoseconds(1))) { false }
    }

    /// Lets at most `limit` pass, tests `condition` after each `step`, and returns whether it holds.
    @discardableResult
    func run(for limit: Duration, inStepsOf step: Duration, until condition: () -> Bool) throws -> Bool {
        let end = world.now + UInt64(limit / .nanoseconds(1))
        return try advance(to: end, stepNanoseconds: UInt64(step / .nanoseconds(1)), until: condition)
    }

    /// Lets time pass until `condition` holds; `goal` describes it for the error.
    package func wait(_ goal: String, seconds: UInt64 = 60, until condition: () -> Bool) throws {
        _ = try waitFor(goal, seconds: seconds) { condition() ? true : nil }
    }

    func waitFor<Value>(_ goal: @autoclosure () -> String, seconds: UInt64, _ find: () -> Value?) throws -> Value {
        if try advance(to: world.now + seconds * 1_000_000_000, until: { find() != nil }), let value = find() {
            return value
        }
        throw SimulationViolation("liveness", "not within \(seconds) s: \(goal())\n\(watch.summary)")
    }

    private func advance(
        to end: UInt64,
        stepNanoseconds: UInt64 = 1_000_000,
        until condition: () -> Bool
    ) throws -> Bool {
        while !condition() {
            guard world.now < end else { return false }
            world.run(until: min(end, world.now + stepNanoseconds))
            try watch.check()
        }
        return true
    }
}

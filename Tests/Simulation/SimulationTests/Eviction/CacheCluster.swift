import KVBase
import KVController
import KVNode
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// A simulated cluster with a paused placement driver, which uses database 1 as a cache.
///
/// Each key takes a little over 500 bytes, so `limit` has room for 39 of them.
struct CacheCluster {
    static let database = Database.selectable[1]
    static let scope = EvictionScope(database)
    static let limit: UInt64 = 20_000
    static let value = String(repeating: "x", count: 480)
    static let longLife = Expiry.after(milliseconds: 3_600_000)

    let placed: ScriptedCluster

    init(
        nodes: Int = 3,
        runsScripts: Bool = false,
        diskBytes: Int? = nil,
        configure: (inout NodeSettings) -> Void = { _ in }
    ) throws {
        var options = SimulationOptions()
        (options.faults, options.nodes, options.spareNodes) = (.placement, nodes, 0)
        (options.collections, options.diskBytes) = (runsScripts, diskBytes)
        placed = try ScriptedCluster(seed: 1, options, configure: configure)
        try placed.waitForRest()
        guard placed.state.placement != nil else { return }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
    }

    /// Names with three digits, which sort by their numbers.
    static func names(_ prefix: String, _ count: Int) -> [String] { (100..<100 + count).map { "\(prefix)-\($0)" } }

    // MARK: Rules

    /// Gives the cache a rule, at the first running node unless `id` is given.
    func set(_ policy: EvictionPolicy, limit: UInt64 = limit, at id: NodeID? = nil) throws {
        let rule = EvictionRule(policy, bytesMax: limit)
        let error: ServiceError? = try placed.ask(id ?? placed.running[0]) { node, done in
            node.eviction?.changeRules({ $0[Self.scope] = rule }, completion: done)
        }
        if let error { throw error }
    }

    func status(at id: NodeID) throws -> EvictionStatus { try placed.node(id).measurements.eviction }

    // MARK: Keys

    /// Writes the keys in batches of ten.
    func write(
        _ names: [String],
        in database: Database = database,
        _ expiry: Expiry = .none,
        at id: NodeID? = nil
    )
        throws
    {
        for start in stride(from: 0, to: names.count, by: 10) {
            var batch = RequestBatch()
            for name in names[start...].prefix(10) { batch.put(name, in: database, Self.value, expiry: expiry) }
            try send(batch, at: id)
        }
    }

    func send(_ batch: RequestBatch, at id: NodeID? = nil) throws {
        for reply in try placed.submit(batch, at: id ?? placed.running[0]) { _ = try reply.get() }
    }

    func keys(in database: Database = database) throws -> [StoredKeys.Key] {
        try #require(try StoredKeys(placed.cluster))[DatabaseSet(database)]
    }

    func names(in database: Database = database) throws -> [String] { try keys(in: database).map(\.name).sorted() }

    /// Waits, and then expects the cache to be within its limit by at most `slack` keys.
    func expectFull(slack: UInt64 = 1, sourceLocation: SourceLocation = #_sourceLocation) throws {
        try placed.run(for: .seconds(2))
        let bytes = try keys().bytes
        #expect(bytes <= Self.limit, sourceLocation: sourceLocation)
        #expect(bytes >= Self.limit - slack * 520, sourceLocation: sourceLocation)
    }

    // MARK: Groups

    /// Adds group 2 on the nodes of group 1; it has no shard yet.
    func addGroup() throws {
        try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
    }

    func makeLeader(_ id: NodeID, of group: GroupID) throws {
        guard try placed.leader(of: group) != id else { return }
        _ = try placed.ask(placed.leader(of: group)) { $0.transferLeadership(of: group, to: id, completion: $1) }.get()
        try placed.wait("node \(id) leads group \(group)", seconds: 5) { placed.cluster.leader(of: group)?.id == id }
    }
}

/// Clients that repeat a request at one node, so that several requests are always under way.
// SENDABLE: the simulator runs in one thread.
final class RepeatingClients: @unchecked Sendable {
    private(set) var answered = 0
    var isStopped = false
    private let node: Node
    private let request: RequestBatch

    init(_ count: Int, at node: Node, in world: SimulatedWorld, _ request: RequestBatch) {
        (self.node, self.request) = (node, request)
        for number in 0..<UInt64(count) { world.after(number * 150_000) { [self] in send() } }
    }

    private func send() {
        guard !isStopped else { return }
        let sink = GatheringSink(count: 1) { [self] replies in
            if case .success = replies[0] { answered += 1 }
            send()
        }
        node.submit(request, to: sink)
    }
}

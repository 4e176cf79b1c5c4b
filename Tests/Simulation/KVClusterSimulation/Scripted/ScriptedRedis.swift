import KVBase
import KVController
import KVNode
import KVNodeCore
import KVRESP
import KVReplication
import KVSimulation
import KVStorage
import KVTelemetry
import Logging
import NIOCore

/// A scripted cluster of three nodes, with one Redis connection to each of them; node 1 leads all groups.
///
/// If the cluster is divided, the keys `b`, `c` and `d` are in the groups 1, 2 and 3. Group 1 has shard 0.
final class ScriptedRedis {
    private final class Connection {
        let socket: SimulatedSocket
        var parser = ReplyParser()
        var awaitedCount = 0

        init(to listener: SimulatedRedisListener) {
            let socket = SimulatedSocket(on: listener.loop, bufferBytes: 4 << 20)
            self.socket = socket
            socket.onEvent = { [weak self] event in
                guard let self, case .sent(let bytes) = event else { return }
                self.parser.append(bytes)
                self.socket.receive(bytesMax: .max)
            }
            listener.loop.execute { listener.server.adopt(socket) }
        }
    }

    static let leader = NodeID(1)
    static let follower = NodeID(2)

    let placed: ScriptedCluster
    private let metrics = MetricRegistry(countsRequests: false)
    private var connections: [Connection] = []

    init(
        isDivided: Bool = false,
        coordinatesPipelines: Bool = true,
        configure: (inout NodeSettings) -> Void = { _ in }
    ) throws {
        var options = SimulationOptions()
        options.faults = []
        placed = try ScriptedCluster(seed: 1, options) { settings in
            settings.shardCount = 4
            settings.placement.replicas = .all
            settings.group.overlapsReadRounds = true
            // The simulator's tiny sizes would add round trips.
            settings.group.entryBytesMax = 64 << 10
            settings.group.appendBytesMax = 1 << 20
            settings.group.retainedLogBytes = 4 << 20
            settings.logSegmentBytes = 1 << 20
            settings.tablet.memtableBytes = 1 << 20
            configure(&settings)
        }
        let cluster = placed.cluster
        if isDivided { try cluster.divide(placed.wait) }
        for group in placed.state.groups.keys.sorted() { try placed.lead(group, at: Self.leader) }
        for host in cluster.hosts {
            host.listener = SimulatedRedisListener(
                on: host,
                of: cluster,
                nil,
                cluster.logger(of: host),
                metrics: metrics
            ) { if !coordinatesPipelines { $0.pipelineWaitsMax = nil } }
            guard let listener = host.listener else { throw SimulationViolation("liveness", "node \(host.id) is down") }
            connections.append(Connection(to: listener))
        }
        try placed.run(for: .milliseconds(100))
    }

    deinit {
        placed.cluster.end()
        for connection in connections { connection.socket.dispose() }
    }

    /// Lets CLIENT commands reach the clients of all nodes.
    func shareClients() {
        for host in placed.cluster.hosts {
            guard let listener = host.listener, let service = host.node?.clusterService else { continue }
            listener.server.shareClients(through: service, on: listener.loop)
        }
    }

    /// How many commands, scripts and transactions have run in sequences.
    var sequencedCount: Int { Int(metrics.counter(.sequencedCommandsTotal, "resp").value) }

    /// How many sequences have ended as `complete`, `stopped` or `failed`.
    func sequenceCount(_ outcome: String) -> Int { Int(metrics.counter(.sequencesTotal, "resp", outcome).value) }

    /// Sends a pipeline in one piece, without letting time pass; spaces separate a command's words.
    func send(_ commands: [String], at node: NodeID) {
        send(words: commands.map { command in command.split(separator: " ").map { String($0) } }, at: node)
    }

    /// Waits for all outstanding replies of a node.
    func replies(at node: NodeID) throws -> [RedisReply] {
        let connection = connections[Int(node.rawValue) - 1]
        let deadline = placed.world.now + 30_000_000_000
        var found: [RedisReply] = []
        while found.count < connection.awaitedCount {
            if let reply = try connection.parser.next() {
                found.append(reply)
            } else if placed.world.now < deadline {
                try placed.run(for: .milliseconds(1))
            } else {
                throw SessionInvariant.wire.violation("\(connection.awaitedCount) commands got only \(found)")
            }
        }
        connection.awaitedCount = 0
        return found
    }

    /// Waits for messages to a subscribed connection.
    func pushes(_ count: Int, at node: NodeID) throws -> [RedisReply] {
        connections[Int(node.rawValue) - 1].awaitedCount += count
        return try replies(at: node)
    }

    @discardableResult
    func ask(_ commands: [String], at node: NodeID) throws -> [RedisReply] {
        send(commands, at: node)
        return try replies(at: node)
    }

    /// Loads a script at the leader and at the follower, and returns the first two words of its EVALSHA.
    func load(_ source: String) throws -> String {
        var digest = ""
        for node in [Self.leader, Self.follower] {
            send(words: [["SCRIPT", "LOAD", source]], at: node)
            let reply = try replies(at: node)[0]
            guard let text = reply.text else { throw SessionInvariant.wire.violation("SCRIPT LOAD got \(reply)") }
            digest = text
        }
        return "EVALSHA \(digest)"
    }

    private func send(words commands: [[String]], at node: NodeID) {
        let connection = connections[Int(node.rawValue) - 1]
        for words in commands { _ = connection.socket.write(words) }
        connection.awaitedCount += commands.count
        connection.socket.letArrive(upTo: connection.socket.writtenBytes)
    }
}

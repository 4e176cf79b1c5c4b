import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import Testing

@testable import KVClusterSimulation

/// The connections of one event loop of a node; the loop runs its jobs only when the test lets it.
// SENDABLE: the simulator runs in one thread.
final class TurnClients: ConnectionLoop, @unchecked Sendable {
    // SENDABLE: the simulator runs in one thread.
    final class Connection: ReplySink, @unchecked Sendable {
        private(set) var replies: [UInt64: Result<String?, ServiceError>] = [:]
        private(set) var charges: [ReplyCharge] = []
        fileprivate var requestCount = 0

        var keepsReadsInOrder: Bool { true }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            let (error, value) = (reply.error, reply.value.map { String(decoding: $0, as: UTF8.self) })
            let earlier = replies.updateValue(error.map { .failure($0) } ?? .success(value), forKey: tag)
            #expect(earlier == nil, "request \(tag) was answered twice")
        }

        func keep(_ charge: ReplyCharge, for tag: UInt64) { charges.append(charge) }

        /// Adds a batch of this connection to a turn; its last `joinedCount` requests are joined, as in an MGET.
        func add(_ commands: [KeyCommand], joining joinedCount: Int = 0, to turn: inout TurnBatch) {
            var batch = RequestBatch()
            for command in commands {
                command.append(to: &batch, tag: UInt64(requestCount))
                requestCount += 1
            }
            batch.joinLast(joinedCount)
            turn.add(batch, from: self)
        }
    }

    /// Whether the loop claims to be the node's home scheduler.
    var isCurrent = false
    let node: Node
    private(set) var jobs: [@Sendable () -> Void] = []
    private let placed: ScriptedCluster

    init(_ placed: ScriptedCluster, at id: NodeID) throws { (self.placed, node) = (placed, try placed.node(id)) }

    /// How many reads the node's loops have answered, and how many they have handed back.
    var counts: [UInt64] { [node.directReads.answered, node.directReads.returned] }

    func execute(_ job: @escaping @Sendable () -> Void) { jobs.append(job) }

    /// Submits a turn with one batch of a new connection.
    func send(_ commands: [KeyCommand], joining joinedCount: Int = 0) -> Connection {
        let connection = Connection()
        var turn = TurnBatch()
        connection.add(commands, joining: joinedCount, to: &turn)
        node.submit(turn, from: self)
        return connection
    }

    /// Waits until the node has published shards, without reading them.
    func awaitViews() throws { try placed.wait("the loop has a job", seconds: 1) { !jobs.isEmpty } }

    func runOneJob() {
        let job = jobs.removeFirst()
        job()
    }

    /// Lets the cluster and the loop run.
    func run(milliseconds: Int) throws {
        for _ in 0..<milliseconds {
            try placed.run(for: .milliseconds(1))
            while !jobs.isEmpty { runOneJob() }
        }
    }

    /// Runs until the connection has all its replies, and returns their values; throws the first error among them.
    func values(of connection: Connection) throws -> [String?] {
        try placed.wait("each request has a reply", seconds: 10) {
            while !jobs.isEmpty { runOneJob() }
            return connection.replies.count == connection.requestCount
        }
        return try connection.replies.sorted { $0.key < $1.key }.map { try $0.value.get() }
    }

    func get(_ keys: String...) throws -> [String?] { try values(of: send(keys.map(KeyCommand.get))) }
}

extension ScriptedCluster {
    /// Stores a hash in pages, which no view can read.
    func putPagedHash(_ key: String, _ value: String, at id: NodeID) throws {
        let command = KeyCommand.collection(.hset, [key, "a", value, "b", value, "c", value])
        _ = try submit(RequestBatch([command]), at: id)[0].get()
    }
}

extension TransactionStage {
    /// Moves the shard of `b` from group 3 to group 2, and waits until node `id` has deleted group 3's rows.
    func moveShardOfB(seenBy id: NodeID) throws {
        let (cluster, shard) = (placed.cluster, ShardID(2))
        try cluster.insist("the shard moves", placed.wait) {
            cluster.shardMap?.owner(of: shard).group == GroupID(2)
        } order: {
            cluster.move(shard, to: GroupID(2))
        }
        try placed.wait("group 3 releases the shard", seconds: 5) {
            cluster.host(id).node?.hostedReplica(of: GroupID(3))?.tablet(of: shard)?.isReleased == true
        }
    }

    /// Commits a transaction that appends to `a` and `b`, and keeps the slot of `a` locked until `release`.
    func commitLeavingALocked() throws {
        holdOutcome()
        clients.send(clients.appending(to: a, b))
        try heldStep()
        try placed.run(for: .milliseconds(10))
        try #require(try clients.ask(KeyCommand.get(b)).outcome == .found)
    }
}

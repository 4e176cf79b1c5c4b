import KVBase
import KVClusterSimulation
import KVNode
import KVRequests

/// Simulated clients that never retry, and that record every error and every wrong answer.
///
/// Each node gets pipelined increments of one counter, so the replies reveal any lost, repeated or reordered write.
/// Stale reads, scans and counts run concurrently with the increments.
// SENDABLE: the simulator runs in one thread.
final class SteadyTraffic: @unchecked Sendable {
    private final class Client: ReplySink {
        private let check: @Sendable (UInt64, borrowing Reply) -> Void

        init(_ check: @escaping @Sendable (UInt64, borrowing Reply) -> Void) { self.check = check }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) { check(tag, reply) }
    }

    private static let keyCount = 24

    private let placed: ScriptedCluster
    private let nodes: [NodeID]
    private let tag: String
    private var writers: [NodeID: Client] = [:]
    private var step: UInt64 = 0
    private var openCount = 0
    private var problems: [String] = []

    /// All counter keys use `tag` as their hash tag, so they share one slot.
    init(_ placed: ScriptedCluster, at nodes: [NodeID], tag: String) throws {
        self.placed = placed
        self.nodes = nodes
        self.tag = tag
        try placed.write(keys: Self.keyCount)
        for id in nodes {
            try placed.put("{\(tag)}\(id)", "0", at: id)
            writers[id] = Client { [weak self] number, reply in
                self?.note(reply.integer == number, "increment \(number) gave \(reply.integer)", reply.error, at: id)
            }
        }
        // Wait until every replica has the keys, because stale reads must find them.
        try placed.run(for: .milliseconds(500))
    }

    /// Sends requests at this interval until `isDone` holds.
    func run(every interval: Duration, until isDone: () -> Bool) throws {
        let end = placed.world.now + 30_000_000_000
        while !isDone(), problems.isEmpty {
            guard placed.world.now < end else { return problems.append("the change did not finish") }
            step += 1
            for id in nodes { try increment(at: id) }
            if step % 4 == 0 { try read(at: nodes[Int(step / 4) % nodes.count]) }
            try placed.run(for: interval)
        }
    }

    /// Waits for all answers, and returns the first few problems.
    func finish() throws -> [String] {
        try placed.wait("every request has an answer", seconds: 10) { openCount == 0 }
        return Array(problems.prefix(5))
    }

    private func increment(at id: NodeID) throws {
        guard let writer = writers[id] else { return }
        var batch = RequestBatch()
        Array("{\(tag)}\(id)".utf8).withUnsafeBytes { batch.increment($0, by: 1, tag: step) }
        openCount += 1
        try placed.node(id).submit(batch, to: writer)
    }

    private func read(at id: NodeID) throws {
        let node = try placed.node(id)
        let round = Int(step / 4) / nodes.count
        let consistency: Consistency = round % 2 == 0 ? .linearizable : .stale
        var batch = RequestBatch()
        Array("{\(tag)}\(id)".utf8).withUnsafeBytes { batch.get($0, tag: 0, consistency: consistency) }
        openCount += 2
        node.submit(batch, to: Client { [self] in note($1.outcome == .found, "\(consistency) read", $1.error, at: id) })
        if round % 4 < 2 {
            node.count(consistency) { [self] in
                note((try? $0.get()) == UInt64(Self.keyCount + nodes.count), "\(consistency) count: \($0)", at: id)
            }
        } else {
            let expected = (0..<Self.keyCount).map { "data-\($0)" }.sorted().map { Array($0.utf8) }
            node.scan(ScanRequest(prefix: Array("data-".utf8), keysOnly: true, consistency: consistency)) { [self] in
                note(
                    (try? $0.get())?.rows.map(\.key) == expected,
                    "\(consistency) scan: \($0.map(\.rows.count))",
                    at: id
                )
            }
        }
    }

    private func note(_ isRight: Bool, _ text: String, _ error: ServiceError? = nil, at id: NodeID) {
        openCount -= 1
        if !isRight { problems.append("\(placed.world.now / 1_000) µs, node \(id): \(text) \(error?.message ?? "")") }
    }
}

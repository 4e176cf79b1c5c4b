import KVBase
import KVController
import KVReplication
import KVRequests
import KVRouting
import KVService
import KVSimulation
import KVStorage
import KVTransport

/// Three nodes with one group of two shards, on which the races of `SplitRace` split shard 0.
///
// SENDABLE: the simulator runs in one thread.
final class SplitStage: @unchecked Sendable {
    private static let keyCount = 24

    let placed: ScriptedCluster
    private let (group, shard) = (GroupID(1), ShardID(0))
    private let leader: NodeID
    /// A node that leads nothing.
    private let bystander: NodeID
    /// A key in each half of shard 0, and one in shard 1.
    private let (lower, upper, other) = (key(in: 0..<4096), key(in: 4096..<8192), key(in: 8192..<Slot.count))
    private var popped: Result<OwnedReply?, ServiceError>?
    private var answers: [[Result<OwnedReply, ServiceError>]] = []

    init(seed: UInt64, _ options: SimulationOptions) throws {
        placed = try ScriptedCluster(seed: seed, nodes: 3, spares: 0, logsEvents: options.logsEvents) {
            ($0.shardCount, $0.group.plantedBugs) = (2, options.bugs)
        }
        let leaders = try [GroupID(1), .controller].map(placed.leader)
        (leader, bystander) = (leaders[0], placed.running.first { !leaders.contains($0) } ?? leaders[0])
        try placed.write(keys: Self.keyCount)
    }

    static func key(in slots: Range<Int>) -> String {
        (0...).lazy.map { "{key-\($0)}" }.first { slots.contains(Int(Slot(key: Array($0.utf8)).rawValue)) } ?? ""
    }

    /// Splits the shard, and hides the split from the bystander for two seconds.
    private func splitInSecret() throws {
        placed.deafen(bystander, to: .controller, for: .seconds(2))
        try placed.splitNow(shard)
        try placed.run(for: .milliseconds(50))
    }

    /// A replica loses power during a split, each time at a later disk operation.
    func powerLoss() throws {
        let host = placed.cluster.host(bystander)
        for (turn, operation) in stride(from: 2, to: 60, by: 3).enumerated() {
            try placed.write(keys: 4)
            placed.cluster.losePower(host, inOperation: operation) {}
            try placed.splitNow(ShardID(UInt32(turn / 2)))
            try placed.run(for: .milliseconds(30))
            host.disk.faults.crashAt = nil
            placed.start(bystander)
            try placed.wait("the replica catches up") { host.node?.isReady == true }
            try placed.run(for: .milliseconds(30))
            let ranges = host.node?.hostedReplica(of: group)?.tablets.map(\.tablet.mark.slots) ?? []
            try SplitInvariant.oneTablet.require(
                ranges.reduce(0) { $0 + ($1?.count ?? Slot.count / 2) } == Slot.count,
                "after a power loss in operation \(operation), the tablets have \(ranges)"
            )
        }
        try placed.verify(keys: Self.keyCount)
    }

    /// A node whose shard map lacks the split scans all keys.
    func scanByOldMap() throws {
        try splitInSecret()
        let page = try placed.ask(bystander) { $0.scan(ScanRequest(limit: 100), completion: $1) }.get()
        try SplitInvariant.covered.require(page.rows.count == Self.keyCount, "the scan finds \(page.rows.count) keys")
    }

    /// A node whose shard map lacks the split runs FLUSHALL.
    func flushByOldMap() throws {
        try placed.put(upper, "old", at: leader)
        try splitInSecret()
        _ = try placed.ask(bystander) { $0.submit(.clearDatabases(.all), completion: $1) }.get()
        try SplitInvariant.covered.require(placed.get(upper, at: leader) == nil, "the upper half was not cleared")
    }

    /// A node whose shard map lacks the split opens a session.
    func sessionByOldMap() throws {
        try splitInSecret()
        try openSession()
        try SplitInvariant.covered.require(writeInSession() != nil, "the upper half lacks the session")
    }

    /// A node whose shard map lacks the split has a client blocked on both halves, and misses the reply to its pop.
    func claimByOldMap() throws {
        let queues = [JobQueue(lower), JobQueue(upper)]
        let claim = ClaimStamp(client: 1, sequence: 0)
        try placed.node(bystander)
            .block(BlockingRequest(claim: claim, sources: queues.map { $0.source() }, timeoutMilliseconds: nil)) {
                [weak self] in self?.popped = $0
            }
        try placed.run(for: .milliseconds(100))
        try splitInSecret()
        placed.cluster.network.intercepts = { [bystander] message, _, to in
            if case .call = message { to == bystander } else { false }
        }
        _ = try placed.submit(queues[1].push([7]), at: leader)[0].get()
        try placed.run(for: .milliseconds(50))
        placed.cluster.network.intercepts = { _, _, _ in false }
        placed.crash(leader)
        placed.start(leader)
        try placed.run(for: .seconds(6))
        try SplitInvariant.elementKept.require(popped?.get()?.elements == [7], "the client got \(popped as Any)")
    }

    /// A write to the upper half is retried after the split.
    func retriedWrite() throws {
        try openSession()
        let first = try writeInSession()
        try placed.splitNow(shard)
        let second = try writeInSession()
        try SplitInvariant.once.require(first != nil && second == first, "versions \(first as Any), \(second as Any)")
    }

    private func openSession() throws {
        _ = try placed.ask(bystander) { $0.submit(.openSession(5, lifeMilliseconds: 60_000), completion: $1) }.get()
    }

    /// Sends the session's first write; returns its version, or nil if it fails.
    private func writeInSession() throws -> UInt64? {
        var batch = RequestBatch()
        Array(upper.utf8).withUnsafeBytes { batch.put($0, $0, tag: 0) }
        batch.putLastInSession(SessionStamp(session: 5, sequence: 1, lowestOutstanding: 1))
        return try? placed.submit(batch, at: leader)[0].get().version
    }

    /// MSETs and MGETs over both halves and another shard run throughout the split.
    func joinedWrites() throws {
        try placed.planSplit(of: shard)
        try writeJoined(at: leader)
    }

    /// MSETs and MGETs reach a leader that has applied the split, but has not heard of it from group 0.
    func leaderWithOldMap() throws {
        try splitInSecret()
        _ = try placed.ask(leader) { [group, bystander] in
            $0.transferLeadership(of: group, to: bystander, completion: $1)
        }
        try placed.wait("the bystander leads") { placed.cluster.leader(of: group)?.id == bystander }
        try writeJoined(at: bystander)
    }

    private func writeJoined(at id: NodeID) throws {
        let (node, keys, count) = (try placed.node(id), [lower, upper, other], 200)
        for number in 1...count {
            var (write, read) = (RequestBatch(), RequestBatch())
            for (tag, key) in zip(UInt64(0)..., keys) {
                Array(key.utf8).withUnsafeBytes { key in
                    Array("\(number)".utf8).withUnsafeBytes { write.put(key, $0, tag: tag) }
                    read.get(key, tag: tag, consistency: .linearizable)
                }
            }
            for var batch in [write, read] {
                batch.joinLast(keys.count)
                node.submit(batch, to: GatheringSink(count: keys.count) { [weak self] in self?.answers.append($0) })
            }
            try placed.run(for: .microseconds(500))
        }
        try placed.wait("all requests are answered") { answers.count == 2 * count }
        for values in try answers.map({ try $0.map { try $0.get().value } }) {
            try SplitInvariant.atomic.require(Set(values).count == 1, "an MGET saw \(values)")
        }
        let last = try keys.map { try placed.get($0, at: id) }
        try SplitInvariant.atomic.require(last.allSatisfy { $0 == "\(count)" }, "the last values are \(last)")
    }
}

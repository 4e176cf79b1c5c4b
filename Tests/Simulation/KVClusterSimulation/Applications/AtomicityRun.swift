import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation

/// Checks that multi-part requests stay atomic when they hit size limits, timeouts or concurrent writes.
// SENDABLE: the simulator runs in one thread.
package final class AtomicityRun: @unchecked Sendable {
    /// The seed selects one of these scenarios.
    package enum Scenario: Int, CaseIterable, Sendable {
        /// In a transaction, the replies to the commands on one slot exceed the size limit.
        case longReplies
        /// Earlier writes to one shard have reached the size limit for a single log entry.
        case fullEntry
        /// A leader is elected just as a write's wait for a leader times out.
        case lateLeader
        /// Slow reads from disk overlap with writes, deletions and expiry of the same keys.
        case concurrentReads
    }

    private typealias Replies = [Result<OwnedReply, ServiceError>]

    private let plain: ScriptedCluster
    private let scenario: Scenario
    private var replies: [Replies?] = []

    init(seed: UInt64, _ options: SimulationOptions) throws {
        let scenario = Scenario.allCases[Int(seed % UInt64(Scenario.allCases.count))]
        self.scenario = scenario
        plain = try ScriptedCluster.plain(seed: seed, isStarted: false) {
            ($0.bugs, $0.logsEvents, $0.usesLoops) = (options.bugs, options.logsEvents, options.usesLoops)
            // Use one node to save time, since each replica would hash and flush 16 MiB.
            if scenario == .fullEntry { $0.nodes = 1 }
        }
        for id in plain.founders {
            plain.configure(id) {
                ($0.group.entryBytesMax, $0.group.readBytesMax, $0.blockCacheBytes) = (1 << 20, 1_024, 0)
            }
            plain.start(id)
        }
    }

    func run() throws -> SimulationTotals {
        // Unanswered requests refer to this run, and so would keep its cluster alive.
        defer { plain.cluster.end() }
        try plain.run(for: .seconds(3))
        let leader = plain.cluster.host(try plain.leader(of: GroupID(1)))
        let other = plain.cluster.live.first { $0 !== leader } ?? leader
        switch scenario {
        case .longReplies: try transferWithLongReplies(at: other)
        case .fullEntry: try writeBehindLargeWrites(at: leader)
        case .lateLeader: try writeUntilLeaderAppears(at: other)
        case .concurrentReads: try readWhileWriting()
        }
        return SimulationTotals()
    }

    // MARK: Scenarios

    private func transferWithLongReplies(at host: SimulatedCluster.Host) throws {
        _ = try ask(host) { $0.put("{b}large", [UInt8](repeating: 1, count: 128 << 10)) }
        _ = try ask(host) { batch in
            batch.increment(["{a}", "{b}"])
            for _ in 0..<130 { KeyCommand.get("{b}large").append(to: &batch) }
            batch.joinForExecutor(from: 0, tag: 0)
        }
        try requireAlike(["{a}", "{b}"], at: host)
    }

    private func writeBehindLargeWrites(at host: SimulatedCluster.Host) throws {
        let doomed = ["{a}doomed", "{b}doomed"]
        _ = try ask(host) { $0.setAll(doomed, to: [1]) }
        _ = try ask(host) { batch in
            "{b}large".withBytes { batch.setRange($0, at: UInt64(Limits.valueBytesMax - $0.count), $0, tag: 0) }
            batch.put("{b}rest", [UInt8](repeating: 1, count: Limits.batchBytesMax - Limits.valueBytesMax))
            batch.increment(["{a}", "{b}"])
            batch.joinForExecutor(from: 2, tag: 0)
            batch.deleteAll(doomed)
        }
        try requireAlike(["{a}", "{b}"], at: host)
        try requireAlike(doomed, at: host)
    }

    private func writeUntilLeaderAppears(at host: SimulatedCluster.Host) throws {
        plain.isolate([host.id])
        try plain.run(for: .seconds(3))
        let rounds = (0..<30).map { round in (0..<20).map { "\(round):\($0)" } }
        for (round, keys) in rounds.enumerated() {
            if round == 10 { plain.heal() }
            // Each clock reading advances the node's time by 20 ms, so deadlines tend to fall between two parts of a
            // write.
            send(host, nanosecondsPerReading: 20_000_000) { $0.setAll(keys, to: [1]) }
            try plain.run(for: .milliseconds(20))
        }
        try plain.run(for: .seconds(3))
        for keys in rounds { try requireAlike(keys, at: host) }
    }

    private func readWhileWriting() throws {
        let (keys, random, hosts) = ((0..<12).map { "key\($0)" }, plain.world.randomness.split(), plain.cluster.live)
        var reads: [Int] = []
        for round in UInt8(0)..<80 {
            send(hosts[random.below(hosts.count)]) { batch in
                guard random.chance(0.8) else { return batch.deleteAll(keys) }
                let expiry: Expiry = random.chance(0.3) ? .after(milliseconds: 2) : .none
                batch.setAll(keys, to: [UInt8](repeating: round, count: 700), expiry)
            }
            for host in hosts {
                reads.append(send(host) { $0.getAll(keys, random.chance(0.3) ? .stale : .linearizable) })
                // Unlike the cluster, the world runs the jobs that are due even if no time passes.
                plain.world.run(for: .microseconds(random.below(1_500)))
            }
        }
        for read in reads { try requireAlike(try answer(to: read), "a read of several keys sees one state") }
    }

    // MARK: Requests

    @discardableResult
    private func send(
        _ host: SimulatedCluster.Host,
        nanosecondsPerReading: UInt64 = 0,
        _ fill: (inout RequestBatch) -> Void
    ) -> Int {
        var (filled, batch) = (RequestBatch(), RequestBatch())
        fill(&filled)
        for (tag, item) in filled.items.enumerated() {
            filled.withRequest(item) {
                batch.append($0, like: item, tag: UInt64(tag), joinsPrevious: item.joinsPrevious)
            }
        }
        let number = replies.count
        replies.append(nil)
        host.home?.execute { [self, batch] in
            host.clock.nanosecondsPerReading = nanosecondsPerReading
            defer { host.clock.nanosecondsPerReading = 0 }
            host.node?.submit(batch, to: GatheringSink(count: batch.items.count) { self.replies[number] = $0 })
        }
        return number
    }

    private func answer(to number: Int) throws -> Replies {
        for _ in 0..<10_000 {
            if let answer = replies[number] { return answer }
            try plain.run(for: .milliseconds(1))
        }
        throw SimulationViolation("liveness", "request \(number) has no answer")
    }

    private func ask(_ host: SimulatedCluster.Host, _ fill: (inout RequestBatch) -> Void) throws -> Replies {
        try answer(to: send(host, fill))
    }

    private func requireAlike(_ keys: [String], at host: SimulatedCluster.Host) throws {
        try requireAlike(try ask(host) { $0.getAll(keys) }, "an atomic request takes effect whole or not at all")
    }

    private func requireAlike(_ replies: Replies, _ invariant: String) throws {
        guard let values = try? replies.map({ try $0.get().value?.first }) else {
            throw SimulationViolation("liveness", "a read fails: \(replies)")
        }
        guard Set(values).count == 1 else { throw SimulationViolation(invariant, "\(scenario): \(values)") }
    }
}

extension RequestBatch {
    fileprivate mutating func put(_ key: String, _ value: [UInt8], _ expiry: Expiry = .none) {
        key.withBytes { key in value.withUnsafeBytes { put(key, $0, tag: 0, expiry: expiry) } }
    }

    fileprivate mutating func increment(_ keys: [String]) {
        for key in keys { key.withBytes { increment($0, by: 1, tag: 0) } }
    }

    fileprivate mutating func setAll(_ keys: [String], to value: [UInt8], _ expiry: Expiry = .none) {
        for key in keys { put(key, value, expiry) }
        joinLast(keys.count)
    }

    fileprivate mutating func deleteAll(_ keys: [String]) {
        for key in keys { KeyCommand.delete(key).append(to: &self) }
        joinLast(keys.count)
    }

    fileprivate mutating func getAll(_ keys: [String], _ consistency: Consistency = .linearizable) {
        for key in keys { KeyCommand.get(key).append(to: &self, consistency: consistency) }
        joinLast(keys.count)
    }
}

import KVBase
import KVNode
package import KVRequests
import KVSimulation

/// Tests a leader that reads an expired key from disk before the expiry has been logged.
///
/// The leader may lose its leadership during the read.
package enum ExpiredReadRun {
    /// Keeps the answers to requests.
    // SENDABLE: the simulator runs in one thread.
    private final class Answers: ReplySink, @unchecked Sendable {
        var outcomes: [UInt64: Reply.Outcome] = [:]

        func complete(_ tag: UInt64, _ reply: borrowing Reply) { outcomes[tag] = reply.outcome }
    }

    /// Returns the outcome of the read, or nil if it got no reply.
    package static func run(seed: UInt64, staysLeader: Bool) throws -> Reply.Outcome? {
        // If the node stays leader, the read must succeed without any wait for a leader.
        let calm = CalmCluster(seed: seed) { if staysLeader { $0.leaderWaitNanoseconds = 0 } }
        defer { calm.end() }
        let world = calm.world
        let (host, node) = try calm.leader(of: GroupID(1))
        let answers = Answers()
        func submit(_ fill: (inout RequestBatch) -> Void) {
            var batch = RequestBatch()
            fill(&batch)
            let filled = batch
            host.home?.execute { node.submit(filled, to: answers) }
        }
        let key = Array("{shard}key".utf8)
        let value = [UInt8](repeating: 120, count: 500)
        // Further writes to the same shard force the key to be flushed.
        for number in UInt64(0)..<100 {
            let name = number == 0 ? key : Array("{shard}\(number)".utf8)
            submit { batch in
                name.withUnsafeBytes { name in
                    value.withUnsafeBytes {
                        batch.put(name, $0, tag: number, expiry: number == 0 ? .after(milliseconds: 1_300) : .none)
                    }
                }
            }
            world.run(for: .milliseconds(10))
        }
        guard (0..<100).allSatisfy({ answers.outcomes[$0] == .done }) else {
            throw SimulationViolation("liveness", "writes have no answer: \(answers.outcomes)")
        }
        world.run(for: .milliseconds(310))
        host.diskNanosecondsMax = 2_000_000_000
        submit { batch in key.withUnsafeBytes { batch.get($0, tag: 100) } }
        world.run(for: .milliseconds(5))
        if !staysLeader { host.home?.execute { node.transferLeadership(of: nil, to: nil) { _ in } } }
        world.run(for: .seconds(10))
        let isLeaderStill = try calm.leader(of: GroupID(1)).host === host
        guard isLeaderStill == staysLeader else { throw SimulationViolation("coverage", "another leads than was to") }
        return answers.outcomes[100]
    }
}

/// Scans keys that have expired in an idle cluster, in which no write advances the logged time.
package enum ExpiredScanRun {
    /// The results of scanning and counting at one node.
    package struct Seen: Equatable {
        package var keys: Int?
        package var count: UInt64?

        package init(keys: Int?, count: UInt64?) { (self.keys, self.count) = (keys, count) }
    }

    // SENDABLE: the simulator runs in one thread.
    private final class Found: ReplySink, @unchecked Sendable {
        var written = 0
        var seen: [Seen] = []

        func complete(_ tag: UInt64, _ reply: borrowing Reply) { written += reply.outcome == .done ? 1 : 0 }
    }

    /// Writes 40 keys, of which one has a one-second TTL.
    ///
    /// Just after that key expires, the run scans and counts the keys on every node.
    ///
    /// - Throws: `SimulationViolation` if the cluster does not come up, or accepts no write.
    package static func run(seed: UInt64) throws -> [Seen] {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (host, node) = try calm.leader(of: GroupID(1))
        let found = Found()
        var batch = RequestBatch()
        for number in UInt64(0)..<40 {
            Array("key\(number)".utf8).withUnsafeBytes {
                batch.put($0, $0, tag: number, expiry: number != 7 ? .none : .after(milliseconds: 1_000))
            }
        }
        let filled = batch
        host.home?.execute { node.submit(filled, to: found) }
        calm.world.run(for: .milliseconds(1_150))
        guard found.written == 40 else { throw SimulationViolation("liveness", "\(found.written) writes are done") }
        for (index, host) in calm.cluster.hosts.enumerated() {
            found.seen.append(Seen(keys: nil, count: nil))
            host.home?.execute {
                host.node?.scan(ScanRequest()) { found.seen[index].keys = try? $0.get().rows.count }
                host.node?.count(.linearizable) { found.seen[index].count = try? $0.get() }
            }
        }
        calm.world.run(for: .seconds(1))
        return found.seen
    }
}

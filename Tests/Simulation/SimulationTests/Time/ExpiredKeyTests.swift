import KVBase
import KVNode
import KVRequests
import Testing

@testable import KVClusterSimulation

/// Keys expire in an idle cluster, in which no write advances the logged time.
struct ExpiredKeyTests {
    @Test func `a read that finds a key expired where its leader leads no more is answered by the next`() throws {
        let plain = try ScriptedCluster.plain(seed: 3)
        let leader = try plain.leader(of: GroupID(1))
        let replies = try beginSlowReadOfExpiredKey(at: leader, in: plain)
        plain.tell(leader) { $0.transferLeadership(of: nil, to: nil) { _ in } }
        try plain.run(for: .seconds(10))
        try #require(try plain.leader(of: GroupID(1)) != leader)
        #expect(replies[100]?.outcome == .absent)
    }

    @Test func `a read that finds a key expired where its leader goes on leading waits for nobody else`() throws {
        let plain = try ScriptedCluster.plain(seed: 3) { $0.leaderWaitNanoseconds = 0 }
        let leader = try plain.leader(of: GroupID(1))
        let replies = try beginSlowReadOfExpiredKey(at: leader, in: plain)
        try plain.run(for: .seconds(10))
        try #require(try plain.leader(of: GroupID(1)) == leader)
        #expect(replies[100]?.outcome == .absent)
    }

    /// Makes the leader read a key from its disk before the key's expiry has been logged; the read has tag 100.
    private func beginSlowReadOfExpiredKey(at leader: NodeID, in plain: ScriptedCluster) throws -> ReplyLog {
        let (replies, key, value) = (ReplyLog(), "{shard}key", [UInt8](repeating: 120, count: 500))
        // Further writes to the same shard force the key to be flushed.
        for number in UInt64(0)..<100 {
            let (name, expiry) = number == 0 ? (key, Expiry.after(milliseconds: 1_300)) : ("{shard}\(number)", .none)
            plain.send(RequestBatch(writing: name, value, tag: number, expiry: expiry), at: leader, to: replies)
            try plain.run(for: .milliseconds(10))
        }
        try #require(replies.successes.count { $0.reply.outcome == .done } == 100)
        try plain.run(for: .milliseconds(310))
        plain.cluster.host(leader).diskNanosecondsMax = 2_000_000_000
        plain.send(RequestBatch(reading: key, tag: 100), at: leader, to: replies)
        try plain.run(for: .milliseconds(5))
        return replies
    }

    @Test func `keys that expire where nobody writes are neither listed nor counted by any node`() throws {
        let (plain, replies) = (try ScriptedCluster.plain(seed: 4), ReplyLog())
        var batch = RequestBatch()
        for number in UInt64(0)..<40 {
            Array("key\(number)".utf8).withUnsafeBytes {
                batch.put($0, $0, tag: number, expiry: number != 7 ? .none : .after(milliseconds: 1_000))
            }
        }
        plain.send(batch, at: try plain.leader(of: GroupID(1)), to: replies)
        try plain.run(for: .milliseconds(1_150))
        try #require(replies.successes.count { $0.reply.outcome == .done } == 40)

        let (listed, counted) = (Captured<[Int?]>([]), Captured<[UInt64?]>([]))
        for id in plain.founders {
            plain.tell(id) { node in
                node.scan(ScanRequest()) { listed.value.append(try? $0.get().rows.count) }
                node.count(.linearizable) { counted.value.append(try? $0.get()) }
            }
        }
        try plain.run(for: .seconds(1))
        #expect(listed.value == [39, 39, 39])
        #expect(counted.value == [39, 39, 39])
    }
}

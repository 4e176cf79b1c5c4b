import KVBase
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// A majority is lost for good, and the cluster is recovered from a node that lacks the latest writes.
struct RecoveredVersionTests {
    @Test func `a node that goes on alone gives no version out again that others gave out`() throws {
        let plain = try ScriptedCluster.plain(seed: 5)
        try plain.requireReady()
        let (leader, survivor) = (try plain.leader(of: GroupID(1)), try plain.follower())
        let write = RequestBatch([.put("key")])
        func versions(of request: RequestBatch, times: Int = 1, at id: NodeID) throws -> [UInt64] {
            let replies = ReplyLog()
            for _ in 0..<times {
                plain.send(request, at: id, to: replies)
                try plain.run(for: .milliseconds(50))
            }
            return replies.successes.map(\.reply.version)
        }
        _ = try versions(of: write, times: 3, at: leader)
        for id in plain.founders where id != survivor { plain.cut(id, survivor) }
        let lost = try #require(try versions(of: write, times: 20, at: leader).max())
        #expect(lost > 20)

        plain.permitDataLoss()
        for id in plain.founders { plain.crash(id, .keepAll) }
        try plain.recover(survivor)
        plain.start(survivor)
        try plain.run(for: .seconds(5))
        let next = try versions(of: write, times: 3, at: survivor)
        try #require(next.count == 3)
        #expect(lost < next[0] && next[0] < next[1] && next[1] < next[2], "\(lost), then \(next)")

        plain.crash(survivor, .loseAll)
        plain.start(survivor)
        try plain.run(for: .seconds(5))
        #expect(try versions(of: RequestBatch([.get("key")]), at: survivor) == [next[2]])
        #expect(try versions(of: write, at: survivor) == [next[2] + 1])
    }
}

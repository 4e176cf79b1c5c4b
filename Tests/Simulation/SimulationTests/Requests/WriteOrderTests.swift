import KVBase
import KVNode
import KVRequests
import Testing

@testable import KVClusterSimulation

struct WriteOrderTests {
    @Test func `a client's writes take effect in its order, also while leadership goes from node to node`() throws {
        let plain = try ScriptedCluster.plain(seed: 4)
        for round in 0..<60 {
            let leader = try plain.leader(of: GroupID(1))
            let follower = try #require(plain.founders.first { $0 != leader })
            let (key, replies) = ("key-\(round)", ReplyLog())
            for number in UInt64(1)...40 {
                plain.send(RequestBatch(writing: key, Array("\(number)".utf8), tag: number), at: follower, to: replies)
                if number == 10 { try plain.node(leader).transferLeadership(of: GroupID(1), to: nil) { _ in } }
                try plain.run(for: .microseconds(100 + (round * 37) % 400))
            }
            try plain.run(for: .seconds(2))
            try #require(replies.count == 40, "round \(round)")
            let last = try #require(replies.successes.map(\.tag).max())
            plain.send(RequestBatch(reading: key, tag: 99), at: follower, to: replies)
            try plain.run(for: .seconds(1))
            #expect(replies[99]?.value == Array("\(last)".utf8), "round \(round)")
        }
    }
}

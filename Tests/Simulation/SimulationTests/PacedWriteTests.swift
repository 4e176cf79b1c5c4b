import KVBase
import KVClusterSimulation
import KVNode
import KVReplication
import KVSimulation
import Testing

@testable import KVStorage

struct PacedWriteTests {
    @Test func `a leader with nearly full memtables spreads long writes over time`() throws {
        let placed = try PlacedCluster(seed: 1, nodes: 3, spares: 0) {
            ($0.tablet.memtableBytes, $0.tablet.memoryBudgetBytes) = (16 << 20, 512 << 20)
            $0.group.retainedLogBytes = 1 << 30
        }
        let leader = try placed.leader(of: GroupID(1))
        let tablets = try #require(try placed.node(leader).hostedReplica(of: GroupID(1))).tablets
        let shared = tablets[0].tablet.options.shared
        func millisecondsOfWrites() throws -> [UInt64] {
            try placed.run(for: .milliseconds(300))
            return try (0..<12).map { number in
                let start = placed.world.now
                try placed.put("key-\(number)", String(repeating: "x", count: 160_000), at: leader)
                return (placed.world.now - start) / 1_000_000
            }
        }
        #expect(try millisecondsOfWrites().reduce(0, +) < 60)
        shared.memory.addMemtableBytes(shared.memtableBytesMax / 100 * 95)
        // At 16 MB/s, each write takes 10 ms, except for the first three.
        let paced = try millisecondsOfWrites()
        #expect(paced.reduce(0, +) > 75)
        #expect(paced.allSatisfy { $0 < 40 })
    }
}

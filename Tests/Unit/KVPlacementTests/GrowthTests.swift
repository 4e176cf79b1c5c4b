import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVService
import KVTestSupport
import Testing

extension ModelCluster {
    /// The largest deviation of a node's bytes from the mean, as a fraction of the mean.
    var worstDeviation: Double {
        let mean = Double(3 * shardBytes.reduce(0, +)) / Double(status.nodes.count)
        return status.nodes.map { abs(Double($0.bytes) / mean - 1) }.max() ?? 0
    }
}

@Suite struct GrowthTests {
    /// Starts with three nodes and 1 GB; in each stage, the data grows and nodes join.
    private func grow(through stages: [(nodes: Int, gigabytes: Double)]) throws {
        var cluster = try ModelCluster("---", shards: 16)
        cluster.shardBytes = cluster.shardBytes.map { _ in 1_000_000_000 / 16 }
        cluster.settle()
        var (sent, least) = (0.0, 0.0)
        for (nodes, gigabytes) in stages {
            let factor = gigabytes * 1e9 / Double(cluster.shardBytes.reduce(0, +))
            cluster.shardBytes = cluster.shardBytes.map { UInt64(Double($0) * factor) }
            let added = nodes - cluster.hosts.count
            cluster.add(String(repeating: "-", count: added))
            // Each new node must get within 10 % of its share, and nothing else has to move.
            least += 0.9 * 3 * gigabytes * 1e9 * Double(added) / Double(nodes)
            for _ in 0..<3 {
                cluster.settle(every: 600 * second, cycles: 10_000)
                sent += Double(cluster.sentBytes)
            }
            #expect(cluster.steps.isEmpty && cluster.status.waiting.isEmpty)
            #expect(cluster.worstDeviation <= 0.1, "\(nodes) nodes")
            #expect(cluster.shardBytes.allSatisfy { $0 <= 8 * gibibyte })
        }
        print(
            "\(cluster.hosts.count) nodes, \(cluster.shardBytes.count) shards, \(cluster.status.groups.count) groups:"
                + " the driver sent \((sent / least * 1_000).rounded() / 1_000) times the least possible bytes"
        )
        #expect(sent <= 1.3 * least)
    }

    @Test func `growing to 14 nodes and 600 GB sends little more than the new nodes need`() throws {
        try grow(through: [(4, 10), (7, 50), (10, 200), (14, 600)])
    }

    @Test func `many groups are divided a few at a time`() throws {
        var cluster = try ModelCluster("---", shards: 512, perGroup: 8)
        cluster.settle()
        cluster.settings.shardsPerGroup = 4
        for _ in 0..<8 {
            cluster.cycle()
            #expect(cluster.last.commands.count <= 32 && cluster.state.moves.count <= 128)
        }
        #expect(cluster.status.groups.map(\.shards.count) == Array(repeating: 4, count: 128))
    }

    @Test(.long) func `growing to 100 nodes and 30 TB sends little more than the new nodes need`() throws {
        try grow(through: [
            (4, 10), (5, 30), (7, 100), (12, 300), (20, 1_000), (21, 2_000), (35, 4_000), (50, 8_000), (75, 16_000),
            (100, 30_000),
        ])
    }
}

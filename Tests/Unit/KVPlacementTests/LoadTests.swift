import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVService
import Testing

@Suite struct LoadTests {
    /// A default cluster in which the key of rank n gets 1 / n of the first key's requests.
    private func skewed(nodes: Int = 6, seed: UInt64, rate: Double = 20_000) throws -> ModelCluster {
        var cluster = try ModelCluster(String(repeating: "-", count: nodes), shards: 16, seed: seed)
        cluster.settle()
        cluster.steps = []
        for rank in 1...3_000 {
            let shard = ShardID(UInt32(cluster.dice.next() % UInt64(cluster.shardBytes.count)))
            cluster.shardLoads[shard, default: 0] += rate / 8.6 / Double(rank)
        }
        return cluster
    }

    private func run(_ cluster: inout ModelCluster, minutes: Int, noise: Double = 0) {
        let loads = cluster.shardLoads
        for _ in 0..<(minutes * 6) {
            for (shard, load) in loads.sorted(by: { $0.key < $1.key }) {
                cluster.shardLoads[shard] = load * (1 + Double.random(in: -noise...noise, using: &cluster.dice))
            }
            cluster.cycle(after: 10 * second)
        }
        cluster.shardLoads = loads
    }

    /// The loads of the busiest node and the busiest group, as multiples of the nodes' mean.
    private func peaks(_ cluster: ModelCluster) -> (node: Double, group: Double) {
        let mean = cluster.shardLoads.values.reduce(0, +) / Double(cluster.hosts.count)
        let groups = Dictionary(cluster.shardLoads.map { (cluster.group(of: $0), $1 / mean) }, uniquingKeysWith: +)
        let nodes = Dictionary(groups.map { (cluster.leaders[$0], $1) }, uniquingKeysWith: +)
        return (nodes.values.max() ?? 0, groups.values.max() ?? 0)
    }

    /// On six nodes, seeds 2 and 22 need overlapping sets of replicas, and 34 and 95 need new figures after dividing.
    @Test(arguments: [4, 5, 6, 7], [UInt64(1), 2, 3, 22, 34, 95])
    func `skewed load is even after five minutes, and no leader returns when it ends`(nodes: Int, seed: UInt64) throws {
        var cluster = try skewed(nodes: nodes, seed: seed)
        run(&cluster, minutes: 5, noise: 0.05)
        let peak = peaks(cluster)
        #expect(peak.node <= max(1.25, peak.group * 1.02), "\(cluster.explanations)")
        #expect(cluster.sentBytes == 0)
        (cluster.shardLoads, cluster.steps) = ([:], [])
        for _ in 0..<7 { cluster.cycle(after: 600 * second) }
        #expect(cluster.steps.isEmpty)
    }

    @Test(arguments: [false, true], UInt64(1)...3)
    func `noisy load lets the driver rest, unless it chases the load`(hasBug: Bool, seed: UInt64) throws {
        var cluster = try skewed(seed: seed)
        cluster.plantedBugs = hasBug ? [.chasesLoad] : []
        let activeMinutes = (0..<60).filter { _ in
            cluster.steps = []
            run(&cluster, minutes: 1, noise: 0.3)
            return !cluster.steps.isEmpty
        }
        // At most, the driver needs to divide the group, balance the load, and make one correction.
        #expect((activeMinutes.count > 4) == hasBug, "\(activeMinutes)")
    }

    @Test func `the only group of a busy cluster is not reported as hot`() throws {
        var cluster = try skewed(nodes: 3, seed: 1)
        run(&cluster, minutes: 2)
        #expect(cluster.steps.isEmpty && !cluster.explanations.contains("kvctl hot"))
    }

    @Test func `light load and short bursts move nothing`() throws {
        var cluster = try skewed(seed: 1, rate: 400)
        run(&cluster, minutes: 3)
        cluster.shardLoads[ShardID(0)] = 50_000
        for _ in 0..<4 { cluster.cycle(after: 10 * second) }
        cluster.shardLoads = [:]
        run(&cluster, minutes: 2)
        #expect(cluster.steps.isEmpty)
    }

    @Test func `a dominant group gets a node to itself, and the status names it`() throws {
        var cluster = try skewed(nodes: 5, seed: 1)
        for shard in [ShardID(3), ShardID(9)] {
            let usual = cluster.shardLoads.updateValue(10_000, forKey: shard)
            run(&cluster, minutes: 13)
            #expect(peaks(cluster).node <= peaks(cluster).group * 1.06)
            #expect(cluster.explanations.contains("group \(cluster.group(of: shard)) alone had"))
            cluster.shardLoads[shard] = usual
        }
    }
}

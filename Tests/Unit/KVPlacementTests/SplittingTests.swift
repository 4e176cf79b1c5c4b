import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVService
import Testing

@Suite struct SplittingTests {
    private func cluster(nodes: Int) throws -> ModelCluster {
        var cluster = try ModelCluster(String(repeating: "-", count: nodes), shards: 16)
        cluster.settle()
        return cluster
    }

    /// Four nodes, whose shards have all just grown far above the limit.
    private func oversized() throws -> ModelCluster {
        var cluster = try cluster(nodes: 4)
        (cluster.shardBytes, cluster.steps) = (cluster.shardBytes.map { $0 * 20 }, [])
        return cluster
    }

    @Test(arguments: ["---", "abc"])
    func `a default cluster grows to six nodes without a split`(zones: String) throws {
        var cluster = try ModelCluster(zones, shards: 16)
        for zone in zones {
            cluster.add(String(zone))
            cluster.settle()
        }
        #expect(cluster.shardBytes.count == 16)
    }

    @Test(arguments: ["---", "abc"], [(0, 1_024), (3, 1_024), (20, gibibyte), (0, gibibyte)] as [(Int, UInt64)])
    func `a default cluster grows to twelve even nodes`(zones: String, pace: (cycles: Int, bytes: UInt64)) throws {
        var cluster = try ModelCluster(zones, shards: 16)
        cluster.shardBytes = cluster.shardBytes.map { _ in pace.bytes }
        for zone in zones + zones + zones {
            cluster.add(String(zone))
            for _ in 0..<pace.cycles { cluster.cycle() }
        }
        cluster.settle(cycles: 150)
        #expect(cluster.shardBytes.count == 32)
        #expect(cluster.status.nodes.allSatisfy { $0.bytes == 4 * pace.bytes && $0.leaders <= 3 })
    }

    @Test func `a new cluster splits before it drops replicas, and so sends nothing`() throws {
        let cluster = try cluster(nodes: 12)
        #expect(cluster.splitCount == 16 && cluster.sentBytes == 0 && cluster.worstDeviation == 0)
    }

    @Test func `the plan lists the splits with their reason`() throws {
        var cluster = try cluster(nodes: 6)
        cluster.add("-")
        cluster.observe()
        let plan = cluster.driver.forecast(cluster.situation)
        #expect(plan.steps.count { $0.kind == "split" && $0.text.contains("7 nodes need smaller shards") } == 16)
        #expect(plan.result.isAtRest)
    }

    @Test func `a shard is split after ten minutes above the limit, and its halves move nothing`() throws {
        var cluster = try cluster(nodes: 6)
        cluster.shardBytes = (0..<16).map { ($0 < 9 ? 9 : 8) * gibibyte }
        for interval in [1, 599 * second] { cluster.settle(every: interval) }
        #expect(cluster.shardBytes.count == 16 && cluster.explanations.contains("will be split after 10 min"))
        cluster.settle(every: 600 * second)
        #expect(cluster.splitCount == 9 && cluster.steps.count == 9)
        #expect(cluster.steps[0].text.hasSuffix("shard 0 has 9.0 GiB, and placement.split_size is 8.0 GiB"))
    }

    @Test(arguments: 0..<4)
    func `nothing is split without spare nodes, or against the operator's wish`(variant: Int) throws {
        var cluster = try variant == 0 ? cluster(nodes: 3) : oversized()
        if variant == 0 { cluster.settings.splitBytes = 1 }
        if variant == 1 { cluster.settings.splitBytes = 0 }
        if variant == 2 { cluster.settings.divide = .never }
        if variant == 3 { try cluster.order(.pause) }
        cluster.cycle()
        #expect(cluster.last.commands.isEmpty)
    }

    @Test func `a node cleans one split at a time, and the halves stay until they are clean`() throws {
        var cluster = try oversized()
        cluster.cleaningCycles = .max
        for _ in 0..<5 { cluster.cycle() }
        try #require(cluster.splitCount == 1)
        #expect(cluster.situation.refusalOfSplit(ShardID(16))?.contains("still being cleaned") == true)
        cluster.add("--")
        for _ in 0..<30 { cluster.cycle() }
        #expect(cluster.sentBytes > 0)
        #expect(cluster.steps.count { $0.group == cluster.steps[0].group && $0.kind != .lead } == 1)
    }

    @Test func `reports from before a split do not count as clean`() throws {
        var cluster = try oversized()
        cluster.cycle()
        cluster.apply(.shardSplit(cut: try #require(cluster.state.plannedSplit).cut))
        #expect(cluster.driver.status(cluster.situation).steps.isEmpty)
    }

    @Test func `a split needs room for a copy of the shard`() throws {
        var cluster = try oversized()
        for node: UInt64 in 1...2 { (cluster[node].usedBytes, cluster[node].capacityBytes) = (281 << 30, 300 << 30) }
        cluster.settle()
        let refusal = try #require(cluster.situation.refusalOfSplit(ShardID(0)))
        #expect(refusal.contains("needs 20.0 GiB of free space"))
        #expect(
            cluster.splitCount == 0 && cluster.status.waiting.contains { $0.isBlocked && $0.text.hasSuffix(refusal) }
        )
    }

    @Test(arguments: [0, 1_000])
    func `a huge slot stops the splits of its shard, also under a new driver`(slot: Int) throws {
        var cluster = try cluster(nodes: 4)
        cluster.largeSlots[slot] = 9 * gibibyte
        cluster.shardBytes[0] += 9 * gibibyte
        for _ in 0..<2 {
            for _ in 0..<4 { cluster.settle(every: 600 * second) }
            #expect(cluster.shardBytes.count == 17)
            #expect(cluster.explanations.contains("shard \(slot == 0 ? 0 : 16) will not be split further"))
            cluster.restartDriver()
        }
    }

    @Test(arguments: [4, 9, 40] as [UInt64])
    func `an etcd keyspace causes no split, and is not taken for a huge key`(gibibytes: UInt64) throws {
        var cluster = try cluster(nodes: 6)
        (cluster.hasKeyspace, cluster.largeSlots[0]) = (true, gibibytes * gibibyte)
        cluster.shardBytes[0] += gibibytes * gibibyte
        for _ in 0..<4 { cluster.settle(every: 600 * second) }
        #expect(cluster.shardBytes.count == 16 && !cluster.explanations.contains("split"))

        // The shard's ordinary keys still count.
        cluster.shardBytes[0] += 9 * gibibyte
        for _ in 0..<4 { cluster.settle(every: 600 * second) }
        #expect(cluster.shardBytes.count == 17 && !cluster.explanations.contains("split"))
    }

    @Test func `unequal shards are split until the nodes are even`() throws {
        var cluster = try ModelCluster("----", shards: 4)
        cluster.settings.splitBytes = 100 * gibibyte
        cluster.shardBytes = [70, 10, 10, 10].map { $0 * gibibyte }
        for _ in 0..<6 { cluster.settle(every: 600 * second) }
        #expect(cluster.splitCount == 0 && cluster.worstDeviation <= 0.1)
    }

    @Test func `the alarm names a split whose group is down`() throws {
        var cluster = try oversized()
        cluster.cycle()
        cluster.down = Set(cluster.state.nodes(of: cluster.group(of: ShardID(0))).prefix(2))
        cluster.observe()
        for _ in 0..<11 { cluster.cycle() }
        #expect(cluster.last.problems[.stuck]?.hasPrefix("the split of shard 0 cannot finish") == true)
    }
}

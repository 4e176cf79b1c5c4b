import KVBase
import KVController
import KVPlacement
import KVRequests
import Testing

@Suite struct PropertyTests {
    @Test(arguments: UInt64(1)...40)
    func `after random events the driver comes to rest with complete groups, and stays there`(seed: UInt64) throws {
        var dice = Dice(seed: seed)
        let letters = Array(["-", "abc", "ab", "abcd-"][Int(seed % 4)])
        func zone() -> String { String(letters[Int.random(in: letters.indices, using: &dice)]) }
        let founders = (0..<Int.random(in: 3...8, using: &dice)).map { _ in zone() }.joined()
        var cluster = try ModelCluster(founders, shards: 16, seed: seed)
        cluster.settings.repairAfterNanoseconds = 3 * second
        if seed % 3 == 0 { cluster.shardBytes = cluster.shardBytes.map { _ in dice.next() % (8 * gibibyte) } }
        cluster.restartDriver()
        for _ in 0..<40 {
            let node = try #require(cluster.state.voters.randomElement(using: &dice))
            switch dice.next() % 16 {
            case 0, 1: cluster.add(zone())
            case 2, 3: cluster.down = [node]
            case 4: cluster.down = []
            case 5: cluster.restartDriver()
            case 6: try? cluster.order(.drain(node))
            case 7 where cluster.state.voters.count > 3: cluster.apply(.nodeRemoved(node))
            case 8: try cluster.order(.turnOn(replicas: dice.next() % 3 == 0 ? 5 : 3))
            default: break
            }
            cluster.cycle()
        }
        cluster.down = []
        for node in cluster.state.voters { try cluster.order(.cancelDrain(node)) }
        // A driver keeps its weights across splits, whereas a new one measures slightly different weights.
        var shardCount: Int
        repeat {
            shardCount = cluster.shardBytes.count
            if shardCount > 16 { cluster.restartDriver() }
            for _ in 0..<3 { cluster.settle(every: 600 * second) }
        } while cluster.shardBytes.count > shardCount
        let (status, nodes) = (cluster.status, cluster.status.nodes)
        #expect(status.waiting.isEmpty && !nodes.contains(where: \.isDraining))
        #expect(status.controllers.count == cluster.state.placement?.controllerVoters(forNodes: nodes.count))
        func zoneCount(_ ids: [String]) -> Int {
            Set(nodes.filter { ids.contains($0.id) }.map { $0.zone.isEmpty ? "\($0.id)" : $0.zone }).count
        }
        for ids in status.groups.map(\.nodes) + [status.controllers] {
            #expect(zoneCount(ids) == min(ids.count, zoneCount(nodes.map(\.id))))
        }
        #expect(Set(status.groups.map(\.nodes.count)) == [min(status.replicas, nodes.count)])
        cluster.restartDriver()
        for _ in 0..<2 {
            cluster.cycle(after: 600 * second)
            #expect(cluster.status.isAtRest)
        }
    }

    /// Each shard grows by flushes and shrinks by a compaction, with its own period of 10 minutes to 3 hours.
    @Test(arguments: [(4, 60), (200, 200), (8_192, 2_048)] as [(UInt64, UInt64)])
    func `nothing moves in 24 hours of swinging sizes`(liveMebibytes: UInt64, swingMebibytes: UInt64) throws {
        var cluster = try ModelCluster.settled("-------")
        cluster.settings.splitBytes = 12 * gibibyte
        var dice = Dice(seed: liveMebibytes)
        let periods = cluster.shardBytes.map { _ in UInt64.random(in: 10...180, using: &dice) }
        for minute in stride(from: UInt64(0), to: 24 * 60, by: 2) {
            cluster.shardBytes = periods.map { (liveMebibytes + swingMebibytes * (minute % $0) / $0) << 20 }
            // A lagging compaction briefly doubles one shard's size.
            cluster.shardBytes[Int(dice.next() % 48)] *= 2
            if minute % 180 == 0 { cluster.restartDriver() }
            cluster.cycle(after: 120 * second)
        }
        #expect(cluster.steps.isEmpty)
    }

    @Test func `4,096 shards spread over 100 nodes with little movement, and survive a lost node`() throws {
        var cluster = try ModelCluster(String(repeating: "abc", count: 10), shards: 4_096)
        cluster.slowness = 1
        cluster.settle()
        #expect(cluster.sentBytes == 0)
        cluster.add(String(repeating: "abc", count: 23) + "a")
        cluster.settle()
        let share = 3 * 4_096.0 / 100
        #expect(cluster.status.nodes.allSatisfy { abs(Double($0.bytes / gibibyte) / share - 1) <= 0.1 })
        #expect(Double(cluster.sentBytes / gibibyte) <= 1.1 * 70 * share)
        #expect(cluster.leaderCounts.allSatisfy { (5...6).contains($0) })
        let lost = cluster.status.nodes[0]
        cluster.down = [NodeID(reported: lost.id)]
        cluster.settle(every: 600 * second)
        #expect(cluster.sentBytes == lost.bytes)
        #expect(Set(cluster.status.groups.map { cluster.zones(of: $0.nodes) }) == ["abc"])
    }
}

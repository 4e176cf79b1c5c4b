import KVAdminModel
import KVBase
import KVRequests
import KVService
import KVShard
import Testing

@testable import KVOperations
@testable import KVRouting

private let second: UInt64 = 1_000_000_000

@Suite struct `counting the samples of nodes` {
    private func log(_ samples: [(count: Int, key: String, address: String)], at time: UInt64) -> SampleLog {
        var log = SampleLog(at: 0)
        for (count, key, address) in samples {
            let sample = SampleLog.Sample(at: time, from: ClientLabel(.resp, address: address))
            for _ in 0..<count { Array(key.utf8).withUnsafeBytes { log.append(sample, key: $0) } }
        }
        return log
    }

    private func report(_ logs: [SampleLog], at now: UInt64) throws -> HotKeys {
        var all = NodeTraffic()
        for log in logs {
            all.add(try NodeTraffic(decoding: NodeTraffic(log, seconds: 10, now: now) { _ in ShardID(3) }.encoded))
        }
        return all.report(count: 10, shard: { _ in ShardID(3) }, owner: { _ in (GroupID(2), nil) })
    }

    @Test func `the rates of all nodes add up, and fade with the window`() throws {
        let logs = [
            log([(100, "hot", "a:1"), (3, "rare", "a:1")], at: 15 * second),
            log([(50, "hot", "b:1"), (47, "warm", "b:1")], at: 15 * second),
        ]
        let found = try report(logs, at: 20 * second)
        #expect(found.keys.map(\.keyUtf8) == ["hot", "warm"])
        #expect(found.keys.first?.load == .init(readsPerSecond: 960, writesPerSecond: 0, share: 0.75, samples: 150))
        #expect(found.shards.map(\.load.perSecond) == [1_280] && found.shards.first?.group == "2")
        #expect(try report(logs, at: 26 * second).load.samples == 0)
    }

    @Test func `a node that has just started divides by its own lifetime`() throws {
        let found = try report([log([(10, "k", "a:1")], at: second)], at: 2 * second)
        #expect(found.windowMs == 2_000 && found.load.perSecond == 320)
    }

    @Test func `quiet keys with one tag show as a slot, and short connections as a host`() throws {
        let tagged = (0..<60).map { (count: 1, key: "{user}\($0)", address: "[::1]:\($0)") }
        let others = (0..<300).map { (count: 2, key: "other\($0)", address: "b:1") }
        let found = try report([log(tagged + others + [(40, "k", "[::1]:999")], at: second)], at: 10 * second)
        #expect(found.keys.map(\.keyUtf8) == ["k"] && found.slots.first?.keyUtf8?.hasPrefix("{user}") == true)
        #expect(found.clients.map(\.address) == ["b:1", "[::1]:*", "[::1]:999"])
    }
}

@Suite struct `the alarm for a hot slot` {
    /// Simulates periods in which `hot` of every ten writes go to slot 7, and returns the percentage found in each.
    private func percents(_ periods: [(writes: Int, hot: Int)], _ operation: Operation = .put) -> [Int?] {
        var (load, batch) = (SlotLoad(), RequestBatch())
        batch.get(.empty, tag: 0)
        var item = batch.items[0]
        item.operation = operation
        load.review(at: 0)
        return periods.enumerated().map { number, period in
            var index = 0
            while index < period.writes {
                item.slot = Slot(rawValue: index % 20 < 2 * period.hot ? 7 : UInt16(100 + index % 1_000))
                load.count(item)
                index += 1
            }
            load.review(at: UInt64(number + 1) * SlotLoad.periodNanoseconds)
            #expect(load.finding.map(\.slot.rawValue) ?? 7 == 7)
            return load.finding?.percent
        }
    }

    @Test func `is raised if the load lasts, and cleared only well below the threshold`() {
        let found = percents([(30_000, 6), (30_000, 6), (30_000, 6), (21_000, 5), (30_000, 4)], .program)
        #expect(found == [nil, nil, 60, 50, nil])
    }

    @Test func `is not raised by a quiet node, by spread load or by the coordinator's slot`() {
        #expect(percents(Array(repeating: (1_000, 10), count: 3)) == [nil, nil, nil])
        #expect(percents(Array(repeating: (30_000, 5), count: 3), .program) == [nil, nil, nil])
        #expect(percents(Array(repeating: (30_000, 10), count: 3), .coordinated) == [nil, nil, nil])
    }
}

@Suite struct `planning a scan for big keys` {
    private func assign(_ plan: inout ScanPlan, at now: UInt64 = 0) -> [ScanPlan.Assignment] {
        plan.assign(at: now) { _ in ScanPlan.Replicas(nodes: [NodeID(1), NodeID(2), NodeID(3)], leader: NodeID(1)) }
    }

    @Test func `each follower reads one shard at a time`() throws {
        var plan = ScanPlan(try #require(ShardRanges(initialCount: 3)))
        #expect(assign(&plan).map(\.node.rawValue) == [2, 3] && assign(&plan).isEmpty)
        plan.stepped(ShardID(1), to: nil)
        #expect(assign(&plan) == [.init(shard: ShardID(2), node: NodeID(3), cursor: SpaceCursor())])
        #expect(plan.finishedCount == 1 && !plan.isFinished)
    }

    @Test func `both halves of a split continue where their shard was`() throws {
        var plan = ScanPlan(try #require(ShardRanges(initialCount: 2)))
        let newer = try #require(ShardRanges(initialCount: 2, cuts: [100, 9_000]))
        _ = assign(&plan)
        plan.stepped(ShardID(0), to: nil)
        plan.follow(newer)
        #expect(plan.shardCount == 3 && plan.finishedCount == 2 && assign(&plan).isEmpty)
        plan.stepped(ShardID(1), to: SpaceCursor(key: [9]))
        plan.follow(newer)
        let steps = assign(&plan)
        #expect(steps.map(\.shard.rawValue) == [1, 3] && steps.allSatisfy { $0.cursor.key == [9] })
    }

    @Test func `other replicas continue at the cursor, and a shard that none can read is named`() throws {
        var (plan, tried) = (ScanPlan(try #require(ShardRanges(initialCount: 1))), [UInt64]())
        _ = assign(&plan)
        plan.stepped(ShardID(0), to: SpaceCursor(key: [9]))
        for tenth in 0..<UInt64(70) {
            for step in assign(&plan, at: tenth * second / 10) {
                #expect(step.cursor.key == [9])
                tried.append(step.node.rawValue)
                plan.failed(step, because: "down")
            }
        }
        #expect(tried == (0..<5).flatMap { _ in [2, 3, 1] as [UInt64] } && plan.isFinished && plan.finishedCount == 0)
        #expect(plan.missing == [ShardID(0): "node 1: down. node 2: down. node 3: down"])
    }
}

import KVBase
import KVRequests
import Testing

@testable import KVShard

@Suite struct `the rules of rounds` {
    private let shards = RoundBench()
    private let first = RoundID(generation: 1, counter: 1)
    private let second = RoundID(generation: 1, counter: 2)
    private let lock = RoundCommand.Step.lock([Slot(key: Array("b".utf8))], RowQuery())

    private func writes(_ fill: (inout RequestBatch) -> Void) -> WriteSet {
        var set = WriteSet(time: 1_000, revision: 1, secret: 0)
        set.requests.append(lengthPrefixed: RequestBatch(fill).bytes)
        return set
    }

    private func decision(_ writes: WriteSet?) -> RoundCommand.Step {
        .decide([.init(shard: ShardID(1), group: GroupID(2), index: 5, writes: writes)])
    }

    @Test func `a lock refuses writes to its slot alone, even after a restart`() throws {
        try shards.log(first, lock)
        shards.restart()
        #expect(try shards.write { $0.put("{b}x", "1") }.code == .moving)
        #expect(try shards.write { $0.clear(.all, .ofCoordinator, tag: 0) }.code == .moving)
        #expect(try shards.write { $0.put("{c}x", "1") }.code == nil)
        try shards.log(first, .finish(nil))
        #expect(try shards.write { $0.put("{b}x", "1") }.code == nil)
    }

    @Test func `a shard takes one round at a time, and never an older one`() throws {
        try shards.log(first, lock)
        #expect(try shards.log(second, lock).reply.outcome == .conditionFailed)
        try shards.log(first, .finish(nil))
        #expect(try shards.log(first, lock).reply.outcome == .absent)
        #expect(try shards.log(second, lock).reply.outcome == .done)
    }

    @Test func `a repeated finish writes once`() throws {
        try shards.log(first, lock)
        for _ in 0..<2 { try shards.log(first, .finish(writes { $0.increment("b") })) }
        #expect(try shards.bench.get("b")?.value == Array("1".utf8))
    }

    @Test func `a finish without its locks unlocks, writes nothing and says so`() throws {
        try shards.log(first, lock)
        #expect(try shards.log(first, .finish(writes { $0.increment("c") })).code == .conflict)
        #expect(try shards.bench.get("c")?.outcome == .absent)
        #expect(try shards.write { $0.put("b", "1") }.code == nil)
    }

    @Test func `a write set runs at the time of its lock`() throws {
        try shards.write { $0.put("b", "kept", .none, .after(milliseconds: 10)) }
        try shards.log(first, lock)
        shards.bench.time += 500
        try shards.log(first, .finish(writes { $0.expire("b", .none) }))
        #expect(try shards.bench.get("b")?.value == Array("kept".utf8))
    }

    @Test(arguments: [true, false]) func `parts are removed whether or not their round commits`(commits: Bool) throws {
        var set = writes { $0.put("b", "in two parts") }
        let bytes = exchange(&set.requests, with: [])
        set.partCount = 2
        try shards.log(first, lock)
        for _ in 0..<2 { try shards.log(first, .part(number: 0, Array(bytes[..<9]))) }
        try shards.log(first, .part(number: 1, Array(bytes[9...])))
        try shards.log(first, .finish(commits ? set : nil))
        #expect(try shards.bench.get("b")?.value == (commits ? Array("in two parts".utf8) : nil))
        #expect(!shards.stores[0].rows.keys.contains { $0.starts(with: RoundRows.partPrefix) })
    }

    @Test func `the first of decide and resolve settles a round`() throws {
        let set = writes { $0.put("a", "1") }
        #expect(try shards.log(RoundID(), .begin).reply.version == 1)
        #expect(try shards.log(first, decision(set)).reply.outcome == .done)
        #expect(try shards.log(first, .resolve(ShardID(1))).reply.value == RoundRows.encode(first, set))
        #expect(try shards.log(second, .resolve(ShardID(1))).reply.value == nil)
        #expect(try shards.log(second, decision(set)).reply.outcome == .absent)
    }

    @Test func `a new generation closes the rounds of the old one`() throws {
        try shards.log(RoundID(), .begin)
        #expect(try shards.log(RoundID(generation: 40), .begin).reply.version == 41)
        #expect(try shards.log(first, decision(nil)).reply == OwnedReply(.absent, version: 41))
    }
}

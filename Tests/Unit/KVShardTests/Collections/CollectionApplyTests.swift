import KVBase
import KVRequests
import KVShard
import KVStorage
import Testing

extension RequestBatch {
    fileprivate mutating func command(_ command: CollectionCommand, _ line: String, _ more: [String] = []) {
        collection(command, (line.split(separator: " ").map(String.init) + more).map { Array($0.utf8) }, tag: 0)
    }
}

extension Answer {
    fileprivate var number: Int64? { try? CollectionResult(reply).integer }
}

private func members(_ count: Int) -> [String] { (0..<count).map { "member\($0)" } }

@Suite struct CollectionApplyTests {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>

    init() { bench = ApplyBench([store]) }

    private var pageCount: Int { store.rows.keys.count { $0[0] > TabletRows.userPrefix } }

    /// Runs one collector round, and returns the entry payload that removes the orphaned pages.
    private func orphans() throws -> [UInt8] {
        var (collector, entry) = (Collector(), EntryBuilder())
        let shard = try #require(bench.applier[ShardID(0)]).pin()
        for orphan in try collector.step(shard) { entry.append(orphan, shard: ShardID(0), epoch: bench.epoch) }
        return entry.take()
    }

    @Test func `a replica that reads the disk on a worker ends with the same rows, hash and replies`() throws {
        let coldStore = MemoryRowStore()
        coldStore.change { $0.everyKeyIsCold = true }
        let cold = ApplyBench([coldStore])
        for round in 0..<4 {
            let payload = bench.payload { batch in
                batch.command(.sadd, "{k}set", members(300))
                batch.command(.spop, "{k}set 40")
                batch.put("{k}weight-member\(round)", "-1")
                batch.command(.sort, "{k}set BY {k}weight-* STORE {k}list")
                batch.rename("{k}list", "{k}copy", .keepsSource)
                batch.transaction { $0.command(.lpop, "{k}copy 2") }
            }
            #expect(try bench.apply(payload) == cold.apply(payload))
        }
        #expect(bench.blocks == 0 && cold.blocks >= 4)
        #expect(store.rows == coldStore.rows && store.mark == coldStore.mark)
    }

    @Test(arguments: [false, true])
    func `remembered pages spare the reads, and change neither rows nor replies`(isCold: Bool) throws {
        let cachingStore = MemoryRowStore()
        cachingStore.change { ($0.remembered, $0.everyKeyIsCold) = ([:], isCold) }
        let caching = ApplyBench([cachingStore])
        for round in 0..<6 {
            let payload = bench.payload { batch in
                batch.command(.sadd, "{k}set", members(300))
                batch.command(.spop, "{k}set \(round.isMultiple(of: 2) ? 290 : 30)")
                batch.command(.rpush, "{k}list", members(200))
                batch.command(.hset, "{k}hash field", [String(repeating: "\(round)", count: 3_000 + round * 400)])
                batch.transaction(.allOrNothing) {
                    $0.command(.lpop, "{k}list 100")
                    $0.increment("{k}list")
                }
                if round == 3 { batch.delete("{k}list") }
            }
            #expect(try bench.apply(payload) == caching.apply(payload))
        }
        #expect(store.rows == cachingStore.rows && store.mark == cachingStore.mark)
        #expect(cachingStore.state.withLock { $0.reads } < store.state.withLock { $0.reads })
    }

    @Test func `a command with much work leaves the event loop, and later commands of its entry still follow it`()
        throws
    {
        let answers = try bench.run { batch in
            batch.command(.sadd, "{k}a", members(20_000))
            batch.command(.sunionstore, "{k}b {k}a")
            batch.delete("{k}a")
            batch.command(.srem, "{k}b member7")
        }
        #expect(bench.blocks == 1)
        #expect(answers.map(\.number) == [20_000, 20_000, nil, 1])
    }

    @Test func `SORT sees the keys that blind writes of its own entry changed`() throws {
        let answers = try bench.run { batch in
            batch.command(.rpush, "{k}list a b")
            batch.put("{k}a", "2")
            batch.put("{k}b", "1")
            batch.command(.sort, "{k}list BY {k}*")
        }
        #expect(try CollectionResult(answers[3].reply) == .list([.bytes([0x62]), .bytes([0x61])]))
    }

    @Test func `a transaction that fails leaves neither elements nor pages`() throws {
        let answers = try bench.run { batch in
            batch.command(.rpush, "{k}list a")
            batch.transaction(.allOrNothing) {
                $0.command(.lset, "{k}list 0 b")
                $0.command(.rpush, "{k}list", members(500))
                $0.increment("{k}list")
            }
            batch.command(.lrem, "{k}list 0 a")
        }
        #expect(answers[1].code == .wrongType)
        #expect(answers[2].number == 1)
        #expect(store.rows.isEmpty)
    }

    @Test(arguments: [300, 20_000])
    func `the collector removes a deleted collection, and spares a renamed one`(count: Int) throws {
        try bench.run { $0.command(.sadd, "{k}kept", members(count)) }
        let kept = pageCount
        try bench.run { batch in
            batch.command(.sadd, "{k}doomed", members(count))
            batch.rename("{k}kept", "{k}doomed")
        }
        #expect(pageCount > kept)
        let removal = try orphans()
        #expect(try bench.apply(removal).map(\.reply.outcome) == [.done])
        #expect(pageCount == kept)
        #expect(try bench.apply(removal).map(\.reply.outcome) == [.absent])
        #expect(try orphans().isEmpty)
        #expect(try bench.run { $0.command(.srem, "{k}doomed", members(count)) }[0].number == Int64(count))
    }

    @Test func `clearing a shard removes pages too, also those of the same entry`() throws {
        try bench.run { $0.command(.sadd, "a", members(300)) }
        try bench.run { batch in
            batch.command(.sadd, "a", members(400))
            batch.clear(Slot(rawValue: 0), tag: 0)
        }
        #expect(store.rows.isEmpty)
    }

    @Test func `the sweeper finds expired fields, and a hash ends with its last field`() throws {
        try bench.run { batch in
            batch.command(.hset, "h a 1 b 2")
            batch.command(.hpexpire, "h 10 FIELDS 1 a")
            batch.command(.hpexpire, "h 20 FIELDS 1 b")
        }
        #expect(try SweepBench.sweep(store, at: bench.time + 9).operations == [])
        #expect(try SweepBench.sweep(store, at: bench.time + 10).operations == [.collectionWrite])
        #expect(try SweepBench.sweep(store, at: bench.time + 20).operations == [.sweep])
        bench.time += 20
        #expect(try bench.run { $0.put("h", "text", .absent) }[0].reply.outcome == .done)
    }
}

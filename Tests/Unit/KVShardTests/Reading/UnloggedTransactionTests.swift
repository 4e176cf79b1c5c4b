import KVBase
import KVRequests
import KVShard
import Testing

extension ApplyBench {
    /// Runs a read-only transaction as the leader would.
    ///
    /// The answer is nil if the read must wait for the disk, or for the time to be logged.
    fileprivate func unlogged(
        wallTime: UInt64? = nil,
        memoryOnly: Bool = false,
        by reader: ShardReader<Store>? = nil,
        _ fill: (inout RequestBatch) -> Void
    ) throws -> (Answer?, ShardReader<Store>.Progress) {
        var batch = RequestBatch()
        batch.transaction(.allOrNothing, fill)
        #expect(!batch.items[0].isWrite)
        var answer: Answer?
        let reader = try reader ?? #require(applier[ShardID(0)]).reader
        let progress = try batch.bytes.withUnsafeBytes { bytes in
            try reader.read(
                try Request(bytes),
                loggedTime: applier.loggedTime,
                wallTime: wallTime ?? applier.loggedTime,
                memoryOnly: memoryOnly
            ) { answer = Answer(ordinal: 0, reply: OwnedReply(copying: $0), code: $0.error?.code) }
        }
        #expect((answer != nil) == (progress == .answered))
        return (answer, progress)
    }
}

@Suite struct UnloggedTransactionTests {
    @Test func `an unlogged transaction answers what the same transaction answers in the log`() throws {
        var randomness = SystemRandomNumberGenerator()
        let bench = ApplyBench([MemoryRowStore()])
        try bench.run { batch in
            for place in 0..<6 { batch.put("{k}\(place)", "v\(place)") }
            batch.put("{k}mortal", "v", .none, .at(milliseconds: 1_500))
            batch.put("{k}dead", "v", .none, .at(milliseconds: 900))
        }
        let names = (0..<8).map { "{k}\($0)" } + ["{k}mortal", "{k}dead"]
        let conditions: [Condition] = [.present, .absent, .version(0), .version(1), .version(3)]
        for _ in 0..<300 {
            let steps = (0..<Int.random(in: 1...6, using: &randomness)).map { _ in
                (
                    Int.random(in: 0..<4, using: &randomness), names.randomElement(using: &randomness) ?? "",
                    conditions.randomElement(using: &randomness) ?? .none
                )
            }
            let fill = { (batch: inout RequestBatch) in
                for (kind, name, condition) in steps {
                    switch kind {
                    case 0: batch.check(name, condition)
                    case 1: Array(name.utf8).withUnsafeBytes { batch.head($0, tag: 0) }
                    default: batch.get(name)
                    }
                }
            }
            var logged = try #require(try bench.run { $0.transaction(.allOrNothing, fill) }.first)
            let (viewed, _) = try bench.unlogged(fill)
            // A logged transaction reports the shard's revision as its version, but an unlogged read-only one reports
            // 0.
            if logged.reply.outcome == .done { logged.reply.version = 0 }
            #expect(viewed == logged, "\(steps)")
        }
    }

    @Test func `an unlogged transaction that is long or needs the disk reads a snapshot on a worker`() throws {
        let store = MemoryRowStore()
        let bench = ApplyBench([store])
        let long = String(repeating: "x", count: 40_000)
        try bench.run { batch in for name in ["{k}a", "{k}b"] { batch.put(name, long) } }
        let both = { (batch: inout RequestBatch) in
            batch.get("{k}a")
            batch.get("{k}b")
        }
        #expect(try bench.unlogged(memoryOnly: true, both).1 == .needsDisk)
        #expect(try bench.unlogged(memoryOnly: true) { $0.get("{k}a") }.1 == .answered)
        store.change { $0.coldKeys = [TabletRows.key("{k}a")] }
        #expect(try bench.unlogged(memoryOnly: true) { $0.get("{k}a") }.1 == .needsDisk)
        let reader = try #require(bench.applier[ShardID(0)]).readerOfNow
        try bench.run { batch in for name in ["{k}a", "{k}b"] { batch.put(name, "new") } }
        let values = { (answer: Answer?) in answer?.parts.map { $0.reply.value?.count } }
        #expect(try values(bench.unlogged(by: reader, both).0) == [40_000, 40_000])
        #expect(try values(bench.unlogged(both).0) == [3, 3])
    }

    @Test func `a key that only the clock calls expired has its time logged first`() throws {
        let bench = ApplyBench([MemoryRowStore()])
        try bench.run { $0.put("{k}a", "1", .none, .at(milliseconds: 5_000)) }
        #expect(try bench.unlogged(wallTime: 5_000) { $0.get("{k}a") }.1 == .needsTime)
        #expect(try bench.unlogged(wallTime: 5_000) { $0.check("{k}a", .present) }.1 == .needsTime)
        #expect(try bench.unlogged(wallTime: 4_999) { $0.get("{k}a") }.1 == .answered)
    }

    @Test func `answers that are too long together are refused`() throws {
        let bench = ApplyBench([MemoryRowStore()])
        let value = String(repeating: "x", count: SessionLimits.transactionReplyBytesMax / 4)
        try bench.run { $0.put("{k}a", value) }
        let answer = try bench.unlogged { batch in for _ in 0..<5 { batch.get("{k}a") } }.0
        #expect(answer?.code == .tooLarge)
    }
}

extension TabletRows {
    fileprivate static func key(_ name: String) -> [UInt8] { Array(name.utf8).withUnsafeBytes { key($0) } }
}

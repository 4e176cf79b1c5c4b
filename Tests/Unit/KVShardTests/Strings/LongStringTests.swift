import KVBase
import KVCollections
import KVRequests
import KVTestSupport
import Testing

@testable import KVShard

@Suite struct LongStringTests {
    private let bench = StringBench()

    // MARK: Sparse strings and limits

    @Test func `a bitmap reaches the highest offset, and stores only the pages with bits`() throws {
        bench.rules = StringRules()
        try bench.run { for offset in [5, 3_000_000_000, 4_294_967_295] { $0.call(.setbit, "{k}a \(offset) 1") } }
        #expect(try bench.pages.count == 3 && bench.read { $0.length(of: "{k}a") }.reply.integer == 1 << 29)
        #expect(try bench.call(.bitpos, "{k}a 1 1").result == .integer(3_000_000_000))
        #expect(try bench.call(.bitpos, "{k}a 0 -1 -1 BIT").result == .integer(-1))
        #expect(try bench.call(.getRange, "{k}a -2 -1").result == .bytes([0, 1]))
        #expect(try bench.call(.setbit, "{k}a 4294967296 1").code != nil)
        try bench.run {
            $0.call(.setbit, "{k}b 3000000000 1")
            $0.call(.bitop, "XOR {k}xor {k}a {k}b")
            $0.call(.bitop, "AND {k}and {k}a {k}b")
            $0.rename("{k}a", "{k}copy", .keepsSource)
            $0.call(.setbit, "{k}a 5 0")
        }
        let counts = try ["a", "xor", "and", "copy"].map { try bench.call(.bitcount, "{k}\($0)").result?.integer }
        #expect(counts == [2, 2, 1, 3] && bench.pages.count == 9)
        #expect(try bench.call(.bitfield, "{k}a INCRBY u16 4294967295 1").result == .list([.integer(32_769)]))
        try bench.collectAndVerify()
    }

    @Test func `the default limit counts stored pages, and a refused write changes nothing`() throws {
        bench.rules = StringRules(bytesMax: 64, pageSize: StringBench.smallPages)
        try bench.run { for page in 0..<4 { $0.setRange("key", page * 1_000, bytes: [1]) } }
        let rows = bench.store.rows
        let refused = try bench.run {
            $0.setRange("key", 15, bytes: [2, 2])
            $0.call(.setbit, "key 80000 1")
            $0.append("key", bytes: pattern(16))
        }
        #expect(refused.map(\.code) == [.tooLarge, .tooLarge, .tooLarge] && bench.store.rows == rows)
        let accepted = try bench.run {
            $0.call(.setbit, "key 800000 0")
            $0.setRange("key", 0, bytes: [0])
            $0.call(.setbit, "key 80000 1")
        }
        #expect(accepted.map(\.code) == [nil, nil, nil])
    }

    @Test func `an explicit limit counts the length, and a longer string can still be changed`() throws {
        try bench.run { $0.setRange("old", 199, bytes: [1]) }
        bench.rules = StringRules(bytesMax: 100, countsLength: true, pageSize: StringBench.smallPages)
        let answers = try bench.run {
            $0.call(.setbit, "new 799 0")
            $0.call(.setbit, "new 800 0")
            $0.setRange("old", 199, bytes: [2])
            $0.append("old", "x")
        }
        #expect(answers.map(\.code) == [nil, .tooLarge, nil, .tooLarge])
    }

    @Test func `commands that need all of a huge sparse string refuse it, and change nothing`() throws {
        bench.rules = StringRules()
        try bench.call(.setbit, "{k}a 4294967295 1")
        let rows = bench.store.rows
        let answers = try bench.run { batch in
            batch.delete("{k}a", .none, .returnPrevious)
            batch.put("{k}a", "new", .none, .none, .returnPrevious)
            Array("{k}a".utf8).withUnsafeBytes {
                batch.expire($0, .after(milliseconds: 5), flags: .returnPrevious, tag: 0)
            }
            batch.call(.pfadd, "{k}a element")
            for read in [{ $0.get("{k}a") }, { $0.call(.getRange, "{k}a 0 -1") }, { $0.call(.digest, "{k}a") }]
                as [(inout RequestBatch) -> Void]
            {
                batch.transaction {
                    $0.put("{k}b", "undone")
                    read(&$0)
                }
            }
        }
        #expect(answers.allSatisfy { $0.code == .tooLarge } && bench.store.rows == rows)
        #expect(try bench.read { $0.get("{k}a") }.code == .tooLarge)
        #expect(try bench.call(.page, "{k}a 0 1").code == .tooLarge)
        // DUMP asks for everything, and takes it in parts.
        #expect(try bench.call(.page, "{k}a 0 0").reply.outcome == .opened)
        #expect(try bench.call(.lcs, "{k}a {k}a").code == .tooLarge)
        #expect(try bench.call(.delifeq, "{k}a other").result == .integer(0))
    }

    @Test func `a string in pages is not a number, and keeps its expiry when it is edited`() throws {
        let answers = try bench.run {
            $0.put("key", "1", .none, .after(milliseconds: 500))
            $0.append("key", bytes: pattern(40))
            $0.call(.setbit, "key 900 1")
            $0.put("key", bytes: pattern(3_000), .none, .keep)
            $0.increment("key")
            $0.expire("key", .after(milliseconds: 700))
        }
        #expect(answers.map(\.reply.expiresAt) == [1_500, 1_500, 1_500, 1_500, 1_500, 1_700])
        #expect(try answers[4].code == .notAnInteger && bench.value("key") == pattern(3_000))
        bench.warm.time = 1_700
        #expect(try bench.run { $0.append("key", "x") }[0].reply.integer == 1)
        try bench.collectAndVerify()
        #expect(bench.pages.isEmpty)
    }

    // MARK: Cost

    @Test func `small commands touch a few rows, however long the string is`() throws {
        try bench.run { $0.put("key", bytes: pattern(40_000)) }
        let (rows, reads) = (bench.store.rows, bench.coldStore.state.withLock { $0.diskReads })
        try bench.run {
            $0.call(.setbit, "key 160000 1")
            $0.call(.bitfield, "key INCRBY u8 80 1")
            $0.setRange("key", 30_000, bytes: [0, 0])
            $0.append("key", "x")
            $0.expire("key", .after(milliseconds: 500))
        }
        #expect(bench.store.rows.count { rows[$0.key] != $0.value } <= 6)
        // The string has 2,500 pages; each edit reads a map and a page, and the worker reads the key again.
        #expect(bench.coldStore.state.withLock { $0.diskReads } - reads <= 12)
    }

    @Test func `AND with a sparse bitmap reads few pages of a dense one`() throws {
        try bench.run {
            $0.put("{k}dense", bytes: [UInt8](repeating: 255, count: 9_000))
            $0.call(.setbit, "{k}sparse 800 1")
        }
        let reads = bench.coldStore.state.withLock { $0.diskReads }
        #expect(try bench.call(.bitop, "AND {k}both {k}dense {k}sparse").result == .integer(9_000))
        // Three keys, which the worker reads again, and a map and a page of each source.
        #expect(bench.coldStore.state.withLock { $0.diskReads } - reads <= 10)
        #expect(try bench.call(.bitpos, "{k}both 1").result == .integer(800))
    }

    @Test(arguments: ["", "x"]) func `many appends to a long row rewrite it only once`(suffix: String) throws {
        bench.rules = StringRules()
        let value = [UInt8](repeating: 7, count: 600_000)
        try bench.run { $0.put("key", bytes: value) }
        #expect(bench.pages.isEmpty)
        let answers = try bench.run { $0.transaction { for _ in 0..<400 { $0.append("key", suffix) } } }
        #expect(answers[0].code == nil && bench.pages.count == 74)
        #expect(try bench.value("key") == value + String(repeating: suffix, count: 400).utf8)
    }

    @Test func `BITFIELD leaves the event loop if its fields fill many new pages`() throws {
        bench.rules = StringRules()
        let fields = (1...700).map { "SET u8 #\($0 * 8_192 - 1) 1" }.joined(separator: " ")
        #expect(try bench.call(.bitfield, "key \(fields)").code == nil)
        #expect(bench.warm.blocks == 1 && bench.pages.count == 700)
    }

    // MARK: Reads in parts

    @Test func `all parts come from one snapshot, although the key is replaced and collected`() throws {
        let value = pattern(3_000) + [UInt8](repeating: 0, count: 4_000) + pattern(2_000)
        try bench.run { $0.put("key", bytes: value) }
        let reader = try bench.shard.pin().reader
        let (whole, wholeRest) = try bench.open(reader) { $0.getInParts("key") }
        let (range, rangeRest) = try bench.open(reader) { $0.call(.getRange, "key 5 -3") }
        try bench.run { $0.put("key", "short") }
        try bench.collectAndVerify()
        for (answer, rest, bytes) in [(whole, wholeRest, 0..<9_000), (range, rangeRest, 5..<8_998)] {
            #expect(answer.reply.outcome == .opened && answer.reply.version == 2)
            #expect(answer.reply.value == OpenedString(key: Array("key".utf8), range: bytes).encoded)
            let parts = try bench.parts(rest, reader)
            #expect(parts.count == 9 && parts.joined().elementsEqual(value[bytes]))
        }
    }

    @Test func `a string up to the threshold is answered in one piece`() throws {
        try bench.run { $0.put("key", bytes: pattern(8_192)) }
        #expect(try bench.read { $0.getInParts("key") }.reply.value == pattern(8_192))
    }

    // MARK: Across slots

    @Test(arguments: [false, true])
    func `RENAME, COPY and BITOP move long strings between shards`(usesCoordinator: Bool) throws {
        let (rounds, value) = (RoundBench(), pattern(20_000))
        func run(_ fill: (inout RequestBatch) -> Void) throws {
            var job = bench.batch(fill)
            job.makeLastSpanSlots()
            try #require((usesCoordinator ? try rounds.coordinate([job])[0] : try rounds.execute(job)) != nil)
        }
        try rounds.write { $0 = bench.batch { $0.put("{b}first", bytes: value) } }
        try run { $0.rename("{b}first", "{a}copy", .keepsSource) }
        try run { $0.rename("{b}first", "{d}moved") }
        try run { $0.call(.bitop, "AND {c}both {a}copy {d}moved") }
        #expect(try rounds.bench.get("{b}first")?.outcome == .absent)
        #expect(try rounds.bench.get("{c}both")?.value == value)
    }

    @Test func `the coordinator fetches a long string in a few passes`() throws {
        let (rounds, value) = (RoundBench(), pattern(40_000))
        try rounds.write { $0 = bench.batch { $0.put("{b}long", bytes: value) } }
        var job = bench.batch {
            $0.get("{b}long")
            $0.increment("{a}count")
        }
        job.joinAcrossSlots(from: 0, tag: 0)
        #expect(try rounds.coordinate([job])[0]?.answers().first?.reply.value == value)
        #expect(rounds.passCount <= 6)
    }

    // MARK: Damage

    @Test(arguments: [PageKey.Part.bucket, .bytes]) func `a lost row is reported, not read as zeros`(
        part: PageKey.Part
    ) throws {
        try bench.run { $0.put("key", bytes: pattern(3_000)) }
        let lost = try #require(bench.store.rows.keys.first { $0.withUnsafeBytes(PageKey.init(rowKey:))?.part == part })
        bench.store.change { ($0.rows[lost], $0.remembered) = (nil, nil) }
        #expect(throws: ApplyError.self) { try bench.value("key") }
        #expect(throws: ApplyError.self) { try bench.call(.bitcount, "key") }
    }

    // MARK: Long elements

    @Test(.thorough, arguments: [CollectionCommand.rpush, .hset, .sadd, .zadd])
    func `a collection takes elements of 16 MiB, and gives them back`(add: CollectionCommand) throws {
        let bench = ApplyBench([MemoryRowStore()])
        func element(_ number: UInt8) -> [UInt8] { [UInt8](repeating: number, count: Limits.valueBytesMax) }
        func run(_ command: CollectionCommand, _ arguments: [[UInt8]]) throws -> Answer {
            let batch = RequestBatch { $0.collection(command, [Array("key".utf8)] + arguments, tag: 0) }
            var (entry, limits) = (EntryBuilder(), AtomicLimits())
            // Members share their bucket, so three of this size exceed the built-in limit of one command.
            limits.bytesMax = 128 << 20
            entry.append(batch.items[0], of: batch, shard: ShardID(0), epoch: bench.epoch)
            entry.appendAllowance(limits)
            return try bench.apply(entry.take())[0]
        }
        for number: UInt8 in 49...52 {
            let name = add == .hset || add == .zadd ? [[number]] : []
            #expect(try run(add, name + [element(number)]).code == nil)
        }
        for _ in 0..<4 where add != .hset {
            let popped = try run(add == .rpush ? .lpop : add == .sadd ? .spop : .zpopmin, []).result
            #expect((popped?.values?.first ?? popped)?.bytes?.count == Limits.valueBytesMax)
        }
        if add == .hset { #expect(try run(.hdel, [[49], [50], [51], [52]]).result == .integer(4)) }
        #expect(try bench.get("key")?.outcome == .absent)
    }
}

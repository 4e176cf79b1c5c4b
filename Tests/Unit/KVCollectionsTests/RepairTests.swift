import KVCollections
import KVFakeService
import KVRequests
import Testing

@Suite struct `a damaged collection` {
    private static let names = (0..<3_000).map { "m\($0)" }

    /// A collection `k` whose row has another seed than the one that placed its members.
    private func misplaced(_ type: ValueType) throws -> MemoryKeyspace {
        let run = try intact(type)
        run.keys[Array("k".utf8)]?.bytes[8] ^= 1
        return run
    }

    private func intact(_ type: ValueType) throws -> MemoryKeyspace {
        let run = MemoryKeyspace()
        switch type {
        case .hash:
            try run.run(.hset, words: ["k"] + Self.names.flatMap { [$0, "old"] })
            try run(.hset, "k", "m1", String(repeating: "x", count: 600))
            try run(.hpexpire, "k", 60_000, "FIELDS", 2, "m1", "m2")
        case .sortedSet: try run.run(.zadd, words: ["k"] + Self.names.flatMap { ["1", $0] })
        default: try run.run(.sadd, words: ["k"] + Self.names)
        }
        run.keys[Array("k".utf8)]?.expiresAt = 9_000_000
        return run
    }

    /// Repairs `k` as kvctl does, and calls `between` after each step.
    private func repair(_ run: MemoryKeyspace, between: () throws -> Void = {}) throws {
        for _ in 0..<5 where try run.check("k") == 1 {
            var cursor = 0
            repeat {
                cursor = try run.repair(from: cursor)
                try between()
            } while cursor != 0
        }
        #expect(try run.check("k") == 0)
        #expect(run.keys[Array("k".utf8)]?.expiresAt == 9_000_000)
        try run.verify()
    }

    @Test(
        arguments: [
            (.set, .smembers, ""), (.set, .sscan, "0"), (.set, .sismember, "m7"), (.set, .srandmember, "50"),
            (.set, .sunion, ""), (.set, .page, "0 0"), (.set, .spop, "5000"), (.set, .spop, "9"),
            (.hash, .hgetall, ""), (.hash, .hget, "m7"), (.hash, .hscan, "0"), (.sortedSet, .zscore, "m7"),
            (.sortedSet, .zscan, "0"),
        ] as [(ValueType, CollectionCommand, String)]
    )
    func `refuses commands that are not logged`(type: ValueType, command: CollectionCommand, words: String) throws {
        let arguments = ["k"] + words.split(separator: " ").map(String.init)
        let (damaged, healthy) = (try misplaced(type), try intact(type))
        (damaged.context.stopsAtDamage, healthy.context.stopsAtDamage) = (true, true)
        #expect(throws: ServiceError.damagedCollection) { try damaged.run(command, words: arguments) }
        try healthy.run(command, words: arguments)
    }

    @Test func `lets a logged command run to its end`() throws {
        let run = try misplaced(.set)
        #expect(try run(.spop, "k", 20).texts.count == 20)
        #expect(run.last?.hasFoundDamage == true)
        #expect(try run(.sadd, "k", "new").number == 1)
        #expect(throws: ServiceError.self) { try run(.load, "k", "repair", "extend", "keep", 0) }
    }

    @Test(arguments: [Int.max, 100])
    func `with too few members fails its listing, and is counted again`(partBytes: Int) throws {
        let run = try intact(.set)
        let lost = try #require(run.pages.keys.filter { $0.part == .bucket }.max())
        run.pages[lost] = nil
        (run.context.stopsAtDamage, run.context.partBytes) = (true, partBytes)
        #expect(throws: ServiceError.damagedCollection) { try run(.smembers, "k") }
        try repair(run)
        let count = try run(.smembers, "k").texts.count
        #expect(try run(.scard, "k").number == count && (2_950..<3_000).contains(count))
    }

    @Test func `that has lost nearly all members ends random picks`() throws {
        let run = try intact(.set)
        for key in run.pages.keys.filter({ $0.part == .bucket }).sorted().dropFirst() { run.pages[key] = nil }
        run.context.stopsAtDamage = true
        #expect(throws: ServiceError.damagedCollection) { try run(.srandmember, "k", 500) }
    }

    @Test func `keeps a set's members, and those that are added during the repair`() throws {
        let run = try misplaced(.set)
        try run.run(.sadd, words: ["k"] + Self.names.prefix(500))
        var added: [String] = []
        try repair(run) {
            added += (0..<300).map { "new\(added.count + $0)" }
            try run.run(.sadd, words: ["k"] + added.suffix(300))
        }
        #expect(added.count > 600, "the repair should take several steps")
        #expect(try run(.smembers, "k").texts.sorted() == (Self.names + added).sorted())
    }

    @Test func `keeps a hash's newer values and its expiries`() throws {
        let run = try misplaced(.hash)
        try run(.hset, "k", "m1", "new", "m3", "new")
        try repair(run)
        #expect(try run(.hmget, "k", "m1", "m3", "m4").texts == ["new", "new", "old"])
        #expect(try run(.hlen, "k").number == 3_000)
        run.advance(milliseconds: 60_000)
        #expect(try run(.hexists, "k", "m2").number == 0 && run(.hexists, "k", "m1").number == 1)
    }

    @Test func `keeps a sorted set's newer scores, and forgets its popped members`() throws {
        let run = try misplaced(.sortedSet)
        let lost = try #require(run.pages.keys.filter { $0.part == .bucket }.max())
        run.pages[lost] = nil
        try run(.zadd, "k", 5, "m2000", 1, "m2001")
        #expect(try run(.zpopmin, "k").texts == ["m0", "1"])
        try repair(run)
        #expect(try run(.zmscore, "k", "m2000", "m2001", "m0").texts == ["5", "1"])
        #expect(try run(.zrange, "k", 0, -1).texts.sorted() == Self.names.dropFirst().sorted())
    }

    @Test(arguments: [ValueType.set, .sortedSet, .hash])
    func `is not reported or changed if it is intact`(type: ValueType) throws {
        let run = try intact(type)
        #expect(try run.check("k") == 0 && run.check("absent") == 0)
        var cursor = 0
        repeat {
            cursor = try run.repair(from: cursor)
            #expect(run.last?.changes.isEmpty == true)
        } while cursor != 0
    }
}

extension MemoryKeyspace {
    fileprivate func check(_ key: String) throws -> Int? {
        try runUnlogged(.page, CollectionRepair.checkArguments(key: Array(key.utf8)))
    }

    fileprivate func repair(from cursor: Int) throws -> Int {
        let words = CollectionRepair.repairArguments(key: Array("k".utf8), cursor: Array(String(cursor).utf8))
        return try #require(try runUnlogged(.load, words))
    }

    private func runUnlogged(_ command: CollectionCommand, _ arguments: [[UInt8]]) throws -> Int? {
        (context.logsRows, context.stopsAtDamage) = (true, true)
        defer { (context.logsRows, context.stopsAtDamage) = (false, false) }
        return try run(command, arguments).number
    }
}

import KVFakeService
import KVRequests
import Testing

@testable import KVCollections

/// The cost of commands, in bytes read and rows written.
@Suite struct SizeTests {
    private func filled(_ count: Int) throws -> MemoryKeyspace {
        let run = MemoryKeyspace()
        for start in stride(from: 0, to: count, by: 1_000) {
            let numbers = (start..<start + 1_000).map { $0 * 7_919 % count }
            try run.run(.zadd, words: ["z"] + numbers.flatMap { ["\($0)", "member\($0)"] })
            try run.run(.rpush, words: ["l"] + numbers.map { "element\($0)" })
            try run.run(.sadd, words: ["s"] + numbers.map { "member\($0)" })
        }
        return run
    }

    @Test func `small operations on a large collection touch only a few pages`() throws {
        let run = try filled(50_000)
        let commands: [(CollectionCommand, [String])] = [
            (.zrank, ["z", "member25000"]), (.zrange, ["z", "25000", "25009"]), (.zincrby, ["z", "9000", "member7"]),
            (.zpopmin, ["z"]), (.zcount, ["z", "100", "40000"]), (.lindex, ["l", "25000"]), (.lpop, ["l"]),
            (.lset, ["l", "25000", "v"]), (.ltrim, ["l", "0", "9"]), (.spop, ["s"]), (.sismember, ["s", "member3"]),
        ]
        for (command, words) in commands {
            try run.run(command, words: words)
            let outcome = try #require(run.last)
            #expect(outcome.workBytes < 16_000, "\(command)")
            #expect(outcome.changes.pages.count <= 10, "\(command)")
        }
        #expect(try run(.zrank, "z", "member25000").number == 24_999)
        #expect(try run(.llen, "l").number == 10)
    }

    @Test func `a change that keeps the counts rewrites no branch`() throws {
        let run = try filled(50_000)
        try run(.zincrby, "z", 0.5, "member25000")
        #expect(run.last?.changes.pages.count == 2, "a bucket and a leaf")
        try run(.lset, "l", 25_000, "other")
        #expect(run.last?.changes.pages.count == 1)
        try run.verify()
    }

    @Test func `an emptied collection leaves no row behind`() throws {
        let run = try filled(2_000)
        for _ in 0..<20 {
            try run(.zpopmax, "z", 100)
            try run(.lpop, "l", 100)
        }
        for _ in 0..<2_000 { try run(.spop, "s") }
        #expect(run.keys.isEmpty)
        #expect(run.pages.isEmpty)
    }

    @Test func `every member of a spread set is drawn about equally often`() throws {
        let run = MemoryKeyspace()
        try run.run(.sadd, words: ["s"] + (0..<300).map { "m\($0)" })
        let counts = Dictionary(try run(.srandmember, "s", -60_000).texts.map { ($0, 1) }, uniquingKeysWith: +)
        // Each member should be drawn about 200 times, with a standard deviation of 14.
        #expect(counts.count == 300)
        #expect(counts.values.allSatisfy { (130...270).contains($0) })
    }

    @Test func `a bucket whose values are too long for one reply is read in parts`() throws {
        let run = MemoryKeyspace()
        let value = [UInt8](repeating: 7, count: 4 << 20)
        for field in 0..<6 as Range<UInt8> { try run.run(.hset, [[0x68], [field], value]) }
        run.context.partBytes = 1 << 20
        #expect(try run(.hvals, "h") == .list(Array(repeating: .bytes(value), count: 6)))
    }

    @Test func `a long member counts as work each time it is used`() throws {
        let run = MemoryKeyspace()
        try run(.sadd, "{k}long", String(repeating: "x", count: 100_000))
        try run.run(.sadd, words: ["{k}many"] + (0..<200).map(String.init))
        run.context.interruptionBytes = 5_000_000
        let difference = ["{k}long"] + Array(repeating: "{k}many", count: 100)
        #expect(throws: Interruption.needsWorker) { try run.run(.sdiff, words: difference) }
        let sort = ["{k}long", "BY", "none"] + (0..<100).flatMap { _ in ["GET", "{k}*"] }
        #expect(throws: Interruption.needsWorker) { try run.run(.sortRO, words: sort) }
    }

    @Test func `a command past a limit is refused and changes nothing`() throws {
        let run = MemoryKeyspace()
        let value = [UInt8](repeating: 7, count: 13 << 20)
        for key in ["{k}a", "{k}b"] { try run.run(.rpush, [Array(key.utf8), value]) }
        try run(.lmove, "{k}a", "{k}b", "LEFT", "LEFT")
        let before = (run.keys, run.pages.count)
        #expect(throws: ServiceError.repliesTooMuch) { try run(.lpop, "{k}b", 2) }
        #expect(throws: ServiceError.changesTooMuch) {
            try run(.sort, "{k}b", "BY", "none", "GET", "#", "GET", "#", "STORE", "{k}c")
        }
        #expect(run.keys == before.0 && run.pages.count == before.1)
        for key in ["{k}x", "{k}y"] { try run(.setbit, key, 80_000, 1) }
        #expect(throws: ServiceError.holdsTooMuch) { try run(.lcs, "{k}x", "{k}y") }
    }

    @Test func `a command that needs much work is interrupted, and so is a read of a field that is about to expire`()
        throws
    {
        let run = try filled(1_000)
        run.context.interruptionBytes = 10_000
        #expect(throws: Interruption.needsWorker) { try run(.smembers, "s") }
        try run(.hset, "h", "a", 1, "b", 2)
        try run(.hpexpire, "h", 10, "FIELDS", 1, "a")
        run.context.wallTime += 10
        #expect(throws: Interruption.needsTime) { try run(.hget, "h", "a") }
    }
}

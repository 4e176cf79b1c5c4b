import KVBase
import KVFakeService
import KVRequests
import Testing

@testable import KVCollections

/// These bytes are stored, and replicas of different releases must produce the same ones.
@Suite struct FormatTests {
    /// The expected values are CPython's hashes of the same bytes with PYTHONHASHSEED=0.
    @Test(arguments: [
        ("a", 0x4074_48d2_b89b_1813), ("12345678", 0x3489_9824_3056_0a87),
        ("a member of 23 bytes...", 0x6463_1dfb_2274_3e4b as UInt64),
    ])
    func `members are hashed with SipHash-1-3`(member: String, hash: UInt64) {
        #expect(Array(member.utf8).withUnsafeBytes { SipHash.hash($0, seed: 0) } == hash)
    }

    @Test func `packed rows have the documented bytes`() throws {
        let run = MemoryKeyspace()
        try run(.hset, "h", "a", "x")
        try run(.rpush, "l", "a", "b")
        try run(.zadd, "z", 1, "a")
        #expect(run.keys[[0x68]]?.bytes == [1, 1, 0x61, 2, 0, 0x78])
        #expect(run.keys[[0x6c]]?.bytes == [2, 1, 0x61, 0, 1, 0x62, 0])
        #expect(run.keys[[0x7a]]?.bytes == [1, 9, 0xbf, 0xf0, 0, 0, 0, 0, 0, 0, 0x61, 0])
    }

    @Test func `a page's key has the documented bytes, and reads back`() {
        let key = PageKey(slot: Slot(rawValue: 0x0102), id: 7, part: .node, number: 9)
        #expect(key.rowKey == [3, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, 2, 0, 0, 0, 0, 0, 0, 0, 9])
        #expect(key.rowKey.withUnsafeBytes(PageKey.init(rowKey:)) == key)
    }

    /// A different checksum means that old and new replicas would diverge: such a change needs a new feature level.
    @Test func `the same commands always give the same pages`() throws {
        let run = MemoryKeyspace()
        var random = SeededGenerator(state: 1)
        for step in 0..<6_000 {
            let (member, isAdding) = ("member\(random.below(3_000))", step < 4_000)
            _ = try isAdding ? run(.zadd, "z", random.below(100), member) : run(.zrem, "z", member)
            _ = try isAdding ? run(.hset, "h", member, step) : run(.hpexpire, "h", step, "FIELDS", 1, member)
            _ = try isAdding ? run(.lpush, "l", member) : run(.lrem, "l", 1, member)
            _ = try isAdding ? run(.sadd, "s", member) : run(.spop, "s")
        }
        let keys = run.keys.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.value.bytes)
        let pages = run.pages.sorted { $0.key < $1.key }.flatMap { $0.key.rowKey + $0.value }
        #expect((keys + pages).withUnsafeBytes { SipHash.hash($0, seed: 0) } == 17_529_588_610_966_478_946)
    }

    /// As above, a different checksum needs a new feature level.
    @Test func `appending and trimming always give the same pages`() throws {
        let run = MemoryKeyspace()
        var random = SeededGenerator(state: 2)
        for step in 0..<6_000 {
            let value = String(repeating: "v", count: random.below(50) == 0 ? 900 : random.below(40))
            try run(.xadd, "x", "MAXLEN", step % 2_000 == 1_999 ? "=" : "~", 3_000, "*", "field", value)
            try run(.rpush, "l", value)
            run.advance(milliseconds: UInt64(random.below(2)))
        }
        let keys = run.keys.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.value.bytes)
        let pages = run.pages.sorted { $0.key < $1.key }.flatMap { $0.key.rowKey + $0.value }
        let checksum: UInt64 = (keys + pages).reduce(0) { $0 &* 1_000_003 &+ UInt64($1) }
        #expect(checksum == 543_940_620_568_620_806)
    }

    /// The expected texts are the replies of redis-server 7.4.
    @Test(arguments: [
        ("3", "3"), ("0.1", "0.1"), ("-2.50", "-2.5"), ("1e18", "1000000000000000000"), ("1e25", "1e+25"),
        ("0.00001", "0.00001"), ("1e-7", "1e-7"), ("1234567.125", "1234567.125"), ("+inf", "inf"), ("0x10", "16"),
        ("0012", "12"), ("000", "0"), ("00.5", "0.5"), ("010e1", "100"),
        ("1.2345678901234567e19", "12345678901234567000"),
    ])
    func `scores are written as Redis writes them`(given: String, shown: String) {
        #expect(Array(given.utf8).withUnsafeBytes(ScoreText.read).map(ScoreText.write) == shown)
    }

    @Test(arguments: ["", " 1", "1 ", "nan", "1e999", "1e-999", "one", "1\0", "0-1"])
    func `other texts are not scores`(text: String) {
        #expect(Array(text.utf8).withUnsafeBytes(ScoreText.read) == nil)
    }
}

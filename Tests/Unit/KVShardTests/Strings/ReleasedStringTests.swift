import KVBase
import KVRequests
import KVTestSupport
import Testing

@testable import KVShard

/// Replicas of earlier releases apply the same log, so requests without `StringRules` must keep their exact effect.
///
/// The expected hashes were recorded with the last version that stored every string in one row.
@Suite struct ReleasedStringTests {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>

    init() { bench = ApplyBench([store]) }

    /// Runs each request with an idempotency token, whose row puts the reply and its error text into the shard's hash.
    private func run(_ fill: (inout RequestBatch) -> Void) throws {
        let token = Array("\(bench.index)".utf8)
        try bench.run {
            fill(&$0)
            if $0.items[0].operation == .collectionRead { _ = $0.joinAsTransaction(from: 0, tag: 0) }
            $0.doLastOnce(token: token, keepMilliseconds: 1_000)
        }
    }

    private func run(_ command: CollectionCommand, _ line: String) throws { try run { $0 = .command(command, line) } }

    @Test func `random string and bit commands store the same rows and replies`() throws {
        var numbers = Numbers(seed: 69)
        func pick(_ words: String) -> Substring {
            let all = words.split(separator: " ")
            return all[numbers.below(all.count)]
        }
        func key() -> String { String(pick("{k}a {k}a {k}b {k}b {k}c {k}list")) }
        func offset() -> Substring { pick("0 1 7 8 13 63 64 200 140000 134217728 4294967296 -1 #3 x") }
        func index() -> Substring { pick("0 1 2 9 -1 -2 -9 -900 17000 9223372036854775807 -9223372036854775808") }
        func field() -> String {
            let (type, number) = (pick("i1 u1 i8 u8 i13 u63 i64 u64"), pick("0 1 -1 255 9223372036854775807"))
            let action = pick("GET SET INCRBY")
            return "OVERFLOW \(pick("WRAP SAT FAIL")) \(action) \(type) \(offset()) \(action == "GET" ? "" : number)"
        }
        for _ in 0..<1_500 {
            switch numbers.below(17) {
            case 0: try run(.setbit, "\(key()) \(offset()) \(pick("0 1 1 2"))")
            case 1: try run(.getbit, "\(key()) \(offset())")
            case 2: try run(.bitcount, "\(key()) \(index()) \(index()) \(pick("BIT BYTE"))")
            case 3: try run(.bitpos, "\(key()) \(pick("0 1")) \(index()) \(index()) \(pick("BIT BYTE"))")
            case 4: try run(.bitpos, "\(key()) \(pick("0 1")) \(index())")
            case 5: try run(.bitop, "\(pick("AND OR XOR NOT NOR")) {k}c \(key()) \(key())")
            case 6: try run(.bitop, "\(pick("AND NOT")) {k}b \(key())")
            case 7, 8: try run(.bitfield, "\(key()) \(field()) \(field())")
            case 9: try run(.bitfieldRO, "\(key()) \(field())")
            case 10: try run { $0.append(key(), String(repeating: "é", count: numbers.below(3))) }
            case 11: try run { $0.setRange(key(), UInt64(numbers.below(40)), numbers.below(3) == 0 ? "" : "\0x") }
            case 12: try run { $0.put(key(), numbers.below(2) == 0 ? "" : "12", .none, .none, .returnPrevious) }
            case 13: try run(.load, "\(key()) string \(pick("extend replace create")) \(pick("none keep")) 0 text")
            case 14: try run(.page, "\(pick("{k}a {k}b {k}c")) 0 0")
            case 15: try run { $0.expire(key(), .after(milliseconds: 5_000)) }
            default:
                try run { $0.delete(key()) }
                try run(.rpush, "{k}list element")
            }
        }
        #expect(store.mark.chainedHash == 4_062_591_884_418_305_621)
    }

    @Test func `a string still ends at 16 MiB, with the same errors`() throws {
        try run(.setbit, "{k}a 134217727 1")
        try run { $0.append("{k}a", "x") }
        try run(.setbit, "{k}a 134217728 1")
        try run(.bitfield, "{k}a SET u8 134217721 1")
        try run(.load, "{k}a string extend none 0 x")
        #expect(store.mark.chainedHash == 6_490_462_855_627_089_515)
    }

    @Test(.thorough) func `a COPY that is too large does not undo its transaction`() throws {
        let value = String(repeating: "v", count: 13 << 20)
        for field in 0..<4 {
            try bench.run { $0.collection(.hset, ["{k}hash", "\(field)", value].map { Array($0.utf8) }, tag: 0) }
        }
        let answers = try bench.run {
            $0.transaction {
                $0.put("{k}a", "kept")
                $0.rename("{k}hash", "{k}copy", .keepsSource)
            }
        }
        #expect(answers[0].reply.outcome == .done)
        #expect(try bench.get("{k}a")?.outcome == .found)
        #expect(try bench.get("{k}copy")?.outcome == .absent)
    }
}

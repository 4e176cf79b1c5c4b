import KVLinearizability
import KVRequests
import KVSimulation

/// A random operation on a reference model, with the real request that performs it.
struct ModelledCall<Call> {
    let call: Call
    let key: String
    /// The name under which the key appears in the recorded history of operations.
    let name: String
    let command: KeyCommand
    /// A program with the same effect and the same reply.
    var program: TestProgram?
}

/// Pads member names, so that a few members fill several pages; histories show the names without padding.
enum LongMember {
    private static let padding = UInt8(ascii: ".")

    /// The members of a set with thousands of pages.
    static let many = (0..<12_000).map { padded("member-\($0)") }

    static func padded(_ name: String) -> String { name + String(repeating: ".", count: 120) }

    static func name(of bytes: [UInt8]) -> String { String(decoding: bytes.prefix { $0 != padding }, as: UTF8.self) }

    static func randomName(_ random: SeededRandomness) -> String { "m\(10 + random.below(20))" }

    /// One name, or sometimes many.
    static func randomNames(_ random: SeededRandomness) -> [String] {
        (0...(random.chance(0.3) ? random.below(16) : 0)).map { _ in randomName(random) }
    }
}

extension ModelledCall where Call == HashFieldModel.Call {
    static func randomHashKey(_ random: SeededRandomness) -> String { "{hash-\(random.below(2))}" }

    static func random(_ random: SeededRandomness) -> Self {
        let (key, field) = (randomHashKey(random), "f\(random.below(2))")
        let number = Int64(1 + random.below(1_000_000))
        let (call, command, rest): (Call, CollectionCommand, [String]) =
            switch random.below(12) {
            case 0..<4: (.get, .hget, [])
            case 4, 5: (.set(number), .hset, ["\(number)"])
            case 6: (.setIfAbsent(number), .hsetnx, ["\(number)"])
            case 7: (.delete, .hdel, [])
            default: (.increment(number), .hincrby, ["\(number)"])
            }
        var drawn = Self(call: call, key: key, name: key + field, command: .collection(command, [key, field] + rest))
        if command == .hincrby { drawn.program = TestProgram(kind: .hincrby, key: key, member: field, amount: number) }
        return drawn
    }
}

extension ModelledCall where Call == SetModel.Call {
    static func random(_ random: SeededRandomness) -> Self {
        let (key, names) = ("{set-\(random.below(3))}", LongMember.randomNames(random))
        let members = names.map(LongMember.padded)
        let (call, command): (Call, KeyCommand) =
            switch random.below(16) {
            case 0..<6: (.add(names), .collection(.sadd, [key] + members))
            case 6..<9: (.remove(names), .collection(.srem, [key] + members))
            case 9: (.contains(names[0]), .collection(.sismember, [key, members[0]]))
            case 10: (.count, .collection(.scard, [key]))
            case 11: (.clear, .delete(key))
            default: (.members, .collection(.smembers, [key]))
            }
        var drawn = Self(call: call, key: key, name: key, command: command)
        if call == .add([names[0]]) { drawn.program = TestProgram(kind: .sadd, key: key, member: members[0]) }
        return drawn
    }
}

extension ModelledCall where Call == SortedSetModel.Call {
    static func random(_ random: SeededRandomness) -> Self {
        let (key, names) = ("{zset-\(random.below(3))}", LongMember.randomNames(random))
        let (members, number) = (names.map(LongMember.padded), random.below(100) - 50)
        let (name, member, score) = (names[0], members[0], Double(number))
        let pairs = members.flatMap { ["\(number)", $0] }
        let (call, command): (Call, KeyCommand) =
            switch random.below(20) {
            case 0..<5: (.add(names, score: score), .collection(.zadd, [key] + pairs))
            case 5..<8: (.increment(name, by: score), .collection(.zincrby, [key, "\(number)", member]))
            case 8: (.remove(name), .collection(.zrem, [key, member]))
            case 9, 10: (.popMin, .collection(.zpopmin, [key]))
            case 11: (.score(name), .collection(.zscore, [key, member]))
            case 12: (.rank(name), .collection(.zrank, [key, member]))
            case 13: (.count, .collection(.zcard, [key]))
            case 14: (.clear, .delete(key))
            default: (.range, .collection(.zrange, [key, "0", "-1", "WITHSCORES"]))
            }
        var drawn = Self(call: call, key: key, name: key, command: command)
        if case .increment = call {
            drawn.program = TestProgram(kind: .zincrby, key: key, member: member, amount: Int64(number))
        }
        return drawn
    }
}

extension CollectionReply {
    /// The reply to a command, a deletion or a test program; nil if it cannot be decoded.
    init?(_ reply: OwnedReply) {
        if reply.value == nil {
            self = .integer(reply.outcome == .done ? 1 : 0)
        } else {
            guard let result = try? CollectionResult(reply) else { return nil }
            self.init(result)
        }
    }

    private init(_ result: CollectionResult) {
        self =
            switch result {
            case .null: .null
            case .ok: .text("OK")
            case .integer(let number): .integer(number)
            case .bytes(let bytes): .text(LongMember.name(of: bytes))
            case .score(let score): .score(score)
            case .list(let results): .list(results.map { CollectionReply($0) })
            }
    }
}

import KVBase
import KVRequests
import KVTestSupport
import Testing

/// Strings as plain arrays, and random requests with the replies that they must get.
private struct StringModel {
    enum Expected: Equatable {
        case value([UInt8]?)
        case number(Int)
        case result(CollectionResult)
        case done

        static func integer(_ number: Int) -> Expected { .result(.integer(Int64(number))) }

        func matches(_ answer: Answer) -> Bool {
            guard answer.code == nil else { return false }
            return switch self {
            case .value(let bytes): answer.reply.value == bytes
            case .number(let number): answer.reply.integer == number
            case .result(let result): answer.result == result
            case .done: true
            }
        }
    }

    static let keys = ["{k}a", "{k}b", "{k}c"]

    var numbers: Numbers
    var strings: [String: [UInt8]] = [:]

    private mutating func key() -> String { Self.keys[numbers.below(3)] }
    /// With pages of 16 bytes, the second map starts at 16,384.
    private mutating func offset() -> Int {
        [0, 0, 0, 0, 0, 0, 20, 20, 100, 16_340][numbers.below(10)] + numbers.below(70)
    }

    private mutating func bytes(_ count: Int) -> [UInt8] {
        let kind = numbers.below(4)
        return (0..<count).map { _ in kind == 0 ? 0 : kind == 1 ? 255 : numbers.below(3) == 0 ? 0 : numbers.byte() }
    }

    private func bit(_ key: String, _ offset: Int) -> Int {
        guard let string = strings[key], offset / 8 < string.count else { return 0 }
        return Int(string[offset / 8] >> (7 - offset % 8) & 1)
    }

    private mutating func write(_ bytes: [UInt8], to key: String, at offset: Int) {
        var string = strings[key] ?? []
        string += [UInt8](repeating: 0, count: max(0, offset + bytes.count - string.count))
        string.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        strings[key] = string
    }

    private mutating func setBit(_ key: String, _ offset: Int, to new: Int) {
        let bits = (offset / 8 * 8..<offset / 8 * 8 + 8).map { $0 == offset ? new : bit(key, $0) }
        write([UInt8(bits.reduce(0) { $0 * 2 + $1 })], to: key, at: offset / 8)
    }

    mutating func addWrite(to batch: inout RequestBatch) -> Expected {
        let key = key()
        switch numbers.below(14) {
        case 0:
            let value = bytes([0, 5, 40, 2_048, 2_049, 2_500][numbers.below(6)])
            batch.put(key, bytes: value, .none, .none, .returnPrevious)
            return .value(strings.updateValue(value, forKey: key))
        case 1:
            let value = bytes([7, 2_100][numbers.below(2)])
            batch.put(key, bytes: value)
            strings[key] = value
            return .done
        case 2, 3:
            let suffix = bytes(numbers.below(40))
            batch.append(key, bytes: suffix)
            strings[key, default: []] += suffix
            return .number(strings[key]?.count ?? 0)
        case 4, 5:
            let (new, offset) = (bytes(numbers.below(60)), offset())
            batch.setRange(key, offset, bytes: new)
            if !new.isEmpty { write(new, to: key, at: offset) }
            return .number(strings[key]?.count ?? 0)
        case 6, 7:
            let (offset, new) = (offset() * 8 + numbers.below(8), numbers.below(2))
            batch.call(.setbit, "\(key) \(offset) \(new)")
            defer { setBit(key, offset, to: new) }
            return .integer(bit(key, offset))
        case 8: return addBitField(key, to: &batch)
        case 9: return addBitOperation(key, to: &batch)
        case 10:
            batch.delete(key, .none, .returnPrevious)
            return .value(strings.removeValue(forKey: key))
        case 11:
            let (destination, keepsSource) = (self.key(), numbers.below(2) == 0)
            batch.rename(key, destination, keepsSource ? .keepsSource : [])
            if let value = keepsSource ? strings[key] : strings.removeValue(forKey: key) {
                strings[destination] = value
            }
            return .done
        case 12:
            batch.put(key, bytes: [1], .absent, .none, .returnPrevious)
            defer { if strings[key] == nil { strings[key] = [1] } }
            return .value(strings[key])
        default:
            let suffix = bytes(numbers.below(50))
            batch.collection(.load, [key, "string", "extend", "none", "0"].map { Array($0.utf8) } + [suffix], tag: 0)
            strings[key, default: []] += suffix
            return .integer(1)
        }
    }

    private mutating func addBitField(_ key: String, to batch: inout RequestBatch) -> Expected {
        var (line, replies) = (key, [CollectionResult]())
        for _ in 0...numbers.below(4) {
            let (width, start, amount) = (
                1 + numbers.below(50), offset() * 8 + numbers.below(8), numbers.below(1 << 20)
            )
            let old = (start..<start + width).reduce(0) { $0 * 2 + bit(key, $1) }
            let isSet = numbers.below(2) == 0
            let new = (isSet ? amount : old + amount) % (1 << width)
            line += " \(isSet ? "SET" : "INCRBY") u\(width) \(start) \(amount)"
            replies.append(.integer(Int64(isSet ? old : new)))
            for index in 0..<width { setBit(key, start + index, to: new >> (width - 1 - index) & 1) }
        }
        batch.call(.bitfield, line)
        return .result(.list(replies))
    }

    private mutating func addBitOperation(_ destination: String, to batch: inout RequestBatch) -> Expected {
        let name = ["AND", "OR", "XOR", "NOT"][numbers.below(4)]
        let keys = (0...(name == "NOT" ? 0 : numbers.below(3))).map { _ in key() }
        let sources = keys.map { strings[$0] ?? [] }
        var result = sources[0] + [UInt8](repeating: 0, count: (sources.map(\.count).max() ?? 0) - sources[0].count)
        func combine(_ a: UInt8, _ b: UInt8) -> UInt8 { name == "AND" ? a & b : name == "OR" ? a | b : a ^ b }
        for source in sources.dropFirst() {
            for index in result.indices {
                result[index] = combine(result[index], index < source.count ? source[index] : 0)
            }
        }
        strings[destination] = result.isEmpty ? nil : name == "NOT" ? result.map { ~$0 } : result
        batch.call(.bitop, ([name, destination] + keys).joined(separator: " "))
        return .integer(result.count)
    }

    mutating func addRead(to batch: inout RequestBatch) -> Expected {
        let (key, start) = (key(), offset())
        let (string, count) = (strings[key] ?? [], numbers.below(900))
        let first = start * 8 + numbers.below(8)
        let bits = (first..<first + count + 1).clamped(to: 0..<string.count * 8)
        switch numbers.below(6) {
        case 0:
            batch.length(of: key)
            return .number(string.count)
        case 1:
            batch.call(.getRange, "\(key) \(start) \(start + count)")
            return .result(.bytes(Array(string.dropFirst(start).prefix(count + 1))))
        case 2:
            batch.call(.getbit, "\(key) \(first)")
            return .integer(bit(key, first))
        case 3:
            batch.call(.bitcount, "\(key) \(first) \(first + count) BIT")
            return .integer(bits.count { bit(key, $0) == 1 })
        case 4:
            let wanted = numbers.below(2)
            batch.call(.bitpos, "\(key) \(wanted) \(first) \(first + count) BIT")
            return .integer(strings[key] == nil ? -wanted : bits.first { bit(key, $0) == wanted } ?? -1)
        default:
            batch.call(.bitpos, "\(key) 0 \(start)")
            guard start < string.count else { return .integer(strings[key] == nil ? 0 : -1) }
            return .integer((start * 8..<string.count * 8).first { bit(key, $0) == 0 } ?? string.count * 8)
        }
    }
}

@Suite struct StringModelTests {
    @Test(arguments: TestSet.thorough.cases(1, 2, 3, 4) as [UInt64])
    func `random commands on strings in pages behave as on plain arrays`(seed: UInt64) throws {
        let bench = StringBench()
        var model = StringModel(numbers: Numbers(seed: seed))
        for step in 0..<100 {
            var expected: [StringModel.Expected] = []
            let answers = try bench.run { batch in
                for _ in 0...model.numbers.below(6) {
                    // A node that has not seen the new feature level sends no rules.
                    let policy = batch.strings
                    if model.numbers.below(8) == 0 { batch.strings = nil }
                    expected.append(model.addWrite(to: &batch))
                    batch.strings = policy
                }
                var undone = model
                batch.transaction(.allOrNothing) { batch in
                    for _ in 0..<2 { _ = undone.addWrite(to: &batch) }
                    batch.put("{k}absent", "", .present)
                }
            }
            for (position, wanted) in expected.enumerated() {
                let isRight = wanted.matches(answers[position])
                try #require(isRight, "step \(step), request \(position)")
            }
            for _ in 0..<6 {
                var wanted = StringModel.Expected.done
                let answer = try bench.read { wanted = model.addRead(to: &$0) }
                try #require(wanted.matches(answer), "step \(step)")
            }
            let isSame = try StringModel.keys.allSatisfy { try bench.value($0) == model.strings[$0] }
            try #require(isSame, "step \(step)")
            if step % 10 == 9 { try bench.collectAndVerify() }
        }
    }

    @Test(arguments: [false, true])
    func `the executor and the coordinator compute what replicas then store`(usesCoordinator: Bool) throws {
        let bench = RoundBench()
        var model = StringModel(numbers: Numbers(seed: 9))
        for step in 0..<40 {
            var expected: [StringModel.Expected] = []
            var job = RequestBatch(StringRules(pageSize: StringBench.smallPages)) { batch in
                for _ in 0..<3 { expected += [model.addWrite(to: &batch), model.addRead(to: &batch)] }
                batch.increment("{a}other")
                batch.increment("{b}other")
            }
            job.joinAcrossSlots(from: 0, tag: 0)
            let reply = try #require(usesCoordinator ? try bench.coordinate([job])[0] : try bench.execute(job))
            for (wanted, answer) in zip(expected, try reply.answers()) {
                try #require(wanted.matches(answer), "step \(step)")
            }
            let shard = RoundBench.locate(Slot(key: Array("k".utf8))).shard.rawValue
            let isSame = try StringModel.keys.allSatisfy {
                try bench.bench.get($0, shard: shard)?.value == model.strings[$0]
            }
            try #require(isSame, "step \(step)")
        }
    }
}

extension OwnedReply {
    /// The replies within the reply to a transaction.
    func answers() throws -> [Answer] {
        var all: [Answer] = []
        try #require(value).withUnsafeBytes {
            try ReplyFormat.decode($0) {
                all.append(Answer(ordinal: UInt32($0), reply: OwnedReply(copying: $1), code: $1.error?.code))
            }
        }
        return all
    }
}

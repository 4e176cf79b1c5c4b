import KVSimulation

/// A command in the Redis protocol, and the reply that it must get.
struct Exchange {
    let request: [UInt8]
    let reply: [UInt8]

    init(_ words: [String], reply: String) {
        request = Array("*\(words.count)\r\n\(words.map(Self.bulk).joined())".utf8)
        self.reply = Array(reply.utf8)
    }

    static func bulk(_ word: String) -> String { "$\(word.utf8.count)\r\n\(word)\r\n" }
}

/// The commands of a scenario, with keys of 32 bytes and values of 256 bytes.
enum Workload {
    /// Only parses and replies.
    case echo
    case set
    case get
    /// Overwrites fields of hashes that are small enough to be packed.
    case hashSet
    /// Changes scores in sorted sets that are spread over pages.
    case sortedSetAdd

    /// Printable random bytes.
    ///
    /// Values are slices of this array, as in `kvbench`.
    private static let text: [UInt8] = {
        let random = SeededRandomness(seed: 1)
        return (0..<Scenario.keyCount + 256).map { _ in UInt8(0x20 + random.below(95)) }
    }()

    /// The write that creates a key, field or member; nil if the workload needs no data.
    func creating(_ number: Int) -> Exchange? {
        switch self {
        case .echo: nil
        case .set, .get: Exchange(["SET", key(number), value(number)], reply: "+OK\r\n")
        case .hashSet: Exchange(["HSET", key(number % 128), "field:\(number)", "first"], reply: ":1\r\n")
        case .sortedSetAdd: Exchange(["ZADD", key(number % 4), "\(number)", "member:\(number)"], reply: ":1\r\n")
        }
    }

    /// Returns the workload's operation number `index`.
    func exchange(_ index: Int) -> Exchange {
        // The key count is a power of two, so an odd step visits every key before repeating.
        let number = index * 2_531 % Scenario.keyCount
        return switch self {
        case .echo: Exchange(["ECHO", value(number)], reply: Exchange.bulk(value(number)))
        case .set: Exchange(["SET", key(number), value(index % Scenario.keyCount)], reply: "+OK\r\n")
        case .get: Exchange(["GET", key(number)], reply: Exchange.bulk(value(number)))
        case .hashSet: Exchange(["HSET", key(number % 128), "field:\(number)", "value:\(index)"], reply: ":0\r\n")
        case .sortedSetAdd:
            Exchange(["ZADD", key(number % 4), "CH", "\(index).5", "member:\(number)"], reply: ":1\r\n")
        }
    }

    private func key(_ number: Int) -> String {
        let digits = String(number)
        return "key:" + String(repeating: "0", count: 28 - digits.utf8.count) + digits
    }

    private func value(_ number: Int) -> String { String(decoding: Self.text[number..<number + 256], as: UTF8.self) }
}

// The commands that read or change a part of a string, for the arguments that `LongStringMaker` gives them.

extension ModelStore {
    mutating func performOnBytes(_ command: ModelCommand) throws(Failure) -> RedisReply {
        guard command.verb != .bitop else { return try combine(command) }
        let (key, arguments) = (command.keys[0], command.arguments)
        let numbers = arguments.map { Int($0) ?? 0 }
        var string = ModelBytes(try self.string(key))
        defer { if !command.verb.isReadOnly { store(.string(ShortForm.text(of: string.bytes)), at: key) } }
        switch command.verb {
        case .append, .setrange:
            let offset = command.verb == .append ? string.bytes.count : numbers[0]
            string.write(ShortForm.bytes(of: arguments[arguments.count - 1]), at: offset)
            return .integer(string.bytes.count)
        case .getrange: return .bulk(ShortForm.text(of: string.range(from: numbers[0], through: numbers[1])))
        case .bitcount:
            return .integer(string.range(from: numbers[0], through: numbers[1]).reduce(0) { $0 + $1.nonzeroBitCount })
        case .bitpos:
            guard let index = string.bytes.firstIndex(where: { $0 != 0 }) else { return .integer(-1) }
            return .integer(index * 8 + string.bytes[index].leadingZeroBitCount)
        case .getbit: return .integer(string[bits: numbers[0]..<numbers[0] + 1])
        case .setbit: return .integer(exchange(&string[bits: numbers[0]..<numbers[0] + 1], with: numbers[1]))
        case .bitfield:
            let bits = numbers[2]..<numbers[2] + (Int(arguments[1].dropFirst()) ?? 0)
            let old = string[bits: bits]
            string[bits: bits] = arguments[0] == "set" ? numbers[3] : old + numbers[3]
            return .array([.integer(arguments[0] == "set" ? old : string[bits: bits])])
        default: return .integer(string.bytes.count)
        }
    }

    /// Runs BITOP.
    private mutating func combine(_ command: ModelCommand) throws(Failure) -> RedisReply {
        var first = ModelBytes(try string(command.keys[1]))
        var second = ModelBytes(try string(command.keys[command.keys.count - 1]))
        first.extend(to: second.bytes.count)
        second.extend(to: first.bytes.count)
        let operation: (UInt8, UInt8) -> UInt8 =
            switch command.arguments[0] {
            case "and": (&)
            case "or": (|)
            case "xor": (^)
            default: { byte, _ in ~byte }
            }
        let result = zip(first.bytes, second.bytes).map(operation)
        entries[command.keys[0]] = Entry(value: result.isEmpty ? .absent : .string(ShortForm.text(of: result)))
        return .integer(result.count)
    }
}

/// A string as one array, which grows with zeros.
private struct ModelBytes {
    private(set) var bytes: [UInt8]

    init(_ text: String?) { bytes = ShortForm.bytes(of: text ?? "") }

    mutating func extend(to length: Int) { bytes += Array(repeating: 0, count: max(0, length - bytes.count)) }

    mutating func write(_ written: [UInt8], at offset: Int) {
        extend(to: offset + written.count)
        bytes.replaceSubrange(offset..<offset + written.count, with: written)
    }

    /// Negative offsets count from the end.
    func range(from start: Int, through end: Int) -> [UInt8] {
        if start < 0, end < 0, start > end { return [] }
        func index(_ offset: Int) -> Int { offset < 0 ? max(0, bytes.count + offset) : offset }
        return Array(bytes.prefix(index(end) + 1).dropFirst(index(start)))
    }

    /// An unsigned number, highest bit first; a number that is too large wraps around.
    subscript(bits bits: Range<Int>) -> Int {
        get { bits.reduce(0) { $0 * 2 + ($1 / 8 < bytes.count ? Int(bytes[$1 / 8] >> (7 - $1 % 8) & 1) : 0) } }
        set {
            extend(to: (bits.upperBound + 7) / 8)
            for (place, bit) in bits.reversed().enumerated() {
                let mask: UInt8 = 0x80 >> (bit % 8)
                bytes[bit / 8] = newValue >> place & 1 == 1 ? bytes[bit / 8] | mask : bytes[bit / 8] & ~mask
            }
        }
    }
}

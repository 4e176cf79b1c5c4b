import KVBase
import KVRequests

/// The commands that treat a string as an array of bits; bit 0 is the highest bit of the first byte.
struct BitCommands {
    let run: CommandRun

    init(_ run: CommandRun) { self.run = run }

    var arguments: CallArguments { run.arguments }

    /// Parses a bit offset.
    ///
    /// If `width` is given, the argument may also be `#n`, which means `n * width`.
    func bitOffset(_ index: Int, width: Int? = nil) throws -> Int {
        let isScaled = width != nil && arguments[index].first == UInt8(ascii: "#")
        let scale = isScaled ? width ?? 1 : 1
        guard let number = arguments[index].dropFirst(isScaled ? 1 : 0).integer, (0..<1 << 32).contains(number),
            Int(number) * scale < 1 << 32
        else { throw ServiceError.refused("bit offset is not an integer or out of range") }
        return Int(number) * scale
    }

    func getBit() throws {
        let offset = try bitOffset(1)
        run.reply(try run.openString(arguments[0])?.byte(at: offset / 8).bit(offset) ?? false)
    }

    func setBit() throws {
        let offset = try bitOffset(1)
        guard let bit = arguments[2].integer, bit == 0 || bit == 1 else {
            throw ServiceError.refused("bit is not an integer or out of range")
        }
        let string = try run.openString(arguments[0]) ?? StoredString(arguments[0], run.workspace)
        var byte = try string.byte(at: offset / 8)
        run.reply(byte.bit(offset))
        guard offset / 8 >= string.length || byte.bit(offset) != (bit == 1) else { return }
        byte.setBit(offset, to: bit == 1)
        try withUnsafeBytes(of: byte) { try string.write($0, at: offset / 8) }
        try string.save()
    }

    /// Runs BITCOUNT.
    func countBits() throws {
        guard [1, 3, 4].contains(arguments.count) else { throw ServiceError.syntax }
        let (start, stop) = arguments.count > 1 ? (try run.integer(1), try run.integer(2)) : (0, -1)
        let isInBits = try arguments.count == 4 && run.choice(3, "BIT", or: "BYTE")
        guard let string = try run.openString(arguments[0]), !(start < 0 && stop < 0 && start > stop) else {
            return run.reply(0)
        }
        let bits = Self.bits(from: start, through: stop, isInBits: isInBits, length: string.length)
        guard let first = bits.first, let last = bits.last else { return run.reply(0) }
        var count = 0
        try string.visit(first / 8..<last / 8 + 1) { offset, bytes in
            count += bytes.nonzeroBitCount
            if offset == first / 8 { count -= (first / 8 * 8..<first).count(where: bytes[0].bit) }
            if offset + bytes.count > last / 8 {
                count -= (last + 1..<last / 8 * 8 + 8).count(where: bytes[bytes.count - 1].bit)
            }
            return true
        }
        run.reply(count)
    }

    /// Runs BITPOS.
    func findBit() throws {
        let wanted = try run.integer(1)
        guard wanted == 0 || wanted == 1 else { throw ServiceError.refused("The bit argument must be 1 or 0.") }
        guard arguments.count <= 5 else { throw ServiceError.syntax }
        let start = arguments.count > 2 ? try run.integer(2) : 0
        let isInBits = try arguments.count == 5 && run.choice(4, "BIT", or: "BYTE")
        let stop = arguments.count > 3 ? try run.integer(3) : nil
        guard let string = try run.openString(arguments[0]) else { return run.reply(wanted == 1 ? -1 : 0) }
        let bits = Self.bits(from: start, through: stop ?? -1, isInBits: isInBits, length: string.length)
        // If the command gives no end offset, treat the string as padded with zeros.
        let otherwise = wanted == 0 && stop == nil && !bits.isEmpty ? bits.upperBound : -1
        run.reply(try Self.find(wanted == 1, in: bits, of: string) ?? otherwise)
    }

    private static func find(_ wanted: Bool, in bits: Range<Int>, of string: StoredString) throws -> Int? {
        var (next, isFound) = (bits.lowerBound, false)
        try string.visit(bits.lowerBound / 8..<(bits.upperBound + 7) / 8) { offset, bytes in
            // Bytes that are not stored are zeros.
            guard wanted || offset * 8 <= next else { return false }
            next = max(next, offset * 8)
            let (end, without) = (min(bits.upperBound, (offset + bytes.count) * 8), wanted ? 0 : UInt8.max)
            while next < end, !isFound {
                let byte = bytes[next / 8 - offset]
                isFound = byte.bit(next) == wanted
                if !isFound { next = byte == without ? next / 8 * 8 + 8 : next + 1 }
            }
            return !isFound
        }
        return isFound || (!wanted && next < bits.upperBound) ? next : nil
    }

    private static func bits(from start: Int, through stop: Int, isInBits: Bool, length: Int) -> Range<Int> {
        let count = isInBits ? length * 8 : length
        // Unlike in LRANGE, a negative `stop` that points before the string is clamped to the first bit or byte.
        let range = ranks(from: start, through: stop < 0 ? max(0, stop + count) : stop, count: count)
        return isInBits ? range : range.lowerBound * 8..<range.upperBound * 8
    }
}

extension StoredString {
    /// Bytes past the end count as 0.
    fileprivate func byte(at offset: Int) throws -> UInt8 {
        var byte: UInt8 = 0
        try visit(offset..<offset + 1) { _, bytes in
            byte = bytes[0]
            return false
        }
        return byte
    }
}

extension UInt8 {
    /// The bit of this byte that a bit offset in a string selects.
    func bit(_ offset: Int) -> Bool { self & (0x80 >> (offset % 8)) != 0 }

    mutating func setBit(_ offset: Int, to isSet: Bool) {
        let mask: UInt8 = 0x80 >> (offset % 8)
        self = isSet ? self | mask : self & ~mask
    }
}

extension UnsafeRawBufferPointer {
    fileprivate var nonzeroBitCount: Int {
        var (total, offset) = (0, 0)
        while offset + 8 <= count {
            total &+= loadUnaligned(fromByteOffset: offset, as: UInt64.self).nonzeroBitCount
            offset += 8
        }
        return self[offset...].reduce(total) { $0 + $1.nonzeroBitCount }
    }
}

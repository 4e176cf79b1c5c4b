import KVBase
import KVRequests

// Strings as arrays of bits; bit 0 is the highest bit of the first byte.

extension [UInt8] {
    /// Returns the bit at `offset`; bits past the end of the bytes count as 0.
    func bit(_ offset: Int) -> Bool { offset / 8 < count && self[offset / 8] & (0x80 >> (offset % 8)) != 0 }

    mutating func setBit(_ offset: Int, to isSet: Bool) {
        let mask: UInt8 = 0x80 >> (offset % 8)
        self[offset / 8] = isSet ? self[offset / 8] | mask : self[offset / 8] & ~mask
    }

    /// Adds zeros until the bit at `offset` exists.
    mutating func grow(toBit offset: Int) throws {
        guard offset / 8 < Limits.valueBytesMax else { throw ServiceError.stringTooLong }
        append(contentsOf: repeatElement(0, count: Swift.max(0, offset / 8 + 1 - count)))
    }
}

extension CommandRun {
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
        reply(try string(arguments[0])?.bytes.bit(offset) ?? false)
    }

    func setBit() throws {
        let offset = try bitOffset(1)
        guard let bit = arguments[2].integer, bit == 0 || bit == 1 else {
            throw ServiceError.refused("bit is not an integer or out of range")
        }
        let row = try string(arguments[0])
        var bytes = row?.bytes ?? []
        reply(bytes.bit(offset))
        guard offset / 8 >= bytes.count || bytes.bit(offset) != (bit == 1) else { return }
        try bytes.grow(toBit: offset)
        bytes.setBit(offset, to: bit == 1)
        try setString(arguments[0], to: bytes, expiresAt: row?.expiresAt ?? 0)
    }

    /// Runs the BITCOUNT command.
    func countBits() throws {
        guard [1, 3, 4].contains(arguments.count) else { throw ServiceError.syntax }
        let (start, stop) = arguments.count > 1 ? (try integer(1), try integer(2)) : (0, -1)
        let isInBits = try arguments.count == 4 && choice(3, "BIT", or: "BYTE")
        guard let bytes = try string(arguments[0])?.bytes, !(start < 0 && stop < 0 && start > stop) else {
            return reply(0)
        }
        let bits = Self.bits(from: start, through: stop, isInBits: isInBits, of: bytes)
        guard let first = bits.first, let last = bits.last else { return reply(0) }
        let inBytes = bytes[first / 8...last / 8].reduce(0) { $0 + $1.nonzeroBitCount }
        let outside =
            (first / 8 * 8..<first).count(where: bytes.bit) + (last + 1..<last / 8 * 8 + 8).count(where: bytes.bit)
        reply(inBytes - outside)
    }

    /// Runs the BITPOS command.
    func findBit() throws {
        let wanted = try integer(1)
        guard wanted == 0 || wanted == 1 else { throw ServiceError.refused("The bit argument must be 1 or 0.") }
        guard arguments.count <= 5 else { throw ServiceError.syntax }
        let start = arguments.count > 2 ? try integer(2) : 0
        let isInBits = try arguments.count == 5 && choice(4, "BIT", or: "BYTE")
        let stop = arguments.count > 3 ? try integer(3) : nil
        guard let bytes = try string(arguments[0])?.bytes else { return reply(wanted == 1 ? -1 : 0) }
        let bits = Self.bits(from: start, through: stop ?? -1, isInBits: isInBits, of: bytes)
        let without: UInt8 = wanted == 1 ? 0 : .max
        var offset = bits.lowerBound
        while offset < bits.upperBound {
            if bytes.bit(offset) == (wanted == 1) { return reply(offset) }
            offset = bytes[offset / 8] == without ? offset / 8 * 8 + 8 : offset + 1
        }
        // If the command gives no end offset, treat the string as padded with zeros.
        reply(wanted == 0 && stop == nil && !bits.isEmpty ? bits.upperBound : -1)
    }

    private static func bits(from start: Int, through stop: Int, isInBits: Bool, of bytes: [UInt8]) -> Range<Int> {
        let count = isInBits ? bytes.count * 8 : bytes.count
        // Unlike in LRANGE, a negative `stop` that points before the string is clamped to the first bit or byte.
        let range = ranks(from: start, through: stop < 0 ? max(0, stop + count) : stop, count: count)
        return isInBits ? range : range.lowerBound * 8..<range.upperBound * 8
    }

    /// Runs the BITOP command.
    func combineBits() throws {
        let name = arguments[0]
        guard ["AND", "OR", "XOR", "NOT"].contains(where: name.matches) else { throw ServiceError.syntax }
        guard !name.matches("NOT") || arguments.count == 3 else {
            throw ServiceError.refused("BITOP NOT must be called with a single source key.")
        }
        var bytes = try string(arguments[2])?.bytes ?? []
        if name.matches("NOT") { bytes = bytes.map { ~$0 } }
        for key in arguments.dropFirst(3) {
            var other = try string(key)?.bytes ?? []
            let count = max(bytes.count, other.count)
            try workspace.spend(count)
            bytes.append(contentsOf: repeatElement(0, count: count - bytes.count))
            other.append(contentsOf: repeatElement(0, count: count - other.count))
            if name.matches("AND") { for index in 0..<count { bytes[index] &= other[index] } }
            if name.matches("OR") { for index in 0..<count { bytes[index] |= other[index] } }
            if name.matches("XOR") { for index in 0..<count { bytes[index] ^= other[index] } }
        }
        reply(bytes.count)
        if !bytes.isEmpty {
            try setString(arguments[1], to: bytes, expiresAt: 0)
        } else if try workspace.row(of: arguments[1]) != nil {
            workspace.set(arguments[1], to: nil)
        }
    }
}

import KVBase

/// Collects the bytes of a file or a payload, and passes them on in pieces.
struct RDBOutput {
    static let pieceBytes = 1 << 20

    /// The bytes that have not been passed to `sink` yet.
    var bytes: [UInt8] = []
    /// Receives the output in pieces; if it is nil, all bytes stay in memory.
    private let sink: (([UInt8]) throws -> Void)?
    private var checksum = CRC64()

    init(_ sink: (([UInt8]) throws -> Void)? = nil) { self.sink = sink }

    /// Call this after each element, to bound the memory.
    mutating func drainIfFull() throws {
        guard bytes.count >= Self.pieceBytes, let sink else { return }
        checksum.add(bytes[...])
        try sink(bytes)
        bytes.removeAll(keepingCapacity: true)
    }

    /// Appends the checksum of all bytes, and passes on the rest.
    mutating func finish() throws {
        checksum.add(bytes[...])
        bytes.append(littleEndian: checksum.value)
        try sink?(bytes)
    }

    /// Appends a collection's value in the encoding `stored`, which must be one that lists the elements one by one.
    mutating func append(_ source: some CollectionSource, as stored: RDBValueType, firstExpiry: UInt64) throws {
        let firstExpiry = min(firstExpiry, RDBFormat.fieldExpiryMax)
        if stored == .expiringHash { bytes.append(littleEndian: firstExpiry) }
        bytes.append(length: UInt64(source.count))
        var count = 0
        try source.forEachElement { member, value, score, expiresAt in
            let expiry = min(expiresAt, RDBFormat.fieldExpiryMax)
            guard stored.type?.traits.hasFields != true || expiry == 0 || (firstExpiry != 0 && expiry >= firstExpiry)
            else {
                throw InconsistentSource(description: "a field expires before the hash's first expiry")
            }
            if stored == .expiringHash { bytes.append(fieldExpiry: expiry, after: firstExpiry) }
            bytes.append(member, value, score, as: stored)
            if stored == .valkeyExpiringHash { bytes.append(littleEndian: expiry == 0 ? UInt64.max : expiry) }
            count += 1
            try drainIfFull()
        }
        try InconsistentSource.check(count, source.count, "elements")
    }
}

extension [UInt8] {
    mutating func append(length: UInt64) {
        switch length {
        case 0..<0x40: append(UInt8(length))
        case 0x40..<0x4000: append(littleEndian: UInt16(length | 0x4000).byteSwapped)
        case 0x4000...0xffff_ffff:
            append(0x80)
            append(littleEndian: UInt32(length).byteSwapped)
        default:
            append(0x81)
            append(littleEndian: length.byteSwapped)
        }
    }

    mutating func append(string: some Collection<UInt8>) {
        append(length: UInt64(string.count))
        append(contentsOf: string)
    }

    /// Appends an element without its expiry.
    mutating func append(
        _ member: ArraySlice<UInt8>,
        _ value: ArraySlice<UInt8>,
        _ score: Double,
        as stored: RDBValueType
    ) {
        append(string: member)
        if stored.type?.traits.hasFields == true { append(string: value) }
        if stored == .sortedSet { append(littleEndian: score.bitPattern) }
        if stored == .sortedSetWithTextScores { append(textScore: score) }
    }

    mutating func append(fieldExpiry expiry: UInt64, after firstExpiry: UInt64) {
        append(length: expiry == 0 ? 0 : expiry - firstExpiry + 1)
    }

    private mutating func append(textScore score: Double) {
        guard score.isFinite else { return append(score < 0 ? RDBTextScore.negativeInfinity : RDBTextScore.infinity) }
        let text = score.description.utf8
        append(UInt8(text.count))
        append(contentsOf: text)
    }
}

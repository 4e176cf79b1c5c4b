import KVBase
import KVRequests

/// Reads the elements of one value, in any encoding, one at a time.
struct ElementReader {
    let type: ValueType
    private let stored: RDBValueType
    /// How many plain elements or packed blocks are still in the input.
    private var unitsLeft: UInt64
    private var block: PackedEntries?
    private var stream: StreamReader?
    /// In the unpacked hash encoding, field expiries are stored relative to this time.
    private var firstExpiry: UInt64 = 0

    init(_ type: ValueType, stored: RDBValueType, _ input: inout RDBInput) throws(RDBError) {
        (self.type, self.stored) = (type, stored)
        if stored == .expiringHash || stored == .expiringHashListpack {
            firstExpiry = try input.readLittleEndian(bytes: 8)
        }
        switch stored {
        case .list, .set, .sortedSetWithTextScores, .sortedSet, .hash, .quicklist, .quicklist2, .draftExpiringHash,
            .expiringHash, .valkeyExpiringHash:
            unitsLeft = try input.readLength()
        default: unitsLeft = 1
        }
        if type.traits.hasStreamItems { stream = try StreamReader(stored, &input) }
    }

    /// Whether a stream had idempotency ids; valid only after the last element has been read.
    var hasIdempotencyIDs: Bool { stream?.hasIdempotencyIDs == true }

    /// The next element; nil after the last one.
    mutating func next(_ input: inout RDBInput) throws(RDBError) -> RedisElement? {
        if type.traits.hasStreamItems {
            return try stream?.next(&input).map(\.encoded).map { RedisElement($0, value: $1) }
        }
        while true {
            if let member = try block?.next() { return try packedElement(member, input) }
            block = nil
            guard unitsLeft > 0 else { return nil }
            unitsLeft -= 1
            guard let encoding = try encodingOfNextUnit(&input) else { return try plainElement(&input) }
            let bytes = try input.readBlock()
            if !input.hasSkippedString { block = try PackedEntries(encoding, bytes, offset: input.offset) }
        }
    }

    /// The encoding of the next packed block; nil if a plain element follows.
    private func encodingOfNextUnit(_ input: inout RDBInput) throws(RDBError) -> PackedEntries.Encoding? {
        switch stored {
        case .hashZipmap: return .zipmap
        case .intset: return .intset
        case .listZiplist, .sortedSetZiplist, .hashZiplist, .quicklist: return .ziplist
        case .hashListpack, .sortedSetListpack, .setListpack, .draftExpiringHashListpack, .expiringHashListpack:
            return .listpack
        case .quicklist2:
            let container = try input.readLength()
            guard container == 1 || container == 2 else { throw input.damaged("a list node has the kind \(container)") }
            return container == 2 ? .listpack : nil
        default: return nil
        }
    }

    private func plainElement(_ input: inout RDBInput) throws(RDBError) -> RedisElement {
        if type == .string { return RedisElement(try input.readString(skippingOver: input.stringValueBytesMax)) }
        var expiresAt = stored == .expiringHash || stored == .draftExpiringHash ? try input.readLength() : 0
        if stored == .expiringHash, expiresAt != 0 {
            expiresAt = try Self.expiry(expiresAt - 1, input) + Self.expiry(firstExpiry, input)
        }
        var element = RedisElement(try input.readString(), expiresAt: try Self.expiry(expiresAt, input))
        if type.traits.hasFields { element.value = try input.readString() }
        if stored == .valkeyExpiringHash { element.expiresAt = try Self.readValkeyExpiry(&input) }
        if stored == .sortedSet {
            element.score = try Self.score(Double(bitPattern: input.readLittleEndian(bytes: 8)), input)
        }
        if stored == .sortedSetWithTextScores { element.score = try Self.score(Self.readTextScore(&input), input) }
        return element
    }

    private mutating func packedElement(_ member: [UInt8], _ input: RDBInput) throws(RDBError) -> RedisElement {
        var element = RedisElement(member)
        if type.traits.hasFields { element.value = try requiredEntry(input) }
        if type.traits.hasScores { element.score = try Self.score(Self.number(requiredEntry(input)), input) }
        if stored == .expiringHashListpack || stored == .draftExpiringHashListpack {
            let text = String(decoding: try requiredEntry(input), as: UTF8.self)
            element.expiresAt = try Self.expiry(UInt64(text), input)
        }
        return element
    }

    private mutating func requiredEntry(_ input: RDBInput) throws(RDBError) -> [UInt8] {
        guard let entry = try block?.next() else { throw input.damaged("the last element of a block is incomplete") }
        return entry
    }

    /// Reads a hash field's expiry, for which Valkey writes −1 to mean "never".
    private static func readValkeyExpiry(_ input: inout RDBInput) throws(RDBError) -> UInt64 {
        let moment = Int64(bitPattern: try input.readLittleEndian(bytes: 8))
        guard moment >= -1 else { throw input.damaged("a field's expiry is invalid") }
        return moment == -1 ? 0 : UInt64(min(max(1, moment), RDBFormat.settableFieldExpiryMax))
    }

    private static func readTextScore(_ input: inout RDBInput) throws(RDBError) -> Double? {
        switch try input.readByte() {
        case RDBTextScore.notANumber: return nil
        case RDBTextScore.infinity: return .infinity
        case RDBTextScore.negativeInfinity: return -.infinity
        case let length: return number(try input.readBytes(Int(length)))
        }
    }

    private static func number(_ text: [UInt8]) -> Double? { Double(String(decoding: text, as: UTF8.self)) }

    private static func score(_ number: Double?, _ input: RDBInput) throws(RDBError) -> Double {
        guard let number, !number.isNaN else { throw input.damaged("a score is not a number") }
        return number
    }

    private static func expiry(_ moment: UInt64?, _ input: RDBInput) throws(RDBError) -> UInt64 {
        guard let moment, moment <= RDBFormat.fieldExpiryMax else { throw input.damaged("a field's expiry is invalid") }
        return moment
    }
}

import KVBase

/// A whole value as DUMP returns it and RESTORE takes it.
package struct DumpPayload: Equatable, Sendable {
    /// Why a payload is refused.
    package enum Failure: Error, Equatable {
        case wrongVersionOrChecksum
        case badData
        /// The payload holds a type that kv does not support: an array, or a type defined by a Redis module.
        case unsupportedType
        case tooLarge
    }

    /// A stream entry that cannot be encoded in a form that both old and new Redis servers can read.
    package struct UnsafeEntry: Error, CustomStringConvertible {
        let id: StreamID
        let byteCount: Int

        package var description: String {
            "the stream's entry \(id) has a field or value of exactly \(byteCount) bytes; old and new Redis servers "
                + "encode that length differently, and can crash on the other form"
        }
    }

    /// The overhead counted for each element, so that the size limit also bounds the number of elements.
    package static let bytesPerElement = 32
    /// The largest value that is decoded by default.
    package static let bytesMax = Limits.valueBytesMax + bytesPerElement

    package var type: RedisType
    /// The value's elements; never empty, and a string has exactly one.
    package var elements: [RedisElement]

    package init(_ type: RedisType, _ elements: [RedisElement]) {
        self.type = type
        self.elements = elements
    }

    /// Verifies the checksum at the end of a payload, and returns the body and the version.
    static func verified(_ payload: [UInt8]) throws(Failure) -> (body: [UInt8], version: RDBVersion) {
        var check = PayloadCheck()
        check.add(payload[...])
        guard let version = check.version else { throw .wrongVersionOrChecksum }
        return (Array(payload.prefix(Int(check.valueBytes))), version)
    }

    package init(decoding payload: [UInt8], bytesMax: Int = DumpPayload.bytesMax) throws(Failure) {
        let (body, version) = try Self.verified(payload)
        var pieces = [body]
        var reader = RDBReader(payloadOf: RedisKey([]), version: version) { pieces.popLast() ?? [] }
        var bytes = 0
        self.init(.string, [])
        while true {
            let item: RDBItem?
            do { item = try reader.next() } catch { throw .badData }
            switch item {
            case .part(let part):
                bytes += part.elements.reduce(0) { $0 + $1.byteCount + Self.bytesPerElement }
                guard bytes <= bytesMax else { throw .tooLarge }
                type = part.type
                elements += part.elements
                guard part.isLast else { continue }
                guard reader.unread.isEmpty else { throw .badData }
                return
            case .tooLarge: throw .tooLarge
            case nil, .attachment: throw .badData
            default: throw .unsupportedType
            }
        }
    }

    /// Encodes the payload in the oldest RDB version that can represent the value, so that as many Redis servers as
    /// possible accept it.
    package func encoded() throws(UnsafeEntry) -> [UInt8] {
        guard type != .stream else { return try encodedStream() }
        let expiries = elements.lazy.map { min($0.expiresAt, RDBFormat.fieldExpiryMax) }
        let firstExpiry = type == .hash ? expiries.filter { $0 != 0 }.min() : nil
        let stored: RDBValueType =
            switch type {
            case .string: .string
            case .list: .list
            case .stream: .stream2
            case .set: .set
            case .sortedSet: .sortedSetWithTextScores
            case .hash: firstExpiry == nil ? .hash : .expiringHash
            }
        var bytes = [stored.byte]
        if let firstExpiry { bytes.append(littleEndian: firstExpiry) }
        if type != .string { bytes.append(length: UInt64(elements.count)) }
        for (element, expiry) in zip(elements, expiries) {
            if let firstExpiry { bytes.append(length: expiry == 0 ? 0 : expiry - firstExpiry + 1) }
            bytes.append(string: element.member)
            if type == .hash { bytes.append(string: element.value) }
            if type == .sortedSet { bytes.append(textScore: element.score) }
        }
        let version = firstExpiry == nil ? RDBFormat.firstVersionWithDump : RDBFormat.firstVersionWithFieldExpiry
        bytes.append(littleEndian: version)
        return Self.withChecksum(bytes)
    }

    private func encodedStream() throws(UnsafeEntry) -> [UInt8] {
        let writer = StreamWriter(elements)
        var bytes = [writer.encoding.type.byte]
        try writer.append(to: &bytes)
        bytes.append(littleEndian: writer.encoding.version)
        return Self.withChecksum(bytes)
    }

    /// Appends the checksum to a payload, which must already end with its version.
    package static func withChecksum(_ bytes: consuming [UInt8]) -> [UInt8] {
        let checksum = CRC64.of(bytes[...])
        bytes.append(littleEndian: checksum)
        return bytes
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

    mutating func append(string: [UInt8]) {
        append(length: UInt64(string.count))
        append(contentsOf: string)
    }

    fileprivate mutating func append(textScore score: Double) {
        guard score.isFinite else { return append(score < 0 ? RDBTextScore.negativeInfinity : RDBTextScore.infinity) }
        let text = score.description.utf8
        append(UInt8(text.count))
        append(contentsOf: text)
    }
}

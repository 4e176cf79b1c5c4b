import KVBase
package import KVRequests

/// A whole value as DUMP returns it and RESTORE takes it.
package struct DumpPayload: Equatable, Sendable {
    package enum Failure: Error, Equatable {
        case wrongVersionOrChecksum
        case badData
        /// The payload holds a type that kv does not support: an array, or a type defined by a Redis module.
        case unsupportedType
        case tooLarge
    }

    /// The overhead counted for each element, so that the size limit also bounds the number of elements.
    package static let bytesPerElement = 32
    /// The largest value that is decoded by default.
    package static let bytesMax = Limits.valueBytesMax + bytesPerElement

    package var type: ValueType
    /// The value's elements; never empty, and a string has exactly one.
    package var elements: [RedisElement]

    package init(_ type: ValueType, _ elements: [RedisElement]) {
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

    /// Decodes a payload whose value, with `bytesPerElement` for each element, has at most `bytesMax` bytes.
    package init(decoding payload: [UInt8], bytesMax: Int = DumpPayload.bytesMax) throws(Failure) {
        let (body, version) = try Self.verified(payload)
        var pieces = [body]
        let stringBytesMax = min(max(0, bytesMax - Self.bytesPerElement), Limits.stringBytesMax)
        var reader = RDBReader(payloadOf: RedisKey([]), version: version, stringBytesMax: stringBytesMax) {
            pieces.popLast() ?? []
        }
        var bytes = 0
        self.init(.string, [])
        while true {
            let part = try reader.nextPart(ofValueBytes: UInt64(body.count))
            bytes += part.elements.reduce(0) { $0 + $1.byteCount + Self.bytesPerElement }
            guard bytes <= bytesMax else { throw .tooLarge }
            type = part.type
            elements += part.elements
            if part.isLast { return }
        }
    }

    /// Encodes the payload in the oldest RDB version that can represent the value, so that as many Redis servers as
    /// possible accept it.
    package func encoded() -> [UInt8] {
        var output = RDBOutput()
        do {
            let version = try type.traits.hasStreamItems ? appendStream(to: &output) : appendElements(to: &output)
            output.bytes.append(littleEndian: version)
            try output.finish()
        } catch {
            preconditionFailure("a value in memory is readable and has correct counts: \(error)")
        }
        return output.bytes
    }

    /// Returns the RDB version that introduced the chosen encoding.
    private func appendElements(to output: inout RDBOutput) throws -> UInt16 {
        let firstExpiry = firstFieldExpiry()
        let stored = RDBValueType(listing: type, hasExpiries: firstExpiry != 0)
        output.bytes.append(stored.byte)
        if type == .string {
            for element in elements { output.bytes.append(string: element.member) }
        } else {
            try output.append(self, as: stored, firstExpiry: firstExpiry)
        }
        return stored.payloadVersion(isAmbiguous: false)
    }

    /// Returns the RDB version that introduced the chosen encoding.
    private func appendStream(to output: inout RDBOutput) throws -> UInt16 {
        let stream = ListedStream(elements)
        let writer = try StreamWriter(stream, padsSizes: false)
        output.bytes.append(stream.encoding.byte)
        try writer.append(to: &output)
        return stream.encoding.payloadVersion(isAmbiguous: writer.isAmbiguous)
    }

    /// Appends the checksum to a payload, which must already end with its version.
    package static func withChecksum(_ bytes: consuming [UInt8]) -> [UInt8] {
        let checksum = CRC64.of(bytes[...])
        bytes.append(littleEndian: checksum)
        return bytes
    }
}

extension RDBReader {
    /// Reads the next part of a payload whose value must take exactly `byteCount` bytes.
    mutating func nextPart(ofValueBytes byteCount: UInt64) throws(DumpPayload.Failure) -> RDBPart {
        let item: RDBItem?
        do { item = try next() } catch { throw .badData }
        switch item {
        case .part(let part) where !part.isLast || offset == byteCount: return part
        case .tooLarge: throw .tooLarge
        case nil, .part, .attachment: throw .badData
        default: throw .unsupportedType
        }
    }
}

extension RDBValueType {
    /// The oldest encoding that DUMP uses for a type.
    init(listing type: ValueType, hasExpiries: Bool) {
        self =
            switch type {
            case .string: .string
            case .list: .list
            case .set: .set
            case .sortedSet: .sortedSetWithTextScores
            case .hash: hasExpiries ? .expiringHash : .hash
            case .stream: .stream2
            }
    }

    /// The RDB version of a payload that DUMP writes in this encoding.
    func payloadVersion(isAmbiguous: Bool) -> UInt16 {
        switch self {
        case _ where isAmbiguous: RDBFormat.versionOnlyForKV
        case .stream2: 10
        case .stream3: 11
        case .expiringHash: RDBFormat.firstVersionWithFieldExpiry
        default: RDBFormat.firstVersionWithDump
        }
    }
}

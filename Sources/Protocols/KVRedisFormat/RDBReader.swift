import KVBase

/// Reads an RDB file as a series of items, with bounded memory.
///
/// It holds one piece of the input, one packed block, one part of a value, and the pending ids of one consumer group.
/// A string is always one part, so it can take up to 512 MiB.
/// The checksum is at the end of the file, so corrupt items may be returned before the damage is detected. Do not use
/// the reader after it has thrown.
package struct RDBReader {
    private enum Stage {
        case header
        case records(RDBVersion)
        case payload(RedisKey, RDBVersion)
        case ended
    }

    /// A value that has been only partly read.
    private struct OpenValue {
        let key: RedisKey
        var elements: ElementReader
        /// The element that did not fit into the previous part; nil before the first part.
        var carried: RedisElement?
    }

    private var input: RDBInput
    private var stage: Stage
    private var database: UInt64 = 0
    private var open: OpenValue?
    /// The items to return after the current value is complete.
    private var attachments: [RDBItem] = []
    /// Details of the file's source; complete only after the whole file has been read.
    package private(set) var origin = RDBOrigin()

    /// Creates a reader for an RDB file.
    ///
    /// Each call to `source` must return the file's next bytes, or an empty array at the end of the file.
    package init(_ source: @escaping () throws -> [UInt8]) {
        (input, stage) = (RDBInput(source), .header)
    }

    /// Reads the value in a DUMP payload, and stops before its footer; `PayloadCheck` provides the version.
    ///
    /// A string longer than `stringBytesMax` is skipped without being decompressed.
    package init(
        payloadOf key: RedisKey,
        version: RDBVersion,
        stringBytesMax: Int = RDBFormat.stringBytesMax,
        _ source: @escaping () throws -> [UInt8]
    ) {
        (input, stage) = (RDBInput(stringValueBytesMax: stringBytesMax, source), .payload(key, version))
    }

    /// How many bytes have been decoded.
    package var offset: UInt64 { input.offset }

    /// The bytes that have been fetched from the source but not yet decoded.
    package var unread: ArraySlice<UInt8> { input.unread }

    /// The next item, or nil at the end; empty collections are left out, as Redis does.
    package mutating func next() throws(RDBError) -> RDBItem? {
        while true {
            if let value = open.take(), let item = try readPart(of: value) { return item }
            if let item = attachments.popLast() { return item }
            switch stage {
            case .header: stage = .records(try readVersion())
            case .records(let version): if let item = try readRecord(version: version) { return item }
            case .payload(let key, let version): if let item = try beginPayload(of: key, version) { return item }
            case .ended: return nil
            }
        }
    }

    private mutating func readVersion() throws(RDBError) -> RDBVersion {
        let header = try input.readBytes(RDBFormat.headerBytes)
        guard RDBFormat.isHeader(header) == true else { throw .notRDB }
        let number = header.filter(RDBFormat.digits.contains).reduce(0) { $0 * 10 + Int($1 - 0x30) }
        guard number > 0 else { throw .notRDB }
        return RDBVersion(number: number)
    }

    private mutating func beginPayload(of key: RedisKey, _ version: RDBVersion) throws(RDBError) -> RDBItem? {
        stage = .ended
        var first = try input.readByte()
        if RDBOpcode(rawValue: first) == .keyMetadataOrSlotImport, !version.isValkey {
            try input.skipKeyMetadata()
            attachments.append(.attachment(key, .moduleMetadata))
            first = try input.readByte()
        }
        return try beginValue(of: key, valueType(first, version))
    }

    /// Reads up to the next item, the beginning of a value, or the end.
    private mutating func readRecord(version: RDBVersion) throws(RDBError) -> RDBItem? {
        var expiresAt: UInt64 = 0
        var hasMetadata = false
        while true {
            let first = try input.readByte()
            switch RDBOpcode(rawValue: first) {
            case nil:
                let type = try valueType(first, version)
                input.hasSkippedString = false
                let key = RedisKey(try input.readString(), database: database, expiresAt: expiresAt)
                if hasMetadata { attachments.append(.attachment(key, .moduleMetadata)) }
                return try beginValue(of: key, type)
            case .keyMetadataOrSlotImport:
                // In Valkey, this opcode marks slots that are being imported. The keys in those slots may be stale, and
                // would overwrite the keys from the slots' owner.
                guard !version.isValkey else { throw .unsupported("an unfinished move of slots", offset: offset) }
                try input.skipKeyMetadata()
                hasMetadata = true
            case .expiryInSeconds:
                expiresAt = Self.moment(Int64(Int32(truncatingIfNeeded: try input.readLittleEndian(bytes: 4))) * 1_000)
            case .expiryInMilliseconds: expiresAt = Self.moment(Int64(bitPattern: try input.readLittleEndian(bytes: 8)))
            case .database: database = try input.readLength()
            case .frequency: try input.skip(1)
            case .idleTime: try input.skipLengths(1)
            case .databaseSizes: try input.skipLengths(2)
            case .slotSizes:
                try input.skipLengths(3)
                origin.isClusterNode = true
            case .property: origin.note(property: try input.readString(), value: try input.readString())
            case .moduleData: return .moduleData(type: try input.skipModule())
            case .functions:
                let source = try input.readString()
                return .functionLibrary(name: Self.libraryName(source), source: source)
            case .draftFunction: throw .unsupported("a function of a Redis 7.0 release candidate", offset: offset)
            case .end:
                stage = .ended
                if version.number >= RDBFormat.firstVersionWithChecksum { try verifyChecksum() }
                return nil
            }
        }
    }

    private mutating func verifyChecksum() throws(RDBError) {
        let computed = input.checksum
        let stated = try input.readLittleEndian(bytes: 8)
        guard stated == computed || stated == 0 else { throw .wrongChecksum }
    }

    private func valueType(_ byte: UInt8, _ version: RDBVersion) throws(RDBError) -> RDBValueType {
        guard let type = RDBValueType(byte, in: version) else {
            throw .unsupported("the unknown type \(byte) of RDB version \(version.number)", offset: offset)
        }
        return type
    }

    /// Starts reading a value; an unsupported value is skipped and reported as an item.
    private mutating func beginValue(of key: RedisKey, _ stored: RDBValueType) throws(RDBError) -> RDBItem? {
        if let type = stored.type {
            open = OpenValue(key: key, elements: try ElementReader(type, stored: stored, &input))
            return nil
        }
        switch stored {
        case .module: return .moduleValue(key, type: try input.skipModule())
        case .array:
            try input.skipArray()
            return .array(key)
        default: throw .unsupported("a module value of a Redis 4.0 release candidate", offset: offset)
        }
    }

    /// Reads the next part of a value; nil if the value is empty.
    private mutating func readPart(of value: consuming OpenValue) throws(RDBError) -> RDBItem? {
        var part = RDBPart(
            key: value.key,
            type: value.elements.type,
            elements: value.carried.map { [$0] } ?? [],
            isFirst: value.carried == nil,
            isLast: true
        )
        var bytes = value.carried?.byteCount ?? 0
        while let element = try value.elements.next(&input) {
            if input.hasSkippedString { continue }
            bytes += element.byteCount
            let isFull = bytes > RDBFormat.partBytesMax || part.elements.count == RDBFormat.partElementsMax
            if isFull, !part.elements.isEmpty {
                value.carried = element
                open = value
                part.isLast = false
                return .part(part)
            }
            part.elements.append(element)
        }
        if input.hasSkippedString { return .tooLarge(part.key) }
        if value.elements.hasIdempotencyIDs { attachments.append(.attachment(part.key, .idempotencyIDs)) }
        return part.elements.isEmpty ? nil : .part(part)
    }

    /// Clamps an expiry to at least 1, which is in the past, because 0 would mean "never".
    private static func moment(_ milliseconds: Int64) -> UInt64 { UInt64(max(1, milliseconds)) }

    /// The name in a library's first line, which reads `#!lua name=…`.
    private static func libraryName(_ code: [UInt8]) -> String {
        let words = code.prefix(256).prefix { $0 != UInt8(ascii: "\n") }.split { $0 <= UInt8(ascii: " ") }
        let name = words.first { $0.starts(with: "name=".utf8) }?.dropFirst(5)
        return String(decoding: name ?? [], as: UTF8.self)
    }
}

import KVBase

// A stream is one ordered tree. Each element is a record: a key followed by a value. docs/formats/streams.md
//
//   state      0                                    · id last · id last deleted · varint added · varint next number
//   group      1 · name                             · varint number · id last delivered · varint entries read + 1
//   consumer   2 · varint group · name              · varint number · varint seen at · varint active at
//   pending    3 · varint group · id                · varint delivered at · varint deliveries ·
//                                                     varint consumer · its name
//   owned      4 · varint group · varint consumer · id
//   entry      5 · id                               · repeated: varint length · field or value
//
//   id         in keys two big-endian u64, in values two varints
//   name       in keys its bytes with 0xff after each zero, then two zeros
//
// No key is a prefix of another key, so a key alone finds its record in one descent.

/// Constants that determine the stored bytes of streams; changing one requires a new feature level.
enum StreamFormat {
    /// In the log, XREAD, XREADGROUP and XAUTOCLAIM stop before an entry that would make the reply larger than this.
    static let replyBytesMax = 8 << 20
    /// The maximum number of entries that one logged XREADGROUP delivers, or that one XAUTOCLAIM examines.
    static let deliveriesMax = 50_000
    /// The approximate maximum size of a block.
    ///
    /// Trimming with `~` removes only whole blocks of entries.
    static let blockBytesMax = 4_096
    /// The default number of entries in a block; used if the request's `packedElementsMax` is 0.
    static let blockEntriesDefault = 100
    /// The maximum number of blocks that approximate trimming removes if the command has no LIMIT option.
    static let blocksMax = 100
}

/// The first byte of a record.
enum StreamSection: UInt8 {
    case state, group, consumer, pending, owned, entry

    /// The key prefix for this section and the given group and consumer numbers.
    func prefix(_ numbers: UInt64...) -> [UInt8] {
        var prefix: [UInt8] = []
        prefix.reserveCapacity(48)
        prefix.append(rawValue)
        for number in numbers { prefix.append(varint: number) }
        return prefix
    }
}

/// An element of a stream's tree.
protocol StreamRecord {
    var key: [UInt8] { get }
    func appendValue(to bytes: inout [UInt8])
    /// Decodes a record from a reader that is positioned after the record's first byte, its `StreamSection`.
    init(_ reader: inout RecordReader) throws
}

extension StreamRecord {
    init(record: Bytes) throws {
        var reader = RecordReader(rest: record.dropFirst())
        try self.init(&reader)
    }

    var record: Bytes {
        var bytes = key
        appendValue(to: &bytes)
        return bytes[...]
    }
}

/// A stream's metadata.
///
/// This record keeps the stream in existence when it has no entries.
struct StreamState: StreamRecord, Equatable {
    var lastID = StreamID.zero
    /// The largest id that XDEL has removed.
    var lastDeletedID = StreamID.zero
    var addedCount: Int64 = 0
    /// The number for the next group or consumer.
    ///
    /// Keys of pending entries use these numbers, which are shorter than names.
    var nextNumber: UInt64 = 0

    var key: [UInt8] { StreamSection.state.prefix() }

    func appendValue(to bytes: inout [UInt8]) { withRecord { bytes += $0.dropFirst() } }

    /// Lends the record to `use`, without an allocation.
    @inline(__always)
    func withRecord(_ use: (BytesView) throws -> Void) rethrows {
        // The section's byte is followed by six varints of up to ten bytes.
        try withUnsafeTemporaryAllocation(byteCount: 61, alignment: 1) { record in
            record[0] = StreamSection.state.rawValue
            var end = record.store(varint: lastID.milliseconds, at: 1)
            end = record.store(varint: lastID.sequence, at: end)
            end = record.store(varint: lastDeletedID.milliseconds, at: end)
            end = record.store(varint: lastDeletedID.sequence, at: end)
            end = record.store(varint: UInt64(addedCount), at: end)
            end = record.store(varint: nextNumber, at: end)
            try use(BytesView(rebasing: record[..<end]))
        }
    }
}

extension StreamState {
    init(_ reader: inout RecordReader) throws {
        (lastID, lastDeletedID) = (try reader.valueID(), try reader.valueID())
        (addedCount, nextNumber) = (try reader.count(), try reader.number())
    }
}

struct ConsumerGroup: StreamRecord {
    let name: Bytes
    let number: UInt64
    var lastID = StreamID.zero
    /// How many entries were ever added up to `lastID`; nil if unknown.
    var readCount: Int64?

    static func key(_ name: Bytes) -> [UInt8] { StreamSection.group.prefix().with(name: name) }

    var key: [UInt8] { Self.key(name) }
    var consumersPrefix: [UInt8] { StreamSection.consumer.prefix(number) }
    var pendingPrefix: [UInt8] { StreamSection.pending.prefix(number) }

    func appendValue(to bytes: inout [UInt8]) {
        bytes.append(varint: number)
        bytes.append(value: lastID)
        bytes.append(varint: readCount.map { UInt64($0) + 1 } ?? 0)
    }
}

extension ConsumerGroup {
    init(_ reader: inout RecordReader) throws {
        (name, number, lastID) = (try reader.name(), try reader.number(), try reader.valueID())
        let stored = try reader.number()
        readCount = stored == 0 ? nil : Int64(clamping: stored - 1)
    }
}

struct Consumer: StreamRecord {
    let group: UInt64
    let name: Bytes
    let number: UInt64
    var seenAt: Int64
    /// When the consumer last received an entry; 0 for never.
    var activeAt: Int64 = 0

    var key: [UInt8] { StreamSection.consumer.prefix(group).with(name: name) }
    var ownedPrefix: [UInt8] { StreamSection.owned.prefix(group, number) }

    func appendValue(to bytes: inout [UInt8]) {
        for number in [number, UInt64(seenAt), UInt64(activeAt)] { bytes.append(varint: number) }
    }
}

extension Consumer {
    init(_ reader: inout RecordReader) throws {
        (group, name, number) = (try reader.number(), try reader.name(), try reader.number())
        (seenAt, activeAt) = (try reader.count(), try reader.count())
    }
}

/// An entry that was delivered to a consumer and is not acknowledged yet.
struct PendingEntry: StreamRecord {
    let group: UInt64
    let id: StreamID
    var deliveredAt: Int64
    var deliveries: Int64
    let consumer: UInt64
    let consumerName: Bytes

    var key: [UInt8] { StreamSection.pending.prefix(group).with(id) }
    var owned: OwnedEntry { OwnedEntry(group: group, consumer: consumer, id: id) }

    func appendValue(to bytes: inout [UInt8]) {
        for number in [UInt64(deliveredAt), UInt64(deliveries), consumer] { bytes.append(varint: number) }
        bytes += consumerName
    }
}

extension PendingEntry {
    init(_ reader: inout RecordReader) throws {
        (group, id) = (try reader.number(), try reader.keyID())
        (deliveredAt, deliveries, consumer) = (try reader.count(), try reader.count(), try reader.number())
        consumerName = reader.rest
    }
}

/// An index record that lists a pending entry under the consumer that owns it.
struct OwnedEntry: StreamRecord {
    let group: UInt64
    let consumer: UInt64
    let id: StreamID

    var key: [UInt8] { StreamSection.owned.prefix(group, consumer).with(id) }

    func appendValue(to bytes: inout [UInt8]) {}
}

extension OwnedEntry {
    init(_ reader: inout RecordReader) throws {
        (group, consumer, id) = (try reader.number(), try reader.number(), try reader.keyID())
    }
}

struct StreamEntry: StreamRecord {
    let id: StreamID
    let encodedFields: Bytes

    static var prefix: [UInt8] { StreamSection.entry.prefix() }

    var key: [UInt8] { Self.prefix.with(id) }

    func appendValue(to bytes: inout [UInt8]) { bytes += encodedFields }

    /// Decodes the entry's contents into an array of alternating field names and values.
    func fields() throws -> [Bytes] {
        var (reader, fields) = (RecordReader(rest: encodedFields), [Bytes]())
        while !reader.rest.isEmpty { fields.append(try reader.take(Int(reader.count()))) }
        return fields
    }
}

extension StreamEntry {
    init(_ reader: inout RecordReader) throws {
        id = try reader.keyID()
        encodedFields = reader.rest
    }

    init(_ id: StreamID, fields: some Sequence<Bytes>) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(64)
        for field in fields { field.withUnsafeBytes { bytes.append(lengthPrefixed: $0) } }
        self.init(id: id, encodedFields: bytes[...])
    }

    /// Lends an entry's record to `use`, so that a short one needs no allocation.
    ///
    /// `field` returns the field name or value for each index in `fields`.
    @inline(__always)
    static func withRecord(
        _ id: StreamID,
        fields: Range<Int>,
        _ field: (Int) -> BytesView,
        to use: (BytesView) throws -> Void
    ) rethrows {
        var size = 1 + 16
        for index in fields { size += CellWriter.size(ofField: field(index).count) }
        try CellWriter.lend(count: size) { writer in
            writer.write(UInt64(StreamSection.entry.rawValue))
            writer.write(littleEndian: id.milliseconds.byteSwapped)
            writer.write(littleEndian: id.sequence.byteSwapped)
            for index in fields { writer.write(field: field(index)) }
        } to: {
            try use($0)
        }
    }
}

/// Reads the parts of a record.
struct RecordReader {
    var rest: Bytes

    mutating func take(_ count: Int) throws -> Bytes {
        guard count <= rest.count else { throw DecodingError.inconsistent("a record that is cut short") }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    mutating func number() throws -> UInt64 {
        let (number, size) = try rest.read { (try $0.readVarint(), $0.offset) }
        rest = rest.dropFirst(size)
        return number
    }

    mutating func count() throws -> Int64 { Int64(clamping: try number()) }

    mutating func valueID() throws -> StreamID { StreamID(try number(), try number()) }

    mutating func keyID() throws -> StreamID {
        try take(16).read {
            StreamID(try $0.readLittleEndian(UInt64.self).byteSwapped, try $0.readLittleEndian(UInt64.self).byteSwapped)
        }
    }

    mutating func name() throws -> Bytes {
        var name: Bytes = []
        while true {
            name += try take(rest.prefix { $0 != 0 }.count)
            guard try take(2).last != 0 else { return name }
            name.append(0)
        }
    }
}

extension [UInt8] {
    /// Returns this key prefix with `id` appended.
    consuming func with(_ id: StreamID) -> [UInt8] {
        var key = consume self
        key.append(littleEndian: id.milliseconds.byteSwapped)
        key.append(littleEndian: id.sequence.byteSwapped)
        return key
    }

    /// Returns this key prefix with `name` appended, escaped so that the keys sort by name.
    func with(name: Bytes) -> [UInt8] {
        var key = self
        for byte in name {
            key.append(byte)
            if byte == 0 { key.append(0xff) }
        }
        return key + [0, 0]
    }

    fileprivate mutating func append(value id: StreamID) {
        append(varint: id.milliseconds)
        append(varint: id.sequence)
    }
}

extension Int64 {
    /// This value plus one, saturating at `Int64.max` because clients can set a counter to that value.
    var incremented: Int64 { self == .max ? self : self + 1 }
}

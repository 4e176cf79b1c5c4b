import KVBase

/// Writes a whole stream in Redis's format, which StreamReader.swift describes.
struct StreamWriter {
    private typealias Name = ArraySlice<UInt8>

    private static let nodeEntriesMax = 100

    private var entries: [(id: StreamID, fields: [Name])] = []
    private var state = (lastID: StreamID.zero, lastDeletedID: StreamID.zero, addedCount: Int64(0))
    private var groups: [(name: Name, lastID: StreamID, readCount: Int64?)] = []
    /// Keyed by group name.
    private var consumers: [Name: [(name: Name, seenAt: Int64, activeAt: Int64)]] = [:]
    private var pending: [Name: [(id: StreamID, consumer: Name, deliveredAt: Int64, deliveries: Int64)]] = [:]

    /// Takes the items of a stream, with the entries in order.
    init(_ elements: [RedisElement]) {
        for element in elements {
            switch StreamItem(member: element.member[...], value: element.value[...]) {
            case .entry(let id, let fields): entries.append((id, fields))
            case .state(let last, let deleted, let added): state = (last, deleted, added)
            case .group(let name, let last, let read): groups.append((name, last, read))
            case .consumer(let name, let group, let seen, let active):
                consumers[group, default: []].append((name, seen, active))
            case .pending(let id, let group, let consumer, let time, let count):
                pending[group, default: []].append((id, consumer, time, count))
            case nil: break
            }
        }
    }

    /// The oldest encoding that can represent this stream, and the RDB version that introduced it.
    var encoding: (type: RDBValueType, version: UInt16) { consumers.isEmpty ? (.stream2, 10) : (.stream3, 11) }

    func append(to bytes: inout [UInt8]) throws(DumpPayload.UnsafeEntry) {
        for (id, fields) in entries {
            if let text = fields.first(where: { PackedEntries.hasTwoForms(Listpack.longHeadBytes + $0.count) }) {
                throw DumpPayload.UnsafeEntry(id: id, byteCount: text.count)
            }
        }
        let starts = Array(stride(from: 0, to: entries.count, by: Self.nodeEntriesMax))
        bytes.append(length: UInt64(starts.count))
        for start in starts {
            bytes.append(string: Self.raw(entries[start].id))
            bytes.append(string: Self.listpack(entries[start...].prefix(Self.nodeEntriesMax)))
        }
        bytes.append(length: UInt64(entries.count))
        for id in [state.lastID, entries.first?.id ?? .zero, state.lastDeletedID] { Self.append(id, to: &bytes) }
        bytes.append(length: UInt64(state.addedCount))
        bytes.append(length: UInt64(groups.count))
        for group in groups {
            bytes.append(string: Array(group.name))
            Self.append(group.lastID, to: &bytes)
            bytes.append(length: UInt64(bitPattern: group.readCount ?? -1))
            appendMembers(of: group.name, to: &bytes)
        }
    }

    private func appendMembers(of group: Name, to bytes: inout [UInt8]) {
        let (pending, consumers) = (pending[group] ?? [], consumers[group] ?? [])
        bytes.append(length: UInt64(pending.count))
        for entry in pending {
            bytes += Self.raw(entry.id)
            bytes.append(littleEndian: UInt64(entry.deliveredAt))
            bytes.append(length: UInt64(entry.deliveries))
        }
        let owned = Dictionary(grouping: pending, by: \.consumer)
        bytes.append(length: UInt64(consumers.count))
        for consumer in consumers {
            bytes.append(string: Array(consumer.name))
            bytes.append(littleEndian: UInt64(consumer.seenAt))
            bytes.append(littleEndian: consumer.activeAt == 0 ? UInt64.max : UInt64(consumer.activeAt))
            bytes.append(length: UInt64(owned[consumer.name]?.count ?? 0))
            for entry in owned[consumer.name] ?? [] { bytes += Self.raw(entry.id) }
        }
    }

    private static func append(_ id: StreamID, to bytes: inout [UInt8]) {
        bytes.append(length: id.milliseconds)
        bytes.append(length: id.sequence)
    }

    private static func raw(_ id: StreamID) -> [UInt8] {
        var bytes: [UInt8] = []
        for number in [id.milliseconds, id.sequence] { bytes.append(littleEndian: number.byteSwapped) }
        return bytes
    }

    /// Encodes entries as one stream node, without using shared fields.
    private static func listpack(_ entries: ArraySlice<(id: StreamID, fields: [Name])>) -> [UInt8] {
        var pack = Listpack()
        let base = entries[entries.startIndex].id
        for number in [entries.count, 0, 0, 0] { pack.append(UInt64(number)) }
        for (id, fields) in entries {
            let (milliseconds, sequence) = (id.milliseconds &- base.milliseconds, id.sequence &- base.sequence)
            for number in [0, milliseconds, sequence, UInt64(fields.count / 2)] { pack.append(number) }
            for field in fields { pack.append(field) }
            pack.append(UInt64(fields.count + 4))
        }
        return pack.encoded
    }
}

/// Builds a listpack, which `PackedEntries` describes.
private struct Listpack {
    /// The size of the tag and length that precede a string of 4 KiB or more.
    static let longHeadBytes = 5

    private var body: [UInt8] = []
    private var count = 0

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(body.count + 7))
        bytes.append(littleEndian: UInt16(clamping: count))
        return bytes + body + [0xff]
    }

    /// Appends a number in two's complement.
    mutating func append(_ number: UInt64) {
        let start = body.count
        body.append(number < 0x80 ? UInt8(number) : 0xf4)
        if number >= 0x80 { body.append(littleEndian: number) }
        finishEntry(from: start)
    }

    mutating func append(_ text: ArraySlice<UInt8>) {
        let start = body.count
        body.append(text.count < 0x40 ? 0x80 | UInt8(text.count) : 0xf0)
        if text.count >= 0x40 { body.append(littleEndian: UInt32(text.count)) }
        body += text
        finishEntry(from: start)
    }

    /// Appends the entry's size, which lets a reader traverse the listpack backwards.
    private mutating func finishEntry(from start: Int) {
        let size = body.count - start
        let width = PackedEntries.widthOfSize(size)
        for index in 0..<width { body.append(UInt8(size >> (7 * (width - 1 - index)) & 0x7f) | (index > 0 ? 0x80 : 0)) }
        count += 1
    }
}

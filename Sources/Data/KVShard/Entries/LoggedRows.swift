package import KVBase
package import KVCollections
import KVRequests

// The fields of the internal operation `rows`. docs/formats/entry.md
//
//   varint last id · varint length · events · repeated: u8 kind · fields
//   kind   0 a key is removed     varint length · key
//          1 a key is written     varint length · key · varint length · row, with the version 0
//          2 a page is removed    u64 id · u8 part · varint number
//          3 a page is written    u64 id · u8 part · varint number · varint length · page

/// The changes that a multi-slot command made to one slot.
///
/// Tablets recover independently, so no shard's part of an entry may depend on another shard. The leader therefore logs
/// the outcome of such a command instead of the command.
package struct LoggedRows {
    private enum Kind: UInt8 { case keyRemoved, keyWritten, pageRemoved, pageWritten }

    package private(set) var changes = RowChanges()
    /// The highest id that the command gave to a collection; 0 if it gave none.
    let lastID: UInt64

    package init(_ fields: UnsafeRawBufferPointer, in slot: Slot) throws(DecodingError) {
        var reader = ByteReader(fields)
        lastID = try reader.readVarint()
        changes.events = try KeyEvents(decoding: try reader.readLengthPrefixed())
        while !reader.isAtEnd {
            let kind = try Self.kind(&reader)
            if kind == .keyRemoved || kind == .keyWritten {
                let key = try reader.readLengthPrefixed()
                let stored = kind == .keyWritten ? try StoredValue(try reader.readLengthPrefixed()) : nil
                changes.keys.append(
                    (Bytes(key), stored.map { KeyRow(kind: $0.kind, expiresAt: $0.expiresAt, bytes: Array($0.bytes)) })
                )
            } else {
                let key = try Self.pageKey(&reader, in: slot)
                changes.pages.set(key, to: kind == .pageWritten ? Array(try reader.readLengthPrefixed()) : nil)
            }
        }
    }

    /// Visits the keys without copying their rows.
    package static func forEachKey(
        in fields: UnsafeRawBufferPointer,
        _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(DecodingError) {
        var reader = ByteReader(fields)
        _ = (try reader.readVarint(), try reader.readLengthPrefixed())
        while !reader.isAtEnd {
            switch try kind(&reader) {
            case .keyRemoved: body(try reader.readLengthPrefixed())
            case .keyWritten:
                body(try reader.readLengthPrefixed())
                _ = try reader.readLengthPrefixed()
            case .pageRemoved: _ = try pageKey(&reader, in: Slot(rawValue: 0))
            case .pageWritten: _ = (try pageKey(&reader, in: Slot(rawValue: 0)), try reader.readLengthPrefixed())
            }
        }
    }

    private static func kind(_ reader: inout ByteReader) throws(DecodingError) -> Kind {
        let number = try reader.readByte()
        guard let kind = Kind(rawValue: number) else {
            throw .invalid(offset: reader.offset - 1, what: "row kind \(number)")
        }
        return kind
    }

    private static func pageKey(_ reader: inout ByteReader, in slot: Slot) throws(DecodingError) -> PageKey {
        let id: UInt64 = try reader.readLittleEndian()
        guard let part = PageKey.Part(rawValue: try reader.readByte()) else {
            throw .invalid(offset: reader.offset - 1, what: "an unknown part of a collection")
        }
        return PageKey(slot: slot, id: id, part: part, number: try reader.readVarint())
    }

    /// Encodes the changes as one `rows` request per slot.
    ///
    /// New collections have ids starting at `revision + 1`.
    static func requests(for changes: RowChanges, revision: UInt64) -> [[UInt8]] {
        let slots = changes.keys.map { $0.key.withUnsafeBytes { Slot(key: $0) } }
        var distinct: [Slot] = []
        for slot in slots.sorted() where slot != distinct.last { distinct.append(slot) }
        return distinct.map { slot in
            var events = KeyEvents()
            changes.events.visit { event, key in if Slot(key: key) == slot { events.append(event, key) } }
            var request = header(slot, lastID: changes.idsUsed == 0 ? 0 : revision + changes.idsUsed, events)
            for (change, home) in zip(changes.keys, slots) where home == slot {
                append(change.key, change.row, to: &request)
            }
            for change in changes.pages where change.key.slot == slot { append(change.key, change.page, to: &request) }
            return request
        }
    }

    /// An encoded request that writes one page, and leaves the shard's revision as it is.
    static func request(writing page: [UInt8], as key: PageKey) -> [UInt8] {
        var request = header(key.slot, lastID: 0, KeyEvents())
        append(key, page, to: &request)
        return request
    }

    private static func header(_ slot: Slot, lastID: UInt64, _ events: KeyEvents) -> [UInt8] {
        var request = [UInt8](request: .rows, in: slot, fieldBytes: 248)
        request.append(varint: lastID)
        request.append(lengthPrefixed: events.bytes)
        return request
    }

    private static func append(_ key: Bytes, _ row: KeyRow?, to request: inout [UInt8]) {
        request.append((row == nil ? Kind.keyRemoved : .keyWritten).rawValue)
        key.withUnsafeBytes { request.append(lengthPrefixed: $0) }
        guard let row else { return }
        withUnsafeTemporaryAllocation(byteCount: TabletRows.headerBytesMax, alignment: 1) { header in
            let count = TabletRows.writeHeader(version: 0, expiresAt: row.expiresAt, kind: row.kind, to: header)
            request.append(varint: UInt64(count + row.bytes.count))
            request.append(contentsOf: header[..<count])
        }
        request += row.bytes
    }

    private static func append(_ key: PageKey, _ page: [UInt8]?, to request: inout [UInt8]) {
        request.append((page == nil ? Kind.pageRemoved : .pageWritten).rawValue)
        request.append(littleEndian: key.id)
        request.append(key.part.rawValue)
        request.append(varint: key.number)
        if let page { request.append(lengthPrefixed: page) }
    }
}

extension ShardStateMachine {
    /// Stages the rows that the leader computed.
    func store(_ fields: UnsafeRawBufferPointer, in slot: Slot) throws(ApplyError) -> StagedReply {
        let rows = try decoding(LoggedRows(fields, in: slot))
        var changes = rows.changes
        if plantedBugs.contains(.pushWakesNobody) { changes.events = KeyEvents() }
        // Advance the revision past the new collection ids, so that this shard never assigns those ids again.
        changes.idsUsed = max(rows.lastID, trialRevision) - trialRevision
        return entry.stage(changes) ? StagedReply(outcome: .done) : entry.failedAsFull()
    }
}

import KVBase
import KVRequests

/// A hash field as it is stored: `u8 flags [· varint expiry] · value`.
///
/// A long value is replaced by the number of the page that holds it, as a varint.
struct Field {
    private static let hasExpiry: UInt8 = 1
    private static let hasPage: UInt8 = 2

    /// The field's value, unless the value is stored in a separate page.
    var value: Bytes = []
    var page: UInt64?
    /// When the field expires, in milliseconds since 1970; 0 for never.
    var expiresAt: UInt64 = 0

    init(value: Bytes, expiresAt: UInt64) {
        self.value = value
        self.expiresAt = expiresAt
    }

    init(_ stored: Bytes) throws {
        let offset = try stored.read { reader in
            let flags = try reader.readByte()
            guard flags <= Self.hasExpiry | Self.hasPage else { throw DecodingError.inconsistent("flags \(flags)") }
            if flags & Self.hasExpiry != 0 { expiresAt = try reader.readVarint() }
            if flags & Self.hasPage != 0 { page = try reader.readVarint() }
            return reader.offset
        }
        value = stored.dropFirst(offset)
    }

    var encoded: Bytes {
        let numberBytes = (expiresAt == 0 ? 0 : CellWriter.size(of: expiresAt)) + (page.map(CellWriter.size(of:)) ?? 0)
        return CellWriter.make(count: 1 + numberBytes + value.count) { writer in
            writer.write(UInt64((expiresAt == 0 ? 0 : Self.hasExpiry) | (page == nil ? 0 : Self.hasPage)))
            if expiresAt != 0 { writer.write(expiresAt) }
            if let page { writer.write(page) }
            value.withUnsafeBytes { writer.write($0) }
        }[...]
    }

    func isExpired(at time: UInt64) -> Bool { expiresAt != 0 && expiresAt <= time }
}

// A field becomes invisible when the logged time reaches its expiry. It stays in storage until the sweeper purges it or
// a command overwrites it.

extension StoredCollection {
    /// Returns the named field, or nil if the field does not exist or has expired.
    func field(_ name: Bytes) throws -> Field? { try field(at: table.spot(of: name, space)) }

    func field(at spot: MemberTable.Spot) throws -> Field? {
        guard let field = try spot.value.map(Field.init) else { return nil }
        return field.isExpired(at: time) ? nil : field
    }

    func value(of field: Field) throws -> Bytes { try field.page.map { try space.node($0).bytes[...] } ?? field.value }

    func value(ofField name: Bytes) throws -> Bytes? { try field(name).map(value(of:)) }

    /// Sets a hash field's value and expiry, and returns true if the field did not exist before.
    @discardableResult
    func setField(_ name: Bytes, to value: Bytes, expiresAt: UInt64 = 0) throws -> Bool {
        let old = try store(name, field: Field(value: value, expiresAt: expiresAt))
        try changed()
        return old?.isExpired(at: time) ?? true
    }

    /// Replaces a field's value with the closure's result, and keeps the field's expiry.
    ///
    /// The closure receives the old value, or nil if the field does not exist.
    func updateField(_ name: Bytes, _ update: (Bytes?) throws -> Bytes) throws {
        var spot = try table.spot(of: name, space)
        let old = try field(at: spot)
        let new = Field(value: try update(old.map(value(of:))), expiresAt: old?.expiresAt ?? 0)
        try store(name, at: &spot, field: new)
        try changed()
    }

    /// Stores or removes a field, including its value page and its expiry index entry; returns the old field.
    @discardableResult
    func store(_ name: Bytes, field: Field?) throws -> Field? {
        var spot = try table.spot(of: name, space)
        return try store(name, at: &spot, field: field)
    }

    @discardableResult
    func store(_ name: Bytes, at spot: inout MemberTable.Spot, field: Field?) throws -> Field? {
        var field = field
        if space.isSpread, let value = field?.value, value.count > CollectionFormat.inlineValueBytesMax {
            field?.page = try space.addNode(Page(Array(value)))
            field?.value = []
        }
        let old = try table.set(name, at: &spot, to: field?.encoded, space).map(Field.init)
        if let page = old?.page, page != field?.page { try space.setNode(page, to: nil) }
        if old?.isExpired(at: time) == true { expiredCount -= 1 }
        let (before, after) = (old?.expiresAt ?? 0, field?.expiresAt ?? 0)
        if after != 0 { hasFieldExpiries = true }
        guard space.isSpread, before != after else { return old }
        if before != 0 { try tree.remove(SortableScore(bits: before).entry(name), &space) }
        if after != 0 { try SortableScore(bits: after).entry(name).withUnsafeBytes { try tree.insert($0, &space) } }
        return old
    }

    /// Removes up to `countMax` expired fields.
    func purge(countMax: Int) throws {
        var names: [Bytes] = []
        if space.isSpread {
            try tree.visit(0..<min(expiredCount, countMax), space) { entry in
                names.append(entry.dropFirst(8))
                return true
            }
        } else {
            names = try packedExpiries().filter { $0.expiresAt <= time }.map(\.name)
        }
        for name in names { try store(name, field: nil) }
        if !names.isEmpty { isChanged = true }
    }

    func countFields(expiredAt time: UInt64) throws -> Int {
        guard space.isSpread else { return try packedExpiries().count { $0.expiresAt <= time } }
        return try rank(of: SortableScore(bits: time).next)
    }

    /// The earliest and the latest field expiry.
    ///
    /// `first` is 0 if no field expires, and `last` is 0 unless all fields expire.
    func fieldExpiries() throws -> (first: UInt64, last: UInt64) {
        guard space.isSpread else {
            let moments = try packedExpiries().map(\.expiresAt)
            return (moments.min() ?? 0, moments.count == table.count ? moments.max() ?? 0 : 0)
        }
        func moment(at rank: Int) throws -> UInt64 { try SortableScore(tree.element(at: rank, space)).bits }
        guard tree.count > 0 else { return (0, 0) }
        return (try moment(at: 0), tree.count == table.count ? try moment(at: tree.count - 1) : 0)
    }

    private func packedExpiries() throws -> [(name: Bytes, expiresAt: UInt64)] {
        let page = table.packed
        return try page.cells().map { (page.key(of: $0), try Field(page.value(of: $0)).expiresAt) }.filter { $0.1 != 0 }
    }
}

import KVCollections
import KVReplication
import KVRequests
import KVStorage

/// A stored value, decoded according to its row's key.
struct StoredRow {
    /// The string, or the encoding of a collection, of a long string's header or of a page.
    let bytes: [UInt8]
    /// The decoded row; nil if it is malformed or does not belong to a user key.
    let keyRow: KeyRow?
    private let key: StoredKey

    init(key: [UInt8], value: [UInt8], isRaw: Bool) {
        self.key = StoredKey(key, isRaw: isRaw)
        if case .user = self.key { keyRow = value.withUnsafeBytes(Self.decode) } else { keyRow = nil }
        bytes = keyRow?.bytes ?? value
    }

    private static func decode(_ row: UnsafeRawBufferPointer) -> KeyRow? {
        guard let stored = try? StoredValue(row) else { return nil }
        let bytes = Array(stored.bytes)
        return KeyRow(kind: stored.kind, expiresAt: stored.expiresAt, bytes: bytes, version: stored.version)
    }

    /// Describes the row's value, both as JSON fields and as text.
    func description(_ keyFormat: KeyFormat) -> (fields: [(String, JSONValue)], text: String) {
        if case .collection(let page) = key, page.part == .head {
            return ([("owner", .bytes(bytes))], " owner \(keyFormat.show(bytes))")
        }
        if case .history(let revision) = key { return history(through: revision, listsChanges: false, keyFormat) }
        if case .etcd(let name) = key { return name.description(of: bytes, keyFormat) }
        if let row = RoundRow(key) { return row.description(of: bytes) }
        guard let row = keyRow else { return ([], "") }
        var fields: [(String, JSONValue)] = [("version", .number(row.version))]
        var text = " version \(row.version)"
        if row.expiresAt != 0 {
            fields.append(("expiresAt", .number(row.expiresAt)))
            text += " expires at \(UTCTime.text(row.expiresAt))"
        }
        fields.append(("valueType", .text(row.kind.type.name)))
        if row.kind.type != .string { text += " type \(row.kind.type.name)" }
        if row.kind.isPagedString {
            let header = (try? StringHeader(row))?.description
            fields += header?.fields ?? [("problem", .text("the header of the long string is unreadable"))]
            text += header?.text ?? " long string with an unreadable header"
            if case .user(let name) = key, name.isUploadKey {
                fields.append(("upload", .flag(true)))
                text += " (unfinished upload)"
            }
        } else if let id = row.collectionID {
            fields.append(("collection", .number(id)))
            text += " spread as collection \(id)"
        }
        if row.kind.firstFieldExpiry != 0 {
            fields.append(("firstFieldExpiresAt", .number(row.kind.firstFieldExpiry)))
            text += " first field expires at \(UTCTime.text(row.kind.firstFieldExpiry))"
        }
        return (fields, text)
    }

    /// Formats the row's value, or its elements if it holds a whole collection; empty if the value is in other rows.
    func content(_ keyFormat: KeyFormat) -> (fields: [(String, JSONValue)], text: String) {
        if case .collection(let page) = key, page.part == .head { return ([], "") }
        if case .history(let revision) = key { return history(through: revision, listsChanges: true, keyFormat) }
        if case .etcd(let name) = key, let content = name.content(of: bytes, keyFormat) { return content }
        if let content = RoundRow(key)?.content(of: bytes, keyFormat) { return content }
        guard keyRow?.kind.isSpread != true else { return ([], "") }
        guard case .user(let name) = key, let row = keyRow, row.kind.type != .string else {
            return ([("value", .bytes(bytes))], "  " + keyFormat.show(bytes))
        }
        var elements: [CollectionElement] = []
        // Read as of time 0, so that expired hash fields are shown too.
        let collection = TableCollection(key: name, row: row, tables: TableLookup([]))
        if let problem = collection.forEachPage(at: 0, { elements += $0 }) {
            return ([("encoding", .bytes(bytes))], "  (\(problem)) " + keyFormat.show(bytes))
        }
        let objects = elements.map { JSONValue.object($0.fields(as: row.kind.type) { ($0, .bytes($1)) }) }
        let texts = elements.map { $0.text(as: row.kind.type, keyFormat) }
        return ([("elements", .list(objects))], "  " + texts.joined(separator: ", "))
    }
}

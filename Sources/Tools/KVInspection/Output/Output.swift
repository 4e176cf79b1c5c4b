import KVBase
package import KVCollections
import KVEtcd
import KVJSON
import KVRequests
import KVShard
import KVStorage

/// Writes a tool's results as text or as JSON lines, starting with the verdict.
///
/// Not thread-safe.
package final class Output {
    package enum Format: String, CaseIterable, Sendable {
        case table
        /// One JSON object per line.
        case json
    }

    package let format: Format
    package let keyFormat: KeyFormat
    /// Whether keys are shown as stored, without interpreting their prefix byte.
    package let showsRawKeys: Bool
    private let sink: ([UInt8]) -> Void
    private var buffer: [UInt8] = []
    /// Whether the verdict has been written.
    package private(set) var hasVerdict = false

    private static let bufferBytes = 64 * 1024

    package init(
        _ format: Format,
        keyFormat: KeyFormat = .utf8,
        showsRawKeys: Bool = false,
        _ sink: @escaping ([UInt8]) -> Void
    ) {
        self.format = format
        self.keyFormat = keyFormat
        self.showsRawKeys = showsRawKeys
        self.sink = sink
    }

    /// Passes the buffered bytes to the sink.
    package func flush() {
        guard !buffer.isEmpty else { return }
        sink(buffer)
        buffer.removeAll(keepingCapacity: true)
    }

    /// Writes the verdict as the first line.
    /// - Precondition: nothing was written before.
    package func verdict(_ verdict: Verdict) {
        precondition(!hasVerdict && buffer.isEmpty, "a verdict behind other lines")
        hasVerdict = true
        switch format {
        case .table: put(verdict.line)
        case .json:
            put(
                .object([
                    ("type", .text("verdict")), ("verdict", .text(verdict.kind.rawValue)),
                    ("exit", .number(UInt64(verdict.exit.rawValue))), ("message", .text(verdict.message)),
                ])
            )
        }
    }

    /// Writes one row of output: `fields` if the format is JSON, or `text` if the format is a table.
    package func row(_ type: String, _ fields: [(String, JSONValue)], _ text: @autoclosure () -> String) {
        switch format {
        case .table: put(text())
        case .json: put(.object([("type", .text(type))] + fields))
        }
    }

    /// Writes a line in table format only.
    package func heading(_ text: String) {
        if format == .table { put(text) }
    }

    /// A key and its value as `kvctl export` writes them.
    package func record(key: [UInt8], value: [UInt8], expiresAt: UInt64?) {
        var fields = [Self.exported("key", key), Self.exported("value", value)]
        if let expiresAt { fields.append(("expiresAt", .number(expiresAt))) }
        put(.object(fields))
    }

    /// A string in pages as `kvctl export` writes it; a long one is encoded piece by piece.
    func record(key: [UInt8], _ string: StringContents, expiresAt: UInt64) throws {
        guard string.length > Limits.valueBytesMax else {
            return record(
                key: key,
                value: try string.read(0..<string.length),
                expiresAt: expiresAt == 0 ? nil : expiresAt
            )
        }
        JSONText.append(to: &buffer, escapesDelete: false, JSONValue.object([Self.exported("key", key)]).write)
        // Reopen the object.
        buffer.removeLast()
        buffer += #","value64":""#.utf8
        // Base64 needs no padding between pieces whose length is a multiple of 3.
        try string.forEachPiece(pieceBytes: 3 * Self.bufferBytes) { piece in
            Base64.append(piece, to: &buffer)
            flush()
        }
        put(expiresAt == 0 ? #""}"# : #"","expiresAt":\#(expiresAt)}"#)
    }

    /// A part of a collection as `kvctl export` writes it; the first part has the number 1.
    func record(key: [UInt8], _ row: KeyRow, part: Int, _ elements: ArraySlice<CollectionElement>) {
        let type = row.kind.type
        var fields = [Self.exported("key", key), ("type", .text(type.name)), ("part", .count(part))]
        fields.append(("elements", .list(elements.map { .object($0.fields(as: type, bytes: Self.exported)) })))
        if row.expiresAt != 0 { fields.append(("expiresAt", .number(row.expiresAt))) }
        put(.object(fields))
    }

    private static func exported(_ name: String, _ bytes: [UInt8]) -> (String, JSONValue) {
        String(validating: bytes, as: UTF8.self).map { (name, .text($0)) } ?? (
            name + "64", .text(Base64.encode(bytes))
        )
    }

    /// Writes a remark that does not indicate damage.
    package func note(_ text: String) { row("note", [("note", .text(text))], "note: \(text)") }

    /// Writes a table with column headings, or one JSON object per row.
    package func table(_ type: String, _ columns: [String], _ rows: [[JSONValue]]) {
        if format == .json {
            for row in rows { put(.object([("type", .text(type))] + zip(columns, row).map { ($0, $1) })) }
            return
        }
        guard !rows.isEmpty else { return }
        let cells = [columns] + rows.map { $0.map(cell) }
        // A heading is aligned like the first cell of its column.
        for line in columnLines(cells, isRight: { isNumber(rows[max(0, $0 - 1)][$1]) }) { put(line) }
    }

    private func isNumber(_ value: JSONValue) -> Bool {
        switch value {
        case .number, .real: true
        default: false
        }
    }

    private func cell(_ value: JSONValue) -> String {
        switch value {
        case .null: "-"
        case .flag(let flag): flag ? "yes" : "no"
        case .number(let number): "\(number)"
        case .real(let number), .score(let number): Self.shown(number)
        case .text(let text): ByteText.escaped(Array(text.utf8))
        case .bytes(let bytes): keyFormat.show(bytes)
        case .list(let values): values.map(cell).joined(separator: ",")
        case .object(let fields): fields.map { "\($0.0)=\(cell($0.1))" }.joined(separator: " ")
        }
    }

    /// Formats a number with two decimal places.
    package static func shown(_ number: Double) -> String {
        guard number.isFinite, abs(number) < 1e15 else { return "-" }
        let hundredths = Int64((abs(number) * 100).rounded())
        let fraction = hundredths % 100
        return (number < 0 ? "-" : "") + "\(hundredths / 100).\(fraction < 10 ? "0" : "")\(fraction)"
    }

    private func put(_ value: JSONValue) {
        JSONText.append(to: &buffer, escapesDelete: false, value.write)
        endLine()
    }

    private func put(_ text: String) {
        buffer += Array(text.utf8)
        endLine()
    }

    private func endLine() {
        buffer.append(UInt8(ascii: "\n"))
        if buffer.count >= Self.bufferBytes { flush() }
    }

    // MARK: Keys

    /// Formats a stored key for the table format, and marks internal keys.
    package func shownKey(_ stored: [UInt8]) -> String {
        switch StoredKey(stored, isRaw: showsRawKeys) {
        case .user(let key), .raw(let key): keyFormat.show(key)
        case .system(let name):
            RoundRow(.system(name)).map { "(transaction) \($0.name)" } ?? "(system) " + keyFormat.show(name)
        case .collection(let page):
            "(collection \(page.id), slot \(page.slot.rawValue)) \(page.part)"
                + (page.part == .head ? "" : " \(page.number)")
        case .history(let revision): "(history) through revision \(revision)"
        case .etcd(let name): name.text(keyFormat)
        }
    }

    /// A stored key as JSON fields.
    package func keyFields(_ stored: [UInt8], _ name: String = "key") -> [(String, JSONValue)] {
        switch StoredKey(stored, isRaw: showsRawKeys) {
        case .user(let key), .raw(let key): [(name, .bytes(key))]
        case .system(let key):
            [(name, .bytes(key)), ("system", .flag(true))]
                + (RoundRow(.system(key)).map { [("transaction", .text($0.name))] } ?? [])
        case .collection(let page):
            [
                (name, .bytes(stored)), ("system", .flag(true)), ("collection", .number(page.id)),
                ("slot", .number(UInt64(page.slot.rawValue))), ("part", .text("\(page.part)")),
                ("number", .number(page.number)),
            ]
        case .history(let revision):
            [(name, .bytes(stored)), ("system", .flag(true)), ("history", .number(revision))]
        case .etcd(let row): [(name, .bytes(stored)), ("system", .flag(true))] + row.fields
        }
    }

    /// Formats a stored key for a table cell.
    package func keyCell(_ stored: [UInt8]?) -> JSONValue {
        guard let stored else { return .null }
        switch StoredKey(stored, isRaw: showsRawKeys) {
        case .user(let key), .raw(let key): return .bytes(key)
        case .system, .collection, .history, .etcd: return format == .json ? .bytes(stored) : .text(shownKey(stored))
        }
    }
}

/// A stored key, classified by its prefix byte.
package enum StoredKey: Equatable, Sendable {
    /// A user's key, without the prefix byte.
    case user([UInt8])
    /// An internal key.
    case system([UInt8])
    /// One row of a large collection: either its head or one of its pages.
    case collection(PageKey)
    /// A row of the change history, identified by the revision of its last change.
    case history(UInt64)
    case etcd(EtcdRowName)
    /// An uninterpreted key, as in a standalone tablet.
    case raw([UInt8])

    package init(_ stored: [UInt8], isRaw: Bool = false) {
        switch stored.first {
        case TabletRows.userPrefix where !isRaw: self = .user(Array(stored.dropFirst()))
        case TabletRows.internalPrefix where !isRaw: self = .system(Array(stored.dropFirst()))
        case EtcdRowFormat.prefix where !isRaw: self = EtcdRowName(stored).map { .etcd($0) } ?? .raw(stored)
        case HistoryFormat.prefix where !isRaw:
            self = stored.withUnsafeBytes(HistoryFormat.revision(ofKey:)).map { .history($0) } ?? .raw(stored)
        default:
            let page = isRaw ? nil : stored.withUnsafeBytes { PageKey(rowKey: $0) }
            self = page.map { .collection($0) } ?? .raw(stored)
        }
    }
}

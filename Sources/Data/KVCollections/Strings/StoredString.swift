import KVBase
import KVRequests

/// A string, opened for one command.
///
/// A string starts in its key's row. If a write with `StringRules` finds it too long for that, it moves into pages, and
/// stays there until it is replaced.
final class StoredString {
    let key: Bytes
    var expiresAt: UInt64 = 0
    private let workspace: Workspace
    /// The string, unless it is in pages.
    private var bytes: [UInt8] = []
    private var pages: StringPages?

    /// Creates an empty string, which replaces the key's value when it is saved.
    init(_ key: Bytes, _ workspace: Workspace) { (self.key, self.workspace) = (key, workspace) }

    convenience init(_ key: Bytes, _ row: KeyRow, _ workspace: Workspace) throws {
        guard row.kind.type == .string else { throw ServiceError.wrongType }
        self.init(key, workspace)
        expiresAt = row.expiresAt
        if row.kind.isSpread {
            pages = StringPages(try StringHeader(row), of: key, workspace)
        } else {
            bytes = row.bytes
        }
    }

    var length: Int { pages?.header.length ?? bytes.count }
    var storedBytes: Int { pages?.header.storedBytes ?? bytes.count }
    /// The size of the pages; nil if the string is in its key's row.
    var pageSize: StringPageSize? { pages?.header.pageSize }

    // MARK: Reading

    /// Visits the stored bytes within a range in order, until `body` returns false; all other bytes are zeros.
    ///
    /// `body` may change the bytes that it gets.
    func visit(_ range: Range<Int>, _ body: (_ offset: Int, BytesView) throws -> Bool) throws {
        // Read from copies, so that `body` can write to this string.
        if var pages { return try pages.visit(range, body) }
        let (bytes, part) = (bytes, range.clamped(to: 0..<bytes.count))
        guard !part.isEmpty else { return }
        _ = try bytes.withUnsafeBytes { try body(part.lowerBound, BytesView(rebasing: $0[part])) }
    }

    /// Appends a range of bytes to `output`; bytes past the end count as zeros.
    ///
    /// The caller must first charge the range as work, because absent pages cost nothing to look up.
    func read(_ range: Range<Int>, into output: inout [UInt8]) throws {
        let start = output.count
        output.reserveCapacity(start + range.count)
        try visit(range) { offset, bytes in
            output.overwrite(with: bytes, at: start + offset - range.lowerBound)
            return true
        }
        output.padWithZeros(to: start + range.count)
    }

    func read(_ range: Range<Int>) throws -> [UInt8] {
        if pages != nil { try workspace.spend(range.count) }
        var output: [UInt8] = []
        try read(range, into: &output)
        return output
    }

    /// All bytes, for a command that cannot work on parts of them.
    func contents() throws -> [UInt8] {
        guard pages != nil else { return bytes }
        try workspace.hold(length)
        var output: [UInt8] = []
        try read(0..<length, into: &output)
        return output
    }

    func equals(_ other: Bytes) throws -> Bool { try length == other.count && contents()[...].equals(other) }

    // MARK: Writing

    /// Extends the string with zeros to at least `end` bytes, in preparation for changing a part of it.
    ///
    /// The string may then be `slack` bytes longer than the limit.
    func reach(_ end: Int, slack: Int = 0) throws {
        guard let rules = workspace.context.strings ?? (pages == nil ? nil : .widest) else {
            guard end <= Limits.valueBytesMax else { throw ServiceError.stringTooLong }
            return bytes.padWithZeros(to: end)
        }
        guard end <= max(length, rules.lengthMax + slack) else {
            // No setting helps beyond Redis's own limit.
            throw end > Limits.stringBytesMax + slack ? ServiceError.stringTooLong : .stringTooLong(for: rules)
        }
        if max(end, length) > rules.pageSize.editedInRowBytesMax { try spread(rules) }
        if pages == nil { return bytes.padWithZeros(to: end) }
        let length = max(length, end)
        pages?.header.length = length
    }

    /// Overwrites bytes, and extends the string if necessary.
    func write(_ new: BytesView, at offset: Int) throws {
        try reach(offset + new.count)
        guard pages != nil else { return bytes.overwrite(with: new, at: offset) }
        try workspace.spend(new.count)
        try pages?.write(new, at: offset, workspace.context.strings ?? .widest)
    }

    /// Fills an empty string with a whole value.
    func fill(with value: BytesView) throws {
        guard let rules = workspace.context.strings, value.count > rules.pageSize.wholeInRowBytesMax else {
            guard value.count <= Limits.valueBytesMax else { throw ServiceError.stringTooLong }
            return bytes.overwrite(with: value, at: 0)
        }
        try write(value, at: 0)
    }

    /// Moves the string into pages, unless it is there already.
    func spread(_ rules: StringRules) throws {
        guard pages == nil else { return }
        try workspace.spend(bytes.count)
        var spread = try StringPages(of: key, pageSize: rules.pageSize, workspace)
        spread.header.length = bytes.count
        try exchange(&bytes, with: []).withUnsafeBytes { try spread.write($0, at: 0, rules) }
        pages = spread
    }

    /// Takes over the pages of another string of the same slot, whose key the caller must remove.
    func takePages(of other: StoredString) throws {
        (bytes, pages) = (other.bytes, other.pages)
        try pages?.give(to: key)
    }

    /// Fills an empty string with the stored pages of another one.
    func copyPages(of other: StoredString) throws {
        try spread(StringRules(bytesMax: Limits.stringBytesMax, pageSize: other.pageSize ?? .standard))
        pages?.header.length = other.length
        try other.visit(0..<other.length) { offset, bytes in
            try pages?.write(bytes, at: offset, .widest)
            return true
        }
    }

    /// Whether the string's pages are gone, which FLUSHALL does to keys of the system database.
    func hasLostPages() throws -> Bool { try pages?.hasHead() == false }

    /// Stores the string's row in the workspace.
    func save() throws {
        var row = KeyRow(kind: .string, expiresAt: expiresAt, bytes: pages?.header.encoded ?? bytes)
        row.kind.isSpread = pages != nil
        try workspace.spend(row.bytes.count)
        workspace.set(key, to: row)
    }

    func verify() throws { try pages?.verify(owner: key) }
}

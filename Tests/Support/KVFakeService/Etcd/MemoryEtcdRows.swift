package import KVBase
package import KVEtcd

/// The real code of a keyspace on rows in a dictionary, for comparing it with `EtcdModel` without a tablet.
package final class MemoryEtcdRows: EtcdRowSource {
    private final class Cursor: EtcdCursor {
        var rest: ArraySlice<(key: [UInt8], value: [UInt8])> = []

        var isValid: Bool { !rest.isEmpty }

        func withRow(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Void) throws {
            let row = rest[rest.startIndex]
            try row.key.withUnsafeBytes { key in try row.value.withUnsafeBytes { try body(key, $0) } }
        }

        func next() { rest.removeFirst() }
        func seek(to key: [UInt8]) { rest = rest.drop { $0.key.lexicographicallyPrecedes(key) } }
    }

    package static let slot = Slot(rawValue: 0x0102)

    package var firstRevision: Int64 = 1
    package var rows: [[UInt8]: [UInt8]] = [:]

    package init() {}

    package func row(_ key: [UInt8]) -> [UInt8]? { rows[key] }

    package func cursor(from start: [UInt8], below end: [UInt8]) -> any EtcdCursor {
        let (cursor, range) = (Cursor(), EtcdKeyRange(start, end: end))
        cursor.rest =
            rows.lazy.filter { range.contains($0.key) }.ordered { $0.key.lexicographicallyPrecedes($1.key) }[...]
        return cursor
    }

    package func view() throws -> EtcdView { try EtcdView(self, slot: Self.slot) }

    package func decodedRows() throws -> [EtcdRow] {
        try rows.map { key, value in
            try key.withUnsafeBytes { key in try value.withUnsafeBytes { try EtcdRow(key: key, value: $0) } }
        }
    }

    /// Stores the changes that `body` makes, as one log entry.
    package func withEntry<Value>(_ body: (EtcdWriter) throws -> Value) throws -> Value {
        let writer = try EtcdWriter(self, slot: Self.slot)
        let value = try body(writer)
        guard let (isCleared, writes, _) = writer.finish() else { return value }
        if isCleared { rows = [:] }
        for write in writes { rows[write.key] = write.value }
        if let deletion = writer.deletion {
            let live = EtcdKeyRange(deletion.liveRows.start, end: deletion.liveRows.end)
            rows = rows.filter { !live.contains($0.key) }
            deletion.forEachRow { rows[Array($0)] = $1.map { Array($0) } }
        }
        return value
    }

    @discardableResult
    package func run(_ command: EtcdCommand) throws -> EtcdResult {
        try command.isWrite ? withEntry { try $0.apply(command) } : view().answer(command)
    }

    /// Collects up to `count` old versions.
    package func collect(count: Int = .max) throws {
        try run(.collect(EtcdGarbage(in: view(), below: .max, count: count)))
    }
}

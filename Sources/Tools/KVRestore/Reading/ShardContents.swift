package import KVBase
import KVCollections
import KVInspection
package import KVRedisFormat
package import KVRequests
import KVShard
import KVStorage

/// The keys of one shard of a backup; valid only during the call that supplies it.
package struct ShardContents {
    package let number: UInt32
    /// The size of the shard's tablet in the backup.
    package let bytes: UInt64
    let tablet: Tablet

    /// The time of the shard's last entry, in milliseconds since 1970.
    package var loggedTimeMs: UInt64 { tablet.mark.loggedTime }

    /// Visits the selected keys that follow the stored key `last`, in ascending order, including expired ones.
    ///
    /// Without a selection, it visits all keys, including the cluster's own.
    package func forEachKey(
        in selection: KeySelection?,
        after last: [UInt8]? = nil,
        _ body: (BackedUpKey) throws -> Void
    ) throws {
        let start = last.map { [TabletRows.userPrefix] + $0 + [0] } ?? []
        for (lower, upper) in selection?.ranges ?? [([TabletRows.userPrefix], [TabletRows.userEnd])]
        where start.lexicographicallyPrecedes(upper) {
            let rows = try tablet.makeIterator(lower: lower, upper: upper, fillCache: false)
            try rows.seek(start.lexicographicallyPrecedes(lower) ? lower : start)
            while rows.isValid {
                let key = UnsafeRawBufferPointer(rebasing: rows.key.dropFirst())
                let database = Database(of: key)
                if database != .first, selection?.databases.contains(database) == false {
                    try rows.seek(KeySelection.end(of: [TabletRows.userPrefix] + database.prefix))
                    continue
                }
                if selection?.contains(key) != false {
                    try body(BackedUpKey(stored: key, value: try StoredValue(rows.value), tablet: tablet))
                }
                try rows.next()
            }
        }
    }
}

/// A key of a backup with its value.
///
/// SAFETY: it points into an iterator's row, so it must not outlive the call that supplies it.
package struct BackedUpKey {
    /// A collection or a long string contradicts itself, although its tables are intact.
    package struct Damage: Error, CustomStringConvertible {
        package let description: String
    }

    private static let partElements = 5_000

    /// The name with the prefix of its database.
    package let stored: UnsafeRawBufferPointer
    let value: StoredValue
    let tablet: Tablet

    package var database: Database { Database(of: stored) }
    package var name: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: Database.name(of: stored)) }
    /// In milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64 { value.expiresAt }

    package var type: ValueType { value.kind.type }

    package func isExpired(at timeMs: UInt64) -> Bool { value.isExpired(at: timeMs) }

    /// Reads a whole string, or about 1 MiB of a collection, without the hash fields that have expired at `timeMs`.
    ///
    /// The first part has the cursor 0, and `next` is 0 after the last part.
    package func part(at cursor: UInt64, timeMs: UInt64) throws -> (elements: [RedisElement], next: UInt64) {
        guard type != .string else { return ([RedisElement(try wholeString())], 0) }
        var (batch, context) = (RequestBatch(), CommandContext(time: timeMs))
        (context.allowance, context.stopsAtDamage) = (.unlimited, true)
        let arguments = CollectionPage.arguments(key: Array(stored), cursor: cursor, count: Self.partElements)
        batch.collection(.page, arguments, tag: 0)
        return try namingDamage {
            let result = try batch.bytes.withUnsafeBytes { bytes in
                guard case .collection(let request) = try Request(batch.items[0].request(in: bytes), from: .logged).body
                else { preconditionFailure("the batch holds a command on a collection") }
                return try CollectionEngine.run(request, in: nil, on: rows {}, context).result.get()
            }
            let page = try CollectionPage(OwnedReply(.result, value: result, type: value.kind.type))
            let elements = page?.elements.map {
                RedisElement($0.member, value: $0.value, score: $0.score, expiresAt: $0.expiresAt)
            }
            return (elements ?? [], page?.cursor ?? 0)
        }
    }

    /// Opens the collection for `body`; `onPage` is called before each page is read.
    func withCollection(
        at timeMs: UInt64,
        onPage: @escaping () throws -> Void,
        _ body: (CollectionContents) throws -> Void
    ) throws {
        let rows = rows(onPage: onPage)
        try namingDamage { try body(CollectionContents(Array(stored)[...], rows.keyRow, on: rows, at: timeMs)) }
    }

    /// Opens the string for `body`; `onPage` is called before each page is read.
    func withString<Value>(
        onPage: @escaping () throws -> Void = {},
        _ body: (StringContents) throws -> Value
    ) throws -> Value {
        let rows = rows(onPage: onPage)
        return try namingDamage { try body(StringContents(Array(stored)[...], rows.keyRow, on: rows)) }
    }

    /// Passes the stored pages of a string to `body` in order, and returns its length; nil unless it is in pages.
    package func forEachStoredPage(_ body: (_ offset: Int, UnsafeRawBufferPointer) -> Void) throws -> Int? {
        guard value.kind.isPagedString else { return nil }
        return try withString { string in
            try string.forEachStoredPage(body)
            return string.length
        }
    }

    func wholeString() throws -> [UInt8] {
        value.kind.isSpread ? try withString { try $0.read(0..<$0.length) } : Array(value.bytes)
    }

    private func rows(onPage: @escaping () throws -> Void) -> TabletPages {
        let row = KeyRow(kind: value.kind, expiresAt: value.expiresAt, bytes: Array(value.bytes))
        return TabletPages(tablet: tablet, keyRow: row, onPage: onPage)
    }

    private func namingDamage<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch
            where error is DecodingError || error is InconsistentSource
            || error is ServiceError
        {
            let key = "the \(value.kind.type.name) '\(ByteText.escaped(Array(name)))' in database \(database.number)"
            throw Damage(description: "\(key) is damaged: \((error as? ServiceError)?.message ?? "\(error)")")
        }
    }
}

/// The rows of one collection or long string.
private struct TabletPages: CollectionRows {
    let tablet: Tablet
    let keyRow: KeyRow
    let onPage: () throws -> Void

    func row(of key: Bytes) -> KeyRow? { keyRow }

    func page(_ key: PageKey) throws -> [UInt8]? {
        try onPage()
        return try tablet.get(key.rowKey)
    }
}

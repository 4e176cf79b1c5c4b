package import KVBase

/// Reads a whole collection of any size, one page at a time, for use by tools.
///
/// The size and work limits of commands do not apply. The rows must not change while they are read.
package struct CollectionContents {
    fileprivate let collection: StoredCollection

    /// Opens the collection in `row`, without the hash fields that have expired at `time`.
    package init(_ key: Bytes, _ row: KeyRow, on rows: any CollectionRows, at time: UInt64) throws {
        var context = CommandContext(time: time)
        context.allowance = .unlimited
        context.stopsAtDamage = true
        collection = try StoredCollection(key, row, Workspace(rows, context, slot: nil, packedElementsMax: 0))
    }

    package var count: Int { collection.count }

    /// The earliest expiry of a hash's remaining fields; 0 if none of them expires.
    package func firstFieldExpiry() throws -> UInt64 {
        guard collection.hasFieldExpiries else { return 0 }
        guard collection.space.isSpread else {
            return try collection.elements(withValues: false).map(\.expiresAt).filter { $0 != 0 }.min() ?? 0
        }
        guard collection.expiredCount < collection.tree.count else { return 0 }
        return try SortableScore(collection.tree.element(at: collection.expiredCount, collection.space)).bits
    }

    package func forEachElement(
        _ body: (_ member: Bytes, _ value: Bytes, _ score: Double, _ expiresAt: UInt64) throws -> Void
    ) throws {
        try collection.visitAll { try body($0.member, $0.value, $0.score, $0.expiresAt) }
    }
}

/// Reads the entries and the consumer groups of a stream of any size.
package struct StreamContents {
    private let stream: StoredStream

    /// - Precondition: `contents` belongs to a stream.
    package init(_ contents: CollectionContents) throws { stream = try StoredStream(contents.collection) }

    package var state: (lastID: StreamID, lastDeletedID: StreamID, addedCount: Int64) {
        (stream.state.lastID, stream.state.lastDeletedID, stream.state.addedCount)
    }

    package func forEachEntry(_ body: (StreamID, _ fields: [Bytes]) throws -> Void) throws {
        try stream.forEach(stream.ranks(StreamEntry.prefix)) { (entry: StreamEntry) in
            let fields = try entry.fields()
            guard !fields.isEmpty, fields.count.isMultiple(of: 2) else {
                throw DecodingError.inconsistent("an entry with \(fields.count) fields and values")
            }
            try body(entry.id, fields)
        }
    }

    package func groups() throws -> [(name: Bytes, lastID: StreamID, readCount: Int64?)] {
        try stream.groups().map { ($0.name, $0.lastID, $0.readCount) }
    }

    package func consumers(in group: Bytes) throws -> [(name: Bytes, seenAt: Int64, activeAt: Int64)] {
        try stream.consumers(of: find(group)).map { ($0.name, $0.seenAt, $0.activeAt) }
    }

    package func pendingCount(in group: Bytes) throws -> Int { try stream.ranks(find(group).pendingPrefix).count }

    package func forEachPending(
        in group: Bytes,
        _ body: (StreamID, _ deliveredAt: Int64, _ deliveries: Int64) throws -> Void
    ) throws {
        try stream.forEach(stream.ranks(find(group).pendingPrefix)) { (entry: PendingEntry) in
            try body(entry.id, entry.deliveredAt, entry.deliveries)
        }
    }

    package func ownedCount(of consumer: Bytes, in group: Bytes) throws -> Int {
        try stream.ranks(find(consumer, in: group).ownedPrefix).count
    }

    package func forEachOwned(of consumer: Bytes, in group: Bytes, _ body: (StreamID) throws -> Void) throws {
        try stream.forEach(stream.ranks(find(consumer, in: group).ownedPrefix)) { (entry: OwnedEntry) in
            try body(entry.id)
        }
    }

    private func find(_ group: Bytes) throws -> ConsumerGroup {
        guard let found = try stream.group(group) else { throw DecodingError.inconsistent("a group out of order") }
        return found
    }

    private func find(_ consumer: Bytes, in group: Bytes) throws -> Consumer {
        guard let found = try stream.consumer(consumer, of: find(group)) else {
            throw DecodingError.inconsistent("a consumer out of order")
        }
        return found
    }
}

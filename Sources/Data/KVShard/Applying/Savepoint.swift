import KVCollections
import KVRequests
import KVStorage

/// The state of a `StagedEntry` to which a compound request can roll back.
///
/// It saves the length of each buffer that only grows. The arena and the errors are not rolled back, because the reply
/// to the failed request may refer to them.
struct Savepoint {
    private enum Rows {
        /// Shares its memory with `known`, so the next change copies every row of the entry or the round.
        case all(KnownRows)
        /// Only the rows that may change, with their positions in `known`.
        case named([(position: Int, row: KnownRow)])
    }

    private let mark: TabletMark
    private let batch: WriteBatch.Mark
    private let stagedBytes: Int
    private let rows: Rows
    private let records: [[UInt8]: [UInt8]?]
    private let collections: CollectionStage
    private let eventBytes: Int
    private let removalCount: Int
    private let expiredCount: UInt64
    private let changeBytes: Int

    init(of entry: inout StagedEntry) { self.init(.all(entry.known), &entry) }

    /// A savepoint after which only these keys change.
    init(of entry: inout StagedEntry, changing keys: [UnsafeRawBufferPointer]) {
        self.init(.named(keys.map { entry.known.saved($0) }), &entry)
    }

    /// A savepoint after which only the requests of a transaction run.
    init(of entry: inout StagedEntry, before requests: [Request]) {
        self.init(Self.rows(changedBy: requests, in: &entry.known), &entry)
    }

    private init(_ rows: Rows, _ entry: inout StagedEntry) {
        entry.collections.arenaFloor = entry.arena.count
        mark = entry.mark
        batch = entry.batch.mark
        stagedBytes = entry.stagedBytes
        self.rows = rows
        records = entry.records
        collections = entry.collections
        eventBytes = entry.events.bytes.count
        removalCount = entry.removals.count
        expiredCount = entry.expiredCount
        changeBytes = entry.recordedChanges.count
    }

    /// Undoes everything that was staged after this savepoint; only a planted bug sets `keepsPages`.
    func restore(_ entry: inout StagedEntry, keepsPages: Bool) {
        entry.mark = mark
        entry.batch.rollBack(to: batch)
        entry.stagedBytes = stagedBytes
        switch rows {
        case .all(let rows): entry.known = rows
        // A row may stay in the list of deferred writes; `takeDeferred` skips it if its write has been undone.
        case .named(let rows): for (position, row) in rows { entry.known[position] = row }
        }
        entry.records = records
        entry.collections.goBack(to: collections, keepsPages: keepsPages)
        entry.events.rollBack(toByteCount: eventBytes)
        entry.removals.removeLast(entry.removals.count - removalCount)
        entry.expiredCount = expiredCount
        entry.recordedChanges.removeLast(entry.recordedChanges.count - changeBytes)
    }

    private static func rows(changedBy requests: [Request], in known: inout KnownRows) -> Rows {
        var rows: [(position: Int, row: KnownRow)] = []
        rows.reserveCapacity(requests.count)
        for request in requests {
            guard request.operation.mayBeInTransaction else { return .all(known) }
            switch request.body {
            case .collection(let collection): collection.forEachKey(first: request.key) { rows.append(known.saved($0)) }
            case .rename(let destination, _): rows += [known.saved(request.key), known.saved(destination)]
            default:
                rows.append(known.saved(request.key))
                if let upload = request.upload { rows.append(known.saved(upload.key)) }
            }
        }
        return .named(rows)
    }
}

extension KnownRows {
    fileprivate mutating func saved(_ key: UnsafeRawBufferPointer) -> (position: Int, row: KnownRow) {
        let position = add(key)
        return (position, self[position])
    }
}

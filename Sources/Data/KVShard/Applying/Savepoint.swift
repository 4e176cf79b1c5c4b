import KVBase
import KVCollections
import KVRequests
import KVStorage

extension ShardStateMachine {
    /// The state to which a compound request can roll back.
    struct Savepoint {
        enum Rows {
            /// Shares its memory with `known`, so the next change copies every row of the entry or the round.
            case all(KnownRows)
            /// Only the rows that may change, with their positions in `known`.
            case named([(position: Int, row: KnownRow)])
        }

        var staged: TabletMark
        var batch: WriteBatch.Mark
        var stagedBytes: Int
        var rows: Rows
        var records: [[UInt8]: [UInt8]?]
        var collections: CollectionStage
        var eventBytes: Int
        var expiredCount: UInt64
        var changeBytes: Int
    }

    func savepoint() -> Savepoint { savepoint(.all(known)) }

    /// A savepoint after which only these keys change.
    func savepoint(of keys: [UnsafeRawBufferPointer]) -> Savepoint { savepoint(.named(keys.map(savedRow))) }

    /// A savepoint after which only the requests of a transaction run.
    func savepoint(before requests: [Request]) -> Savepoint {
        var rows: [(position: Int, row: KnownRow)] = []
        rows.reserveCapacity(requests.count)
        for request in requests {
            guard request.operation.mayBeInTransaction else { return savepoint() }
            switch request.body {
            case .collection(let collection): collection.forEachKey(first: request.key) { rows.append(savedRow($0)) }
            case .rename(let destination, _): rows += [savedRow(request.key), savedRow(destination)]
            default: rows.append(savedRow(request.key))
            }
        }
        return savepoint(.named(rows))
    }

    private func savedRow(_ key: UnsafeRawBufferPointer) -> (position: Int, row: KnownRow) {
        let position = known.add(key)
        return (position, known[position])
    }

    private func savepoint(_ rows: Savepoint.Rows) -> Savepoint {
        collections.arenaFloor = arena.count
        return Savepoint(
            staged: staged,
            batch: batch.mark,
            stagedBytes: stagedBytes,
            rows: rows,
            records: records,
            collections: collections,
            eventBytes: events.bytes.count,
            expiredCount: expiredCount,
            changeBytes: recordedChanges.count
        )
    }

    func goBack(to savepoint: Savepoint) {
        collections.goBack(to: savepoint.collections, keepsPages: plantedBugs.contains(.rollbackKeepsPages))
        staged = savepoint.staged
        batch.rollBack(to: savepoint.batch)
        stagedBytes = savepoint.stagedBytes
        switch savepoint.rows {
        case .all(let rows): known = rows
        // A row may stay in the list of deferred writes; `takeDeferred` skips it if its write has been undone.
        case .named(let rows): for (position, row) in rows { known[position] = row }
        }
        records = savepoint.records
        events.rollBack(toByteCount: savepoint.eventBytes)
        expiredCount = savepoint.expiredCount
        recordedChanges.removeLast(recordedChanges.count - savepoint.changeBytes)
    }
}

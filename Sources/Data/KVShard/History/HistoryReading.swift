package import KVBase
package import KVRequests
import KVStorage

/// The work that reads of the history may still do; several shards can share one budget.
///
/// A read with any budget left makes progress, and each limit can be exceeded by one change.
package struct HistoryBudget: Sendable, Equatable {
    /// Events to return.
    package var events: Int
    /// The sum of their `pageBytes`.
    package var bytes: Int
    /// Bytes of history to look at, whether they match or not; a change has about 3 bytes beside its key.
    package var examinedBytes: Int

    package init(events: Int, bytes: Int = ChangeLimits.pageBytesMax, examinedBytes: Int = 4 << 20) {
        (self.events, self.bytes, self.examinedBytes) = (events, bytes, examinedBytes)
    }

    package var isSpent: Bool { events <= 0 || bytes <= 0 || examinedBytes <= 0 }
}

/// The outcome of reading one shard's history.
package enum HistoryRead: Sendable, Equatable {
    /// All matching changes through the revision `through`, in order; if `hasMore`, the budget ended the read early.
    case events([ChangeEvent], through: UInt64, hasMore: Bool)
    /// As in `ShardHistory.Coverage`.
    case compacted(oldest: UInt64)
    case notApplied
}

/// One shard's history and rows at one moment.
///
/// Made on the home scheduler, read on a worker. Let go of it soon, because the tablet keeps what it has replaced since.
package struct PinnedHistory<Store: RowStore>: Sendable {
    let pinned: PinnedShard<Store>
    private let plantedBugs: PlantedBugs

    package init(_ pinned: PinnedShard<Store>, plantedBugs: PlantedBugs = []) {
        (self.pinned, self.plantedBugs) = (pinned, plantedBugs)
    }

    package var history: ShardHistory { ShardHistory(pinned.shard, pinned.mark) }

    /// Reads the changes after a revision; it may read the disk.
    ///
    /// The kinds are `set` (for every type), `expire`, `persist`, `del`, `expired` and `flush`. A flush yields one event for each
    /// database, all with one revision.
    ///
    /// - Parameters:
    ///   - position: The revision through which the caller knows everything.
    ///   - filter: The keys to tell.
    ///   - wantsValues: Whether to look up each key's present row, for `value`, `expiresAt` and `isSuperseded`.
    ///   - slots: The shard's slots, for events of the kind `flush`.
    ///   - budget: Is reduced by the work that was done.
    /// - Returns: The events, and how far it looked; or why it cannot tell them.
    /// - Throws: if a row is damaged or a file cannot be read.
    @_specialize(where Store == Tablet)
    package func changes(
        after position: UInt64,
        matching filter: ChangeFilter,
        wantsValues: Bool,
        slots: ClosedRange<Int>,
        budget: inout HistoryBudget
    ) throws(ApplyError) -> HistoryRead {
        switch history.coverage(after: position, plantedBugs: plantedBugs) {
        case .compacted(let oldest): return .compacted(oldest: oldest)
        case .notApplied: return .notApplied
        case .covered: break
        }
        let end = pinned.mark.revision
        guard position < end, !budget.isSpent else { return .events([], through: position, hasMore: position < end) }
        var (events, through) = ([ChangeEvent](), position)
        var walk = try HistoryWalk(pinned)
        try walk.seek(to: position + 1)
        while var row = try walk.row() {
            while let change = try walk.next(in: &row) {
                guard change.revision > position else { continue }
                guard !budget.isSpent else { return .events(events, through: through, hasMore: true) }
                budget.examinedBytes -= change.key.count + 3
                through = change.revision
                let count = events.count
                if change.kind == .flush {
                    for database in change.databases where filter.databases.contains(database) {
                        events.append(event(change, in: database, [], row.time))
                        events[events.count - 1].slots = slots
                    }
                } else if filter.matches(stored: change.key) {
                    let name = Array(UnsafeRawBufferPointer(rebasing: Database.name(of: change.key)))
                    events.append(event(change, in: Database(of: change.key), name, row.time))
                    if wantsValues, change.kind.leavesKey { try addValue(of: change.key, to: &events[count]) }
                }
                budget.events -= events.count - count
                for index in count..<events.count { budget.bytes -= events[index].pageBytes }
            }
            through = row.lastRevision
            try walk.step()
        }
        return .events(events, through: end, hasMore: false)
    }

    private func event(_ change: RecordedChange, in database: Database, _ name: [UInt8], _ time: UInt64) -> ChangeEvent
    {
        ChangeEvent(
            shard: pinned.shard,
            revision: change.revision,
            database: database,
            key: name,
            kind: change.kind.event,
            type: change.kind.leavesKey ? change.type : nil,
            time: time
        )
    }

    /// A value that has expired but is not swept yet is still told, because its removal follows as an event.
    private func addValue(of key: UnsafeRawBufferPointer, to event: inout ChangeEvent) throws(ApplyError) {
        var reader = pinned.reader
        reader.moment = pinned.snapshot
        var damage: DecodingError?
        event.isSuperseded = true
        _ = try reader.withRow(key, false) { row in
            do throws(DecodingError) {
                let stored = try StoredValue(row)
                guard stored.version == event.revision else { return }
                (event.isSuperseded, event.expiresAt) = (false, pinned.shownExpiry(of: stored))
                if stored.kind.type == .string { event.value = Array(stored.bytes) }
            } catch {
                damage = error
            }
        }
        if let damage { throw .damagedRow(pinned.shard, damage) }
    }
}

/// A cursor over the rows of a shard's history.
struct HistoryWalk<Store: RowStore> {
    private let shard: ShardID
    private var cursor: Store.Cursor

    init(_ pinned: PinnedShard<Store>) throws(ApplyError) {
        shard = pinned.shard
        do { cursor = try pinned.reader.store.makeCursor(at: pinned.snapshot) } catch {
            throw .storage(pinned.shard, error)
        }
    }

    /// Goes to the first row whose last revision is at least `revision`.
    mutating func seek(to revision: UInt64) throws(ApplyError) {
        do { try cursor.seek(to: HistoryFormat.key(revision)) } catch { throw .storage(shard, error) }
    }

    mutating func step() throws(ApplyError) {
        do { try cursor.next() } catch { throw .storage(shard, error) }
    }

    /// The row on which it stands, valid until it moves; nil after the last one.
    func row() throws(ApplyError) -> HistoryRow? {
        guard cursor.isValid, let revision = HistoryFormat.revision(ofKey: cursor.key) else { return nil }
        do { return try HistoryRow(lastRevision: revision, cursor.value) } catch { throw .damagedRow(shard, error) }
    }

    func next(in row: inout HistoryRow) throws(ApplyError) -> RecordedChange? {
        do { return try row.next() } catch { throw .damagedRow(shard, error) }
    }
}

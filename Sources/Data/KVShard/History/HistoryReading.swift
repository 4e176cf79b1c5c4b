package import KVBase
import KVCollections
package import KVRequests
import KVStorage

/// The remaining work allowed for reading the history; several shards can share one budget.
///
/// A read makes progress if any budget is left, so it may exceed a limit by one change.
package struct HistoryBudget: Sendable, Equatable {
    /// The number of events that may still be returned.
    package var events: Int
    /// The total size of the events that may still be returned, as measured by `ChangeEvent.pageBytes`.
    package var bytes: Int
    /// The number of history bytes that may still be examined, including changes that do not match the filter.
    ///
    /// Each change occupies the length of its key plus about 3 bytes.
    package var examinedBytes: Int

    package init(events: Int, bytes: Int = ChangeLimits.pageBytesMax, examinedBytes: Int = 4 << 20) {
        (self.events, self.bytes, self.examinedBytes) = (events, bytes, examinedBytes)
    }

    package var isSpent: Bool { events <= 0 || bytes <= 0 || examinedBytes <= 0 }
}

package enum HistoryRead: Sendable, Equatable {
    /// All matching changes in order, up to and including the given revision.
    ///
    /// If `hasMore` is true, the read stopped early because its budget ran out.
    case events([ChangeEvent], through: UInt64, hasMore: Bool)
    /// Some of the requested changes were trimmed; `oldest` is the earliest valid starting position.
    case compacted(oldest: UInt64)
    case notApplied
}

/// A snapshot of one shard's history and rows.
///
/// Create it on the home scheduler and read it on a worker. Release it soon, because it keeps overwritten data alive.
package struct PinnedHistory<Store: RowStore>: Sendable {
    let pinned: PinnedShard<Store>
    private let plantedBugs: PlantedBugs

    package init(_ pinned: PinnedShard<Store>, plantedBugs: PlantedBugs = []) {
        (self.pinned, self.plantedBugs) = (pinned, plantedBugs)
    }

    package var history: ShardHistory { ShardHistory(pinned.shard, pinned.mark) }

    /// Reads the changes after a revision; it may read the disk.
    ///
    /// The kinds are `set` (for every type), `expire`, `persist`, `del`, `expired` and `flush`. A flush yields one
    /// event for each database, all with one revision.
    ///
    /// Both halves of a split shard inherit its history. Each half reports the changes of its own keys, and every
    /// flush.
    ///
    /// - Parameters:
    ///   - position: The last revision that the caller has seen.
    ///   - filter: The keys to report.
    ///   - wantsValues: Whether to look up each key's present row, for `value`, `expiresAt` and `isSuperseded`.
    ///   - slots: The shard's slots, for events of the kind `flush`.
    ///   - budget: Is reduced by the work that was done.
    /// - Returns: The events and the last revision examined, or the reason why they are unavailable.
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
                } else if filter.matches(stored: change.key), isOwn(change.key) {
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

    private func isOwn(_ key: UnsafeRawBufferPointer) -> Bool {
        pinned.mark.slots?.contains(Int(Slot(key: key).rawValue)) ?? true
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

    /// Adds the key's value to the event.
    ///
    /// An expired value is included too, since its removal will follow as a separate event.
    private func addValue(of key: UnsafeRawBufferPointer, to event: inout ChangeEvent) throws(ApplyError) {
        var damage: DecodingError?
        var paged: KeyRow?
        event.isSuperseded = true
        _ = try pinned.reader.withRow(key, false) { row in
            do throws(DecodingError) {
                let stored = try StoredValue(row)
                guard stored.version == event.revision else { return }
                (event.isSuperseded, event.expiresAt) = (false, pinned.shownExpiry(of: stored))
                if stored.kind.isPagedString {
                    paged = KeyRow(stored)
                } else if stored.kind.type == .string {
                    event.value = Array(stored.bytes)
                }
            } catch {
                damage = error
            }
        }
        if let damage { throw .damagedRow(pinned.shard, damage) }
        if let paged { (event.value, event.omittedValueBytes) = try pinned.listedValue(of: key, paged: paged) }
    }
}

/// A cursor over the rows of a shard's history.
struct HistoryWalk<Store: RowStore> {
    private let shard: ShardID
    private var cursor: Store.Cursor

    init(_ pinned: PinnedShard<Store>) throws(ApplyError) {
        shard = pinned.shard
        do { cursor = try pinned.reader.store.makeCursor(at: pinned.reader.moment) } catch {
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

    /// The current row, valid until the cursor moves; nil at the end.
    func row() throws(ApplyError) -> HistoryRow? {
        guard cursor.isValid, let revision = HistoryFormat.revision(ofKey: cursor.key) else { return nil }
        do { return try HistoryRow(lastRevision: revision, cursor.value) } catch { throw .damagedRow(shard, error) }
    }

    func next(in row: inout HistoryRow) throws(ApplyError) -> RecordedChange? {
        do { return try row.next() } catch { throw .damagedRow(shard, error) }
    }
}

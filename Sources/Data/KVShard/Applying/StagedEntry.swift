import KVBase
import KVCollections
import KVEtcd
import KVRequests
import KVStorage

/// The state of one shard's part of the log entry that is being applied, without access to the tablet.
///
/// `begin` starts each attempt to prepare the entry, a `Savepoint` undoes a part of an attempt, and `end` follows the
/// write. One value serves all entries of a shard, so that its buffers keep their capacity. `StagedEntryTests` fails
/// until a new property has its place in each of these steps.
///
/// A class holds this value, which leads to two rules:
/// - Every method is `mutating`. For any other method, the class would retain all buffers during the call.
/// - The class passes no closure to a method. The closure could reach this value again, and the accesses would overlap.
struct StagedEntry {
    /// The largest buffer to reuse for the next entry; larger ones are freed.
    private static var bytesKept: Int { 1 << 20 }

    let shard: ShardID

    // MARK: Inputs, which last through all attempts

    var commands: [EntryCommand] = []
    /// The kinds of events to collect in `events`.
    var demand: EventDemand = []
    /// The raised size limits for the commands that are currently running.
    var allowance = Allowance()
    private(set) var fetched = FetchedRows()
    /// Whether `fetched` may hold anything; it is large, so even checking or resetting it is costly.
    private var hasFetched = false

    // MARK: Views into the payload, which last until `forgetPayload`

    var requests: [Request] = []
    /// The rows that the commands read, by user key, including the changes so far.
    ///
    /// Writes to other keys are not tracked, because no command of the entry reads them.
    var known = KnownRows()

    // MARK: The results of an attempt, which last until the next `begin`

    /// Whether the attempt has succeeded, and the shard only waits for the entry's other shards to be prepared.
    var isReady = false
    /// The shard's revision before this entry.
    private(set) var baseRevision: UInt64
    /// The mark to write with `batch`.
    var mark: TabletMark
    var batch = WriteBatch()
    /// The size of the staged writes.
    ///
    /// It is counted here, not by the storage engine, so that replicas with different engine versions hit the limit at
    /// the same command.
    var stagedBytes = 0
    /// The rows read or rewritten by this entry, back to back.
    ///
    /// It only grows while the entry is processed.
    var arena: [UInt8] = []
    /// The session and token rows that this entry has read or written, by row key; nil means that the row is absent.
    var records: [[UInt8]: [UInt8]?] = [:]
    /// The keys of the rows that must be fetched before the next attempt.
    var missing: [[UInt8]] = []
    /// The keys of the missing rows for which only the row header must be fetched, not the value.
    var missingHeads: Set<[UInt8]> = []
    var collections = CollectionStage()
    /// The new lock row; nil if the entry does not change it.
    var lock: ShardLock?
    var etcdWriter: EtcdWriter?
    var etcdNews: EtcdNews?
    var events = KeyEvents()
    var eventSources: [EventSource] = []
    /// The keys that this entry removes, for the `RemovalTable`.
    var removals: [Removal] = []
    /// How many expired keys this entry removes or replaces.
    var expiredCount: UInt64 = 0
    /// How many keys this entry evicts.
    ///
    /// Evictions have entries of their own, which are neither rolled back nor prepared on a worker.
    var evictedCount: UInt64 = 0
    /// This entry's changes, encoded for history rows.
    var recordedChanges: [UInt8] = []
    var replies: [StagedReply] = []
    /// The errors of the failed replies, indexed by `StagedReply.fault`.
    var faults: [ServiceError] = []

    // MARK: Scratch space, which is overwritten by each use

    /// A new row; the arena cannot be used, because the old row is being read from it.
    var rowBuffer: [UInt8] = []
    /// The reply to the command whose new row is in `rowBuffer`.
    var tokenBuffer: [UInt8] = []
    var historyHeader: [UInt8] = []

    init(_ shard: ShardID, after applied: TabletMark) {
        (self.shard, baseRevision, mark) = (shard, applied.revision, applied)
    }

    /// Discards all staged changes, and starts an attempt.
    mutating func begin(_ stamp: EntryStamp, after applied: TabletMark) {
        (isReady, baseRevision, mark) = (false, applied.revision, applied)
        (mark.appliedIndex, mark.appliedTerm) = (stamp.index, stamp.term)
        // Do not advance a frozen shard's time. Nodes hand the shard to its new group at different moments, and its
        // state must be the same on all of them.
        if !applied.flags.contains(.frozen) { mark.loggedTime = max(applied.loggedTime, stamp.time) }
        batch.removeAll()
        (stagedBytes, expiredCount, evictedCount) = (0, 0, 0)
        if !arena.isEmpty { arena.removeAll(keepingCapacity: arena.capacity <= Self.bytesKept) }
        if !records.isEmpty { records.removeAll() }
        if !missing.isEmpty { missing.removeAll() }
        if !missingHeads.isEmpty { missingHeads.removeAll() }
        collections = CollectionStage()
        if lock != nil { lock = nil }
        if etcdWriter != nil { etcdWriter = nil }
        if etcdNews != nil { etcdNews = nil }
        if !events.isEmpty { events = KeyEvents() }
        if !eventSources.isEmpty { eventSources.removeAll(keepingCapacity: eventSources.count <= 1_024) }
        if !removals.isEmpty { removals.removeAll(keepingCapacity: removals.capacity <= RemovalTable.cellsMax) }
        if !recordedChanges.isEmpty {
            recordedChanges.removeAll(keepingCapacity: recordedChanges.capacity <= Self.bytesKept)
        }
        if !replies.isEmpty { replies.removeAll(keepingCapacity: true) }
        if !faults.isEmpty { faults.removeAll() }
    }

    /// Adds the rows that are written only at the end of an entry.
    @inline(__always)
    mutating func completeBatch() {
        if collections.byteCount > 0 { writeDeferredRows() }
        if !recordedChanges.isEmpty { writeHistoryRows() }
        if etcdWriter != nil { writeEtcdRows() }
    }

    /// Drops all views into the payload; call it while the payload is still borrowed.
    mutating func forgetPayload() {
        known.removeAll()
        requests.removeAll(keepingCapacity: true)
    }

    /// Ends an entry whose batch has been written; its replies, events and counts stay readable.
    mutating func end() {
        isReady = false
        if exchange(&hasFetched, with: false) { fetched = FetchedRows() }
        if batch.byteCount > Self.bytesKept { batch = WriteBatch() }
    }

    /// Frees an arena of many megabytes now, because the next entry may not come soon.
    mutating func dropLargeArena() {
        if arena.capacity > Self.bytesKept { (arena, replies) = ([], []) }
    }

    // MARK: Work from other threads

    /// Accepts rows that a worker read for this entry.
    mutating func deliver(_ rows: FetchedRows) {
        fetched.rows.merge(rows.rows) { _, new in new }
        fetched.prepared = rows.prepared
        hasFetched = true
    }

    /// Whether `prepare` would only take over earlier results for the entry at `index`.
    mutating func hasResults(for index: LogIndex) -> Bool {
        (isReady && mark.appliedIndex == index) || (hasFetched && fetched.prepared != nil)
    }

    /// Takes the results of an attempt that has succeeded on a worker.
    mutating func takePrepared() -> PreparedEntry {
        PreparedEntry(
            changes: takeChanges(),
            arena: arena,
            replies: replies,
            faults: faults,
            eventSources: eventSources,
            openings: collections.openings,
            lock: lock,
            etcdNews: etcdNews
        )
    }

    /// Replaces the results of the last attempt with those of a worker; false if no worker has prepared the entry.
    @inline(__always)
    mutating func adoptPrepared() throws(ApplyError) -> Bool {
        guard hasFetched, let result = fetched.prepared else { return false }
        // A failure may be transient, so the next attempt starts over.
        if case .failure = result { fetched = FetchedRows() }
        let prepared = try result.get()
        adopt(prepared.changes)
        (arena, replies, faults) = (prepared.arena, prepared.replies, prepared.faults)
        eventSources = prepared.eventSources
        (lock, etcdNews, collections.openings) = (prepared.lock, prepared.etcdNews, prepared.openings)
        return true
    }

    /// Ends an overlay's speculative entry, and returns its changes.
    ///
    /// The changed rows stay readable, because the overlay may run the next entry before they reach the store.
    @inline(__always)
    mutating func endTrials() -> EntryChanges {
        completeBatch()
        let changes = takeChanges()
        if !changes.pages.isEmpty { collections.earlierPages.merge(changes.pages) }
        // The next entry is probably as large, so a small batch is replaced by one of the same capacity.
        if batch.byteCount > 4 << 10 { batch = WriteBatch() } else { batch.removeAll() }
        recordedChanges.removeAll(keepingCapacity: true)
        (baseRevision, stagedBytes, collections.byteCount) = (mark.revision, 0, 0)
        return changes
    }

    @inline(__always)
    private mutating func takeChanges() -> EntryChanges {
        EntryChanges(
            mark: mark,
            batch: batch,
            pages: exchange(&collections.pages, with: PageChanges()),
            hasLongRoot: exchange(&collections.hasLongRoot, with: false),
            events: exchange(&events, with: KeyEvents()),
            removals: exchange(&removals, with: []),
            expiredCount: exchange(&expiredCount, with: 0)
        )
    }

    @inline(__always)
    mutating func adopt(_ changes: EntryChanges) {
        (mark, batch, events, expiredCount) = (changes.mark, changes.batch, changes.events, changes.expiredCount)
        (collections.pages, collections.hasLongRoot, removals) = (changes.pages, changes.hasLongRoot, changes.removals)
    }
}

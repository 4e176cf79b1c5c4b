package import KVBase
import KVCollections
import KVRequests
package import KVStorage

/// Applies the committed commands of one shard to its tablet.
///
/// 1. `prepare` evaluates an entry's commands in order. Each sees the changes of the commands before it.
///    Rows are read only for commands whose result depends on them.
/// 2. If rows are not in memory, `prepare` changes nothing and returns their keys. A worker fetches them, and
///    `deliver` keeps them until the entry is applied, so each retry makes progress despite cache evictions.
///    If a command on collections needs the disk or much work, a worker prepares the whole entry on an `overlay`.
/// 3. `commit` writes all changes in one batch with the new mark (index, term, revision, time, hash).
/// 4. The replies can be read once, until the next `prepare`.
///
/// An entry at or below the tablet's own applied index is skipped. The outcome depends only on the entry and the rows,
/// so every replica and every replay produces the same rows, replies and hash. Damaged rows and unreadable commands
/// throw; they are never skipped.
// SENDABLE: confined to the group's home scheduler. An overlay is instead used by one worker at a time.
package final class ShardStateMachine<Store: RowStore>: @unchecked Sendable {
    package let shard: ShardID
    package let store: Store
    /// The tablet's applied state: index, term, revision, time and hash.
    package internal(set) var mark: TabletMark

    /// The commands of the current entry.
    var commands: [EntryCommand] = []

    /// The mark that `commit` will write.
    var staged: TabletMark
    var batch = WriteBatch()
    /// The size of the staged writes.
    ///
    /// It is counted here, not by the storage engine, so that replicas with different engine versions hit the limit at
    /// the same command.
    var stagedBytes = 0
    /// A buffer that holds the rows read or rewritten by this entry, back to back.
    ///
    /// It only grows while the entry is processed.
    var arena: [UInt8] = []
    /// Scratch space for building a new row.
    ///
    /// The arena cannot be used, because the old row is being read from it.
    var rowBuffer: [UInt8] = []
    /// Scratch space for the reply to the command whose new row is in `rowBuffer`.
    var tokenBuffer: [UInt8] = []
    /// The decoded requests.
    ///
    /// They are views into the payload, valid until `prepare` returns.
    private(set) var requests: [Request] = []
    /// The rows that this entry's commands read, by user key, including the changes so far.
    ///
    /// Writes to other keys are not tracked, because no command of the entry reads them. The keys are views into the
    /// payload.
    var known = KnownRows()
    /// The session and token rows that this entry has read or written, by row key; nil means that the row is absent.
    var records: [[UInt8]: [UInt8]?] = [:]
    var missing: [[UInt8]] = []
    /// The keys of the missing rows for which only the row header must be fetched, not the value.
    var missingHeads: Set<[UInt8]> = []
    private(set) var fetched = FetchedRows()
    /// Whether `fetched` may hold anything; it is large, so even checking or resetting it is costly.
    private var hasFetched = false
    /// The changes that this node's leader executor has computed for coming entries, oldest first.
    var computed: [ComputedChanges] = []
    var collections = CollectionStage()
    package internal(set) var etcd: ShardEtcd?
    package var longPages = LongPages()
    /// Learns which sessions must be renewed in the other shards; nil in the offline tools.
    package var sessionActivity: SessionActivity?
    /// The raised size limits for the commands that are currently running.
    var allowance = Allowance()
    /// The inputs that the running commands had on an overlay, if those inputs differ from the shard's current state.
    var trialInputs = TrialInputs()
    /// Whether the running command is refused if it meets a damaged collection; only `trial` sets this.
    var stopsAtDamage = false
    /// The lock row as of the last applied entry; nil until it is first needed.
    var cachedLock: ShardLock?
    /// The lock row that `commit` will write; nil if the entry does not change it.
    var stagedLock: ShardLock?
    /// Whether this shard has prepared the current entry, and is only waiting for the entry's other shards to be
    /// prepared.
    private var isReady = false
    /// Whether this is an overlay on a worker, which may read the disk and run for a long time.
    private(set) var isOnWorker = false
    /// The largest arena to reuse for the next entry; larger arenas are freed.
    private static var arenaBytesKept: Int { 1 << 20 }
    /// The minimum number of keys worth prefetching, since prefetching looks up each key a second time.
    static var announcedReadsMin: Int { 6 }
    package var plantedBugs: PlantedBugs = []
    /// The kinds of events to collect in `events` for this entry.
    var demand: EventDemand = []
    var events = KeyEvents()
    /// How many expired keys this entry removes or replaces.
    var expiredCount: UInt64 = 0
    /// How many keys this entry evicts.
    ///
    /// Evictions have entries of their own, which are neither rolled back nor prepared on a worker.
    var evictedCount: UInt64 = 0
    /// This entry's changes, encoded for history rows.
    var recordedChanges: [UInt8] = []
    /// Scratch space for the header of a change-history row.
    var historyHeader: [UInt8] = []
    var replies: [StagedReply] = []
    /// The errors of this entry's failed replies, indexed by `StagedReply.fault`.
    var faults: [ServiceError] = []

    /// Creates the state machine for a shard.
    ///
    /// The `epoch` argument is used only if nothing was ever applied to the tablet.
    package init(shard: ShardID, store: Store, epoch: Epoch) {
        self.shard = shard
        self.store = store
        mark = store.mark
        if mark.epoch == Epoch(0) { mark.epoch = epoch }
        staged = mark
    }

    /// The state from which a worker can make an overlay.
    package struct Seed: Sendable {
        package let shard: ShardID
        package let store: Store
        package let mark: TabletMark
        let plantedBugs: PlantedBugs
        var revisionOrigin: UInt64 = 0
        var sessionActivity: SessionActivity?
    }

    /// The current state from which a worker can create an overlay.
    ///
    /// Read this property only on the home scheduler.
    package var seed: Seed {
        Seed(shard: shard, store: store, mark: mark, plantedBugs: plantedBugs, sessionActivity: sessionActivity)
    }

    /// Creates an overlay from `seed`; this initializer can be called on any thread.
    init(overlaying seed: Seed) {
        (shard, store, mark, staged) = (seed.shard, seed.store, seed.mark, seed.mark)
        (plantedBugs, sessionActivity, isOnWorker) = (seed.plantedBugs, seed.sessionActivity, true)
        trialInputs.revisionOrigin = seed.revisionOrigin
    }

    /// Returns an overlay of this state machine, on which a worker can prepare an entry.
    ///
    /// The original must not apply any entry while the overlay is in use. Call this method only on the home scheduler.
    func overlay() -> ShardStateMachine {
        let overlay = ShardStateMachine(overlaying: seed)
        (overlay.commands, overlay.demand, overlay.allowance) = (commands, demand, allowance)
        return overlay
    }

    /// The result of `prepare`.
    enum Preparation {
        /// The entry is prepared, and the caller may call `commit`.
        case ready
        /// The entry was applied before.
        case skipped
        /// These rows must be read first; nothing has changed.
        case blocked([[UInt8]])
        /// A worker must prepare the entry; nothing has changed.
        case needsWorker
    }

    /// Evaluates `commands`, which were read from `payload`, and stages their changes.
    ///
    /// - Throws: if a command or a row cannot be read.
    func prepare(
        _ entry: EntryStamp,
        payload: UnsafeRawBufferPointer,
        wantsReplies: Bool
    ) throws(ApplyError) -> Preparation {
        if isReady, staged.appliedIndex == entry.index { return .ready }
        isReady = false
        if !replies.isEmpty { replies.removeAll(keepingCapacity: true) }
        if !faults.isEmpty { faults.removeAll() }
        guard entry.index > mark.appliedIndex else { return .skipped }
        if hasFetched, let prepared = fetched.prepared { return try adopt(prepared) }
        begin(entry)
        if !computed.isEmpty { stageComputedChanges(in: payload) }
        defer {
            known.removeAll()
            requests.removeAll(keepingCapacity: true)
        }
        try decodeCommands(entry, payload)
        if known.count >= Self.announcedReadsMin, !isOnWorker {
            store.announceReads(TabletRows.userPrefix, known.positions.map { known.key(at: $0) })
        }
        var position = 0
        while position < commands.count, !collections.needsWorker {
            guard requests[position].operation == .collectionWrite else {
                try prepare(requests[position], commands[position], wantsReply: wantsReplies)
                position += 1
                continue
            }
            let series = try self.series(from: position)
            let next = position + max(1, series.count)
            let isStaged = series.count > 1 ? try stage(series, from: position, wantsReplies: wantsReplies) : false
            if !isStaged {
                for single in position..<next where !collections.needsWorker {
                    try prepare(requests[single], commands[single], wantsReply: wantsReplies)
                }
            }
            position = next
        }
        guard missing.isEmpty, !collections.needsWorker else {
            replies.removeAll(keepingCapacity: true)
            return collections.needsWorker ? .needsWorker : .blocked(missing)
        }
        completeBatch()
        isReady = true
        return .ready
    }

    /// Adds the rows that are written only at the end of an entry.
    @inline(__always)
    func completeBatch() {
        if collections.byteCount > 0 { writeDeferredRows() }
        if !recordedChanges.isEmpty { writeHistoryRows() }
        if etcd != nil { writeEtcdRows() }
    }

    /// Discards all staged changes, and starts an entry.
    func begin(_ entry: EntryStamp) {
        etcd?.beginEntry()
        collections = CollectionStage()
        if !events.isEmpty { events = KeyEvents() }
        (expiredCount, evictedCount) = (0, 0)
        if !recordedChanges.isEmpty {
            recordedChanges.removeAll(keepingCapacity: recordedChanges.capacity <= Self.arenaBytesKept)
        }
        batch.removeAll()
        stagedBytes = 0
        if !arena.isEmpty { arena.removeAll(keepingCapacity: arena.capacity <= Self.arenaBytesKept) }
        if !missing.isEmpty { missing.removeAll() }
        if !missingHeads.isEmpty { missingHeads.removeAll() }
        if !records.isEmpty { records.removeAll() }
        if stagedLock != nil { stagedLock = nil }
        staged = mark
        staged.appliedIndex = entry.index
        staged.appliedTerm = entry.term
        // Do not advance a frozen shard's time. Nodes hand the shard to its new group at different moments, and its
        // state must be the same on all of them.
        if !mark.flags.contains(.frozen) { staged.loggedTime = max(mark.loggedTime, entry.time) }
    }

    private func adopt(_ prepared: Result<PreparedEntry, ApplyError>) throws(ApplyError) -> Preparation {
        // A failure may be transient, so the next attempt starts over.
        if case .failure = prepared { fetched = FetchedRows() }
        let entry = try prepared.get()
        (staged, batch, arena, replies, faults) = (entry.mark, entry.batch, entry.arena, entry.replies, entry.faults)
        (collections.pages, events, expiredCount) = (entry.pages, entry.events, entry.expiredCount)
        (collections.hasLongRoot, stagedLock) = (entry.hasLongRoot, entry.lock)
        if let news = entry.etcd { etcdPart().staged = news }
        return .ready
    }

    /// Registers the memory that `commit()` will access, so that it can be prefetched together with that of other
    /// shards.
    func announce(to prefetch: inout WritePrefetch) { store.announce(batch, to: &prefetch) }

    /// Writes the prepared changes.
    ///
    /// - Throws: the store's error; after `memtablesFull`, the call can be retried.
    func commit() throws(StorageError) {
        try store.write(batch, mark: staged)
        mark = staged
        if stagedLock != nil { cachedLock = stagedLock }
        isReady = false
        if !collections.pages.isEmpty { rememberPages() }
        if collections.hasLongRoot { longPages.hasLongRoot = true }
        if exchange(&hasFetched, with: false) { fetched = FetchedRows() }
        // Free the buffer after a large command.
        if batch.byteCount > Self.arenaBytesKept { batch = WriteBatch() }
    }

    /// Writes `batch` together with the new mark `next`.
    ///
    /// Call this method only between log entries, never while an entry is being applied.
    func continueFrom(_ next: TabletMark, writing batch: WriteBatch) throws(StorageError) {
        try store.write(batch, mark: next)
        mark = next
        isReady = false
    }

    /// Accepts rows that a worker read for the current entry.
    func deliver(_ rows: FetchedRows) {
        fetched.rows.merge(rows.rows) { _, new in new }
        fetched.prepared = rows.prepared
        hasFetched = true
    }

    /// Visits the replies to the last prepared entry, in command order.
    ///
    /// Call it only once per entry.
    func forEachReply(_ body: (_ ordinal: UInt32, _ reply: borrowing Reply) -> Void) {
        arena.withUnsafeBytes { arena in
            for staged in replies {
                body(staged.ordinal, reply(staged, in: arena))
            }
        }
        dropLargeArena()
    }

    /// Frees an arena of many megabytes now, because the next entry may not come soon.
    func dropLargeArena() {
        if arena.capacity > Self.arenaBytesKept { (arena, replies) = ([], []) }
    }

    @inline(__always)
    func reply(_ staged: StagedReply, in arena: UnsafeRawBufferPointer) -> Reply {
        Reply(
            staged.outcome,
            version: staged.version,
            expiresAt: staged.expiresAt,
            integer: staged.integer,
            value: staged.value.map { UnsafeRawBufferPointer(rebasing: arena[$0]) },
            type: staged.type,
            error: staged.fault < 0 ? nil : faults[staged.fault]
        )
    }

    // MARK: One command

    /// Decodes all requests and notes which keys are read.
    private func decodeCommands(_ entry: EntryStamp, _ payload: UnsafeRawBufferPointer) throws(ApplyError) {
        for command in commands {
            do {
                requests.append(try Request(command.request(in: payload), from: .logged))
            } catch {
                throw .unreadableCommand(index: entry.index, ordinal: command.ordinal, error)
            }
        }
        for position in commands.indices where isServed(commands[position]) {
            if Decision.readsRow(requests[position]) || looksForNewKey(requests[position]) {
                let key = requests[position].key
                // Read only the header if possible, so that deleting many long values does not load them all.
                if Decision.readsValue(requests[position]) {
                    known.set(key, to: .unread)
                } else {
                    known.add(key, startingAs: .unreadHead)
                }
            } else if requests[position].operation.isCompound {
                do {
                    try noteKeys(of: requests[position])
                } catch {
                    throw .unreadableCommand(index: entry.index, ordinal: commands[position].ordinal, error)
                }
            }
        }
        guard collections.readsUnnamedKeys else { return }
        for request in requests where !request.operation.isCompound { known.set(request.key, to: .unread) }
    }

    func isServed(_ command: EntryCommand) -> Bool {
        (command.epoch == mark.epoch && !mark.flags.contains(.frozen))
            || (plantedBugs.contains(.writesFrozenShard) && !isReleased)
    }

    /// Whether a request could remove rows that a split gave to another shard.
    ///
    /// Each replica drops those rows at its own pace, so the request's effect would differ between replicas.
    /// `collectionWrite` is included because it is the operation that purges a hash's expired fields.
    @inline(__always)
    func removesForeignRow(_ request: Request) -> Bool {
        guard let slots = mark.slots, !slots.contains(Int(request.slot.rawValue)) else { return false }
        return switch request.operation {
        case .sweep, .evict, .collect, .collectionWrite: !plantedBugs.contains(.sweepsForeignRow)
        default: false
        }
    }

    private func prepare(_ request: Request, _ command: EntryCommand, wantsReply: Bool) throws(ApplyError) {
        if case .shardOrder(let order) = request.body { return try obey(order, command, wantsReply: wantsReply) }
        guard isServed(command), !removesForeignRow(request), try !meetsLock(request) else {
            if wantsReply { refuse(request, command) }
            return
        }
        if request.operation.isCompound {
            guard var answer = try perform(request) else { return }
            // No row stores the reply to a plain command, so replicas still agree if this one reports the damage.
            if answer.isVoidedByDamage, request.operation == .collectionWrite { answer = failed(.damagedCollection) }
            answer.ordinal = command.ordinal
            if wantsReply {
                if let slots = mark.slots, request.operation.isForWholeShard {
                    answer.integer = Int64(slots.upperBound)
                }
                replies.append(answer)
            } else if request.operation == .transaction || answer.outcome == .result, let value = answer.value,
                value.upperBound == arena.count
            {
                // On a follower or during replay, no client is waiting for this reply. Free the reply's value, which
                // may be long.
                arena.removeLast(value.count)
            }
            return
        }
        var row = KnownRow.absent
        let readsRow = Decision.readsRow(request)
        if readsRow {
            guard let present = try present(request.key) else { return }
            row = present
        } else if looksForNewKey(request) {
            _ = try present(request.key)
        }
        // If any row is missing, stage nothing. This pass then only finds out which other rows must be fetched.
        guard missing.isEmpty else { return }
        let isTracked = readsRow || known.position(of: request.key) != nil
        var answer = stage(request, row, isTracked: isTracked)
        answer.ordinal = command.ordinal
        if wantsReply { replies.append(answer) }
    }

    /// Whether the row exists and is not expired at the entry's time.
    func isLive(_ row: KnownRow) -> Bool {
        row.state == .present && !(row.expiresAt != 0 && row.expiresAt <= staged.loggedTime)
            && !row.kind.hasEnded(at: staged.loggedTime)
    }

    /// Evaluates one write and stages its change.
    func stage(_ request: Request, _ row: KnownRow, isTracked: Bool) -> StagedReply {
        // A plain SET needs no decision, and nothing needs to be reported or tracked afterwards.
        let isBlind = row.state == .absent && !isTracked && !demand.contains(.changes)
        if isBlind, case .put(let value, .none, .none) = request.body {
            var reply = StagedReply(outcome: .done)
            _ = put(request.key, .set(value, .empty, expiresAt: 0), by: .put, &reply)
            return reply
        }
        let time = staged.loggedTime
        let isLive = isLive(row)
        var answer = StagedReply(outcome: .done)
        var rowCount = 0
        // `expire` keeps the value's type; every other write here stores a string.
        let kind = request.operation == .expire ? row.kind : .string
        arena.withUnsafeBytes { arena in
            let stored = row.state == .present ? StoredValue(row, in: arena) : nil
            let decision = Decision(request, row: stored, time: time)
            answer.outcome = decision.outcome
            answer.integer = decision.integer
            if let failure = decision.failure { answer.fault = note(failure.error) }
            if isLive {
                answer.version = row.version
                answer.expiresAt = row.expiresAt
                if decision.returnsPrevious { answer.value = row.bytes }
            }
            guard !decision.change.isNone else {
                if request.operation != .sweep, request.operation != .evict { noteUse(of: request.key, row) }
                return
            }
            if case .splice(let present, let bytes, let offset, let expiresAt) = decision.change {
                splice(present, bytes, at: offset).withUnsafeBytes {
                    rowCount = put(request.key, .set($0, .empty, expiresAt: expiresAt), by: request.operation, &answer)
                }
            } else {
                rowCount = put(
                    request.key,
                    decision.change,
                    kind: kind,
                    by: request.operation,
                    &answer
                )
            }
        }
        if demand.contains(.changes), answer.changed {
            recordEvents(of: request, answer)
        } else if answer.changed {
            noteIfExpired(request.key, row)
        }
        if isTracked, answer.changed {
            track(request.key, rowCount, answer, kind: kind)
            // `addDecimal` replies with the new value.
            if request.operation == .addDecimal { answer.value = known[request.key]?.bytes }
        }
        return answer
    }

    /// Stages a change to a key's row, and returns the new row's size in bytes.
    func put(
        _ key: UnsafeRawBufferPointer,
        _ change: Decision.Change,
        kind: ValueKind = .string,
        by operation: Operation,
        _ answer: inout StagedReply
    ) -> Int {
        withUnsafeTemporaryAllocation(byteCount: NewRow.scratchBytes, alignment: 1) { scratch in
            let row = NewRow(change, version: staged.revision + 1, kind: kind, scratch)
            // A command that rewrites a long value can exceed the batch limit. That failure is deterministic, so all
            // replicas agree on it. Puts get a higher limit that they can never reach, so an atomic MSET cannot partly
            // fail.
            let size = key.count + row.count + 24
            let bytesMax = operation == .put ? Limits.stagedBytesMax : Limits.batchBytesMax
            // Earlier commands may have used up the allowance, but a put must still fit.
            guard
                stagedBytes == 0 || stagedBytes + size <= bytesMax || allowance.admits(rowBytes: stagedBytes + size)
                    || (operation == .put && allowance.isGranted)
            else {
                answer = StagedReply(outcome: .failed)
                answer.fault = note(Self.entryIsFull(shard))
                return 0
            }
            stagedBytes += size
            write(key, row, &answer)
            if operation == .evict { evictedCount += 1 }
            recordChange(
                RecordedChange.Kind(operation, expiresAt: row.expiresAt),
                key,
                type: row.expiresAt == nil ? .string : kind.type
            )
            return row.count
        }
    }

    static func entryIsFull(_ shard: ShardID) -> ServiceError {
        ServiceError(.overloaded, "\(ServiceError.fullEntryText) \(shard); retry")
    }

    private func write(_ key: UnsafeRawBufferPointer, _ row: NewRow, _ answer: inout StagedReply) {
        staged.revision += 1
        answer.changed = true
        if let expiresAt = row.expiresAt {
            batch.put(TabletRows.userPrefix, key, row.header, row.first, row.second)
            answer.version = staged.revision
            answer.expiresAt = expiresAt
            if expiresAt != 0 { staged.flags.insert(.holdsExpiries) }
        } else {
            batch.delete(TabletRows.userPrefix, key)
            answer.version = 0
            answer.expiresAt = 0
        }
        hashLastRow(keyCount: key.count + 1, valueCount: row.count)
    }

    /// Adds the row that was staged last to the chained hash.
    @inline(__always)
    func hashLastRow(keyCount: Int, valueCount: Int) {
        staged.chainedHash = hash(ofLastRow: keyCount, valueCount, after: staged.chainedHash)
    }

    @inline(__always)
    func hash(ofLastRow keyCount: Int, _ valueCount: Int, after previous: UInt64) -> UInt64 {
        var hash = ContentHash(previous)
        hash.add(staged.revision)
        batch.withLast(keyCount + valueCount) { bytes in
            hash.add(UnsafeRawBufferPointer(rebasing: bytes[..<keyCount]))
            hash.add(UnsafeRawBufferPointer(rebasing: bytes[keyCount...]))
        }
        return hash.value
    }

    /// Remembers the row just written, for the commands that follow.
    func track(_ key: UnsafeRawBufferPointer, _ rowCount: Int, _ answer: StagedReply, kind: ValueKind = .string) {
        guard rowCount > 0 else {
            known.set(key, to: .absent)
            return
        }
        let header = withUnsafeTemporaryAllocation(byteCount: TabletRows.headerBytesMax, alignment: 1) {
            TabletRows.writeHeader(version: answer.version, expiresAt: answer.expiresAt, kind: kind, to: $0)
        }
        batch.withLast(rowCount) { arena.append(contentsOf: $0) }
        let row = KnownRow(
            version: answer.version,
            expiresAt: answer.expiresAt,
            bytes: arena.count - rowCount + header..<arena.count,
            kind: kind
        )
        known.set(key, to: row)
    }

    /// Answers a command that had no effect, so that the leader routes it again.
    private func refuse(_ request: Request, _ command: EntryCommand) {
        let state =
            isServed(command) && !removesForeignRow(request) ? "is locked by a transaction" : "is moving or has moved"
        var answer = failed(ServiceError(.moving, "shard \(shard) \(state); retry"))
        if plantedBugs.contains(.answersFromReleasedShard), case .round(let fields) = request.body,
            case .resolve = try? RoundCommand(fields).step
        {
            answer = StagedReply(outcome: .done)
        }
        answer.ordinal = command.ordinal
        replies.append(answer)
    }

    func note(_ fault: ServiceError) -> Int {
        faults.append(fault)
        return faults.count - 1
    }
}

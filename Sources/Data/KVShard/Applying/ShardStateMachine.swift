package import KVBase
import KVCollections
import KVRequests
package import KVStorage

/// Applies the committed commands of one shard to its tablet.
///
/// Its properties last as long as the shard. The state of the current entry is a `StagedEntry`.
///
/// 1. `prepare` evaluates an entry's commands in order. Each sees the changes of the commands before it.
///    Rows are read only for commands whose result depends on them.
/// 2. If rows are not in memory, `prepare` changes nothing and notes their keys. A worker fetches them, and
///    `deliver` keeps them until the entry is applied, so each retry makes progress despite cache evictions.
///    If a command on collections needs the disk or much work, a worker prepares the whole entry on an `overlay`.
/// 3. `commit` writes all changes in one batch with the new mark (index, term, revision, time, hash).
///    If the batch is large, a worker does most of that ahead; see `LargeCommit`.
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

    /// The entry that is being applied, or else the last one.
    var entry: StagedEntry

    /// The changes that this node's leader executor has computed for entries that the store may lack, oldest first.
    var computed: [ComputedChanges] = []
    package internal(set) var etcd: ShardEtcd?
    package var longPages = LongPages()
    private var changedKeys = ChangedKeys()
    /// The applied removals; nil at the coordinator, which asks the shard's leader.
    let removals: RemovalTable?
    /// Learns which sessions must be renewed in the other shards; nil in the offline tools.
    package var sessionActivity: SessionActivity?
    /// The inputs that the running commands had on an overlay, if those inputs differ from the shard's current state.
    var trialInputs = TrialInputs()
    /// Whether the running command is refused if it meets a damaged collection; only `trial` sets this.
    var stopsAtDamage = false
    /// Whether this is an overlay that tries requests before they are logged.
    var isTrying = false
    /// Set if this overlay has taken part in an earlier round of the leader executor.
    var roundStart: RoundStart?
    /// Whether this overlay has read a key in this round without adding it to `entry.known`.
    var hasReadUnknownKey = false
    /// The lock row as of the last applied entry; nil until it is first needed.
    var cachedLock: ShardLock?
    /// Whether this is an overlay on a worker, which may read the disk and run for a long time.
    private(set) var isOnWorker = false
    /// The minimum number of keys worth prefetching, since prefetching looks up each key a second time.
    static var announcedReadsMin: Int { 6 }
    package var plantedBugs: PlantedBugs = []

    /// Creates the state machine for a shard.
    ///
    /// The `epoch` argument is used only if nothing was ever applied to the tablet.
    package init(shard: ShardID, store: Store, epoch: Epoch) {
        self.shard = shard
        self.store = store
        mark = store.mark
        if mark.epoch == Epoch(0) { mark.epoch = epoch }
        entry = StagedEntry(shard, after: mark)
        removals = RemovalTable(after: mark.revision)
    }

    /// The state from which a worker can make an overlay.
    package struct Seed: Sendable {
        package let shard: ShardID
        package let store: Store
        package let mark: TabletMark
        let plantedBugs: PlantedBugs
        var revisionOrigin: UInt64 = 0
        var sessionActivity: SessionActivity?
        var removals: RemovalTable?
    }

    /// The current state from which a worker can create an overlay.
    ///
    /// Read this property only on the home scheduler.
    package var seed: Seed {
        Seed(
            shard: shard,
            store: store,
            mark: mark,
            plantedBugs: plantedBugs,
            sessionActivity: sessionActivity,
            removals: removals
        )
    }

    /// Creates an overlay from `seed`; this initializer can be called on any thread.
    init(overlaying seed: Seed) {
        (shard, store, mark, removals) = (seed.shard, seed.store, seed.mark, seed.removals)
        entry = StagedEntry(seed.shard, after: seed.mark)
        (plantedBugs, sessionActivity, isOnWorker) = (seed.plantedBugs, seed.sessionActivity, true)
        trialInputs.revisionOrigin = seed.revisionOrigin
    }

    /// Returns an overlay of this state machine, on which a worker can prepare an entry.
    ///
    /// The original must not apply any entry while the overlay is in use. Call this method only on the home scheduler.
    func overlay() -> ShardStateMachine {
        let overlay = ShardStateMachine(overlaying: seed)
        (overlay.entry.commands, overlay.entry.demand, overlay.entry.allowance) = (
            entry.commands, entry.demand, entry.allowance
        )
        return overlay
    }

    enum Preparation {
        /// The entry is prepared, and the caller may call `commit`.
        case ready
        /// The entry was applied before.
        case skipped
        /// The rows in `entry.missing` must be read first; nothing has changed.
        case blocked
        /// A worker must prepare the entry; nothing has changed.
        case needsWorker
    }

    /// Evaluates `entry.commands`, which were read from `payload`, and stages their changes.
    ///
    /// - Throws: if a command or a row cannot be read.
    func prepare(
        _ stamp: EntryStamp,
        payload: UnsafeRawBufferPointer,
        wantsReplies: Bool
    ) throws(ApplyError) -> Preparation {
        if entry.isReady, entry.mark.appliedIndex == stamp.index { return .ready }
        entry.isReady = false
        guard stamp.index > mark.appliedIndex else { return .skipped }
        if try entry.adoptPrepared() { return .ready }
        entry.begin(stamp, after: mark)
        if !computed.isEmpty { stageComputedChanges(in: payload) }
        defer { entry.forgetPayload() }
        try decodeCommands(stamp.index, payload)
        if entry.known.count >= Self.announcedReadsMin, !isOnWorker {
            store.announceReads(TabletRows.userPrefix, entry.known.positions.map { entry.known.key(at: $0) })
        }
        var position = entry.demand.isEmpty || !wantsReplies ? 0 : try prepareNotingEventSources()
        while position < entry.commands.count, !entry.collections.needsWorker {
            guard entry.requests[position].operation == .collectionWrite else {
                try prepare(entry.requests[position], entry.commands[position], wantsReply: wantsReplies)
                position += 1
                continue
            }
            let series = try self.series(from: position)
            let next = position + max(1, series.count)
            let isStaged = series.count > 1 ? try stage(series, from: position, wantsReplies: wantsReplies) : false
            if !isStaged {
                for single in position..<next where !entry.collections.needsWorker {
                    try prepare(entry.requests[single], entry.commands[single], wantsReply: wantsReplies)
                }
            }
            position = next
        }
        guard entry.missing.isEmpty, !entry.collections.needsWorker else {
            entry.replies.removeAll(keepingCapacity: true)
            return entry.collections.needsWorker ? .needsWorker : .blocked
        }
        entry.completeBatch()
        entry.isReady = true
        return .ready
    }

    /// Prepares the commands one by one, and returns the position after the last one that it has prepared.
    @inline(never)
    private func prepareNotingEventSources() throws(ApplyError) -> Int {
        var position = 0
        while position < entry.commands.count, !entry.collections.needsWorker {
            let (command, start) = (entry.commands[position], entry.events.bytes.count)
            try prepare(entry.requests[position], command, wantsReply: true)
            if case let end = entry.events.bytes.count, end > start {
                entry.eventSources.append(EventSource(ordinal: command.ordinal, bytes: start..<end))
            }
            position += 1
        }
        return position
    }

    /// Writes the prepared changes.
    ///
    /// - Throws: the store's error; after `memtablesFull`, the call can be retried.
    func commit() throws(StorageError) {
        try store.write(entry.batch, mark: entry.mark)
        if !entry.collections.pages.isEmpty { rememberPages() }
        endCommit()
    }

    @inline(__always)
    func endCommit() {
        mark = entry.mark
        if mark.flags.contains(.holdsCollections) { changedKeys.record(entry.batch) }
        if !entry.removals.isEmpty {
            removals?.add(entry.removals, through: mark.revision, slotCount: mark.slots?.count)
        }
        if entry.lock != nil { cachedLock = entry.lock }
        if entry.collections.hasLongRoot { longPages.hasLongRoot = true }
        entry.end()
    }

    /// Writes `batch` together with the new mark `next`.
    ///
    /// Call this method only between log entries, never while an entry is being applied.
    func continueFrom(_ next: TabletMark, writing batch: WriteBatch) throws(StorageError) {
        try store.write(batch, mark: next)
        (mark, changedKeys) = (next, ChangedKeys())
        entry.isReady = false
    }

    /// Returns the keys that were written since the last call, for the collector.
    package func takeChangedKeys() -> ChangedKeys { changedKeys.take() }

    /// Visits the replies to the last prepared entry, in command order.
    ///
    /// Call it only once per entry.
    func forEachReply(_ body: (_ ordinal: UInt32, _ reply: borrowing Reply) -> Void) {
        entry.arena.withUnsafeBytes { arena in
            for answer in entry.replies {
                body(answer.ordinal, reply(answer, in: arena))
            }
        }
        entry.dropLargeArena()
    }

    @inline(__always)
    func reply(_ answer: StagedReply, in arena: UnsafeRawBufferPointer) -> Reply {
        Reply(
            answer.outcome,
            version: answer.version,
            expiresAt: answer.expiresAt,
            integer: answer.integer,
            value: answer.value.map { UnsafeRawBufferPointer(rebasing: arena[$0]) },
            type: answer.type,
            error: answer.fault < 0 ? nil : entry.faults[answer.fault]
        )
    }

    func goBack(to savepoint: Savepoint) {
        savepoint.restore(&entry, keepsPages: plantedBugs.contains(.rollbackKeepsPages))
    }

    // MARK: One command

    /// Decodes all requests and notes which keys are read.
    private func decodeCommands(_ index: LogIndex, _ payload: UnsafeRawBufferPointer) throws(ApplyError) {
        for command in entry.commands {
            do {
                entry.requests.append(try Request(command.request(in: payload), from: .logged))
            } catch {
                throw .unreadableCommand(index: index, ordinal: command.ordinal, error)
            }
        }
        for position in entry.commands.indices where isServed(entry.commands[position]) {
            if Decision.readsRow(entry.requests[position]) || looksForNewKey(entry.requests[position]) {
                let key = entry.requests[position].key
                // Read only the header if possible, so that deleting many long values does not load them all.
                if Decision.readsValue(entry.requests[position]) {
                    entry.known.set(key, to: .unread)
                } else {
                    entry.known.add(key, startingAs: .unreadHead)
                }
                if let upload = entry.requests[position].upload { entry.known.set(upload.key, to: .unread) }
            } else if entry.requests[position].operation.isCompound {
                do {
                    try noteKeys(of: entry.requests[position])
                } catch {
                    throw .unreadableCommand(index: index, ordinal: entry.commands[position].ordinal, error)
                }
            }
        }
        guard entry.collections.readsUnnamedKeys else { return }
        for request in entry.requests where !request.operation.isCompound { entry.known.set(request.key, to: .unread) }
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
            if answer.isVoidedByDamage, request.operation == .collectionWrite {
                answer = entry.failed(.damagedCollection)
            }
            answer.ordinal = command.ordinal
            if wantsReply {
                if let slots = mark.slots, request.operation.isForWholeShard {
                    answer.integer = Int64(slots.upperBound)
                }
                entry.replies.append(answer)
            } else if request.operation == .transaction || answer.outcome == .result, let value = answer.value,
                value.upperBound == entry.arena.count
            {
                // On a follower or during replay, no client is waiting for this reply. Free the reply's value, which
                // may be long.
                entry.arena.removeLast(value.count)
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
        guard entry.missing.isEmpty else { return }
        let isTracked = readsRow || entry.known.position(of: request.key) != nil
        var answer = try stageWrite(request, row, isTracked: isTracked)
        answer.ordinal = command.ordinal
        if wantsReply { entry.replies.append(answer) }
    }

    /// Whether the row exists and is not expired at the entry's time.
    func isLive(_ row: KnownRow) -> Bool { row.isLive(at: entry.mark.loggedTime) }

    /// Evaluates one write and stages its change.
    func stage(_ request: Request, _ row: KnownRow, isTracked: Bool) -> StagedReply {
        // A plain SET needs no decision, and nothing needs to be reported or tracked afterwards.
        let isBlind = row.state == .absent && !isTracked && !entry.demand.contains(.changes)
        if isBlind, case .put(let value, .none, .none) = request.body {
            var reply = StagedReply(outcome: .done)
            _ = entry.put(request.key, .set(value, .empty, expiresAt: 0), by: .put, &reply)
            return reply
        }
        let time = entry.mark.loggedTime
        let isLive = isLive(row)
        var answer = StagedReply(outcome: .done)
        var rowCount = 0
        // `expire` keeps the value's type; every other write here stores a string.
        let kind = request.operation == .expire ? row.kind : .string
        entry.arena.withUnsafeBytes { arena in
            let stored = row.state == .present ? StoredValue(row, in: arena) : nil
            let decision = Decision(request, row: stored, time: time)
            answer.outcome = decision.outcome
            answer.integer = decision.integer
            if let failure = decision.failure {
                answer.fault = entry.note(isTrying ? failure.errorInTrial : failure.error)
            }
            if isLive {
                answer.version = row.version
                answer.expiresAt = row.expiresAt
                if decision.returnsPrevious { answer.value = row.bytes }
            }
            guard !decision.change.isNone else {
                if request.operation != .sweep, request.operation != .evict { noteUse(of: request.key, row) }
                return
            }
            let (key, operation) = (request.key, request.operation)
            if case .splice(let present, let bytes, let offset, let expiresAt) = decision.change {
                var value = Array(present)
                value.overwrite(with: bytes, at: offset)
                value.withUnsafeBytes {
                    rowCount = entry.put(key, .set($0, .empty, expiresAt: expiresAt), by: operation, &answer)
                }
            } else {
                rowCount = entry.put(key, decision.change, kind: kind, by: operation, &answer)
            }
        }
        // The key has been absent since it expired, so a later WATCH must not take the sweep for a change.
        if request.operation == .sweep, answer.changed {
            entry.removals[entry.removals.count - 1].version = row.version
        }
        entry.reportEvents(of: request, row, answer)
        if isTracked, answer.changed {
            entry.track(request.key, rowCount, answer, kind: kind)
            // `addDecimal` replies with the new value.
            if request.operation == .addDecimal { answer.value = entry.known[request.key]?.bytes }
            if !isOnWorker, !Limit.homeRowBytes.admits(entry.arena.count) { entry.collections.needsWorker = true }
        }
        return answer
    }

    /// Answers a command that had no effect, so that the leader routes it again.
    private func refuse(_ request: Request, _ command: EntryCommand) {
        let state =
            isServed(command) && !removesForeignRow(request) ? "is locked by a transaction" : "is moving or has moved"
        var answer = entry.failed(ServiceError(.moving, "shard \(shard) \(state); retry"))
        if plantedBugs.contains(.answersFromReleasedShard), case .round(let fields) = request.body,
            case .resolve = try? RoundCommand(fields).step
        {
            answer = StagedReply(outcome: .done)
        }
        answer.ordinal = command.ordinal
        entry.replies.append(answer)
    }
}

package import KVBase
import KVCollections
import KVRequests

/// Runs a round of the leader executor's jobs speculatively on overlays of a group's shards, and collects the writes.
///
/// The overlays hold every row that the round's log entry changes. The next round can therefore reuse them before that
/// entry is applied.
///
/// SAFETY: the overlays keep views into `copies`, which is replaced only together with those views.
package final class GroupTrial<Store: RowStore> {
    /// A write request that will be logged in this round's entry.
    package struct Write {
        package let request: UnsafeRawBufferPointer
        let slot: Slot
        package let shard: ShardID
        package let epoch: Epoch
    }

    /// Why a job must run at another time or place.
    package enum Obstacle: Sendable {
        /// A round of the coordinator holds this slot.
        case lock(ShardID, Slot)
        /// The job needs another group's keys.
        case otherGroup
    }

    /// The overlays are reused for the next round only while they are small, since each round copies their list of rows.
    private static var continuedRowsMax: Int { 2_048 }

    package private(set) var stamp: EntryStamp
    private var demand: EventDemand = []
    private var hasEnded = false
    /// Whether the overlays come from an earlier round.
    private var isContinued = false
    /// Whether the next round needs a new trial, because an overlay was lost or the shard map may be out of date.
    private var isSpent = false
    /// Whether a job of this round has been rolled back.
    private var hasUndone = false
    package private(set) var writes: [Write] = []
    package private(set) var writtenBytes = 0
    /// Whether the writes exceed the limits of one entry.
    package private(set) var needsParts = false
    /// Why the running job cannot take effect.
    private(set) var failure: ServiceError?
    /// Set if the running job failed only because it cannot run here and now.
    package private(set) var obstacle: Obstacle?
    /// Whether the running job has used several slots.
    package internal(set) var spansSlots = false
    private(set) var workBytesLeft = 0
    /// Whether writes add to `filledKeys`, which needs their events.
    package var listsFilledKeys = false
    /// The keys that may have gained an element for a blocked client; an undone write may have left its keys here.
    var filledKeys: [[UInt8]] = []
    /// The state of the current job's most recent key scan, if that scan stopped before the end of its range.
    var pausedListing: (rest: KeyRange, slots: SlotSet?, merge: KeyMerge<Store>)?
    let group: GroupID
    let locate: ShardLocator
    let limits: AtomicLimits
    /// Set if the trial runs at the coordinator, on rows that were fetched from the groups.
    let pass: Pass?
    private let seed: (ShardID) -> ShardStateMachine<Store>.Seed?
    private var overlays = Overlays<Store>()
    /// The overlays that a rollback has returned to the start of the round; they lack the round's remaining writes.
    private var rewound = Overlays<Store>()
    private var copies = RequestArena()
    /// The `fullness` at which the next round first drops the rows of applied entries.
    private var fullnessToDrop = 0.0
    /// The value of `writtenBytes` when the current job started.
    private var jobStart = 0
    /// The limit on the current job's encoded writes.
    private var jobBytesMax = 0
    private var heldBytes = 0
    /// The first key that the current job used.
    ///
    /// The error message names this key if the job's keys are in different groups.
    private var firstKey: [UInt8] = []
    private var firstSlot: Slot?

    package init(
        _ group: GroupID,
        _ seeds: [ShardID: ShardStateMachine<Store>.Seed],
        _ locate: @escaping ShardLocator,
        _ stamp: EntryStamp,
        limits: AtomicLimits = AtomicLimits()
    ) {
        self.limits = limits
        (self.group, seed, self.locate, self.stamp, pass) = (group, { seeds[$0] }, locate, stamp, nil)
    }

    /// Creates a trial that treats all shards as one group, in which each shard keeps its own time.
    init(_ pass: Pass) where Store == BorrowedRows {
        (self.pass, limits, seed) = (pass, pass.work.inputs.limits, pass.seed(of:))
        (group, stamp) = (.controller, EntryStamp(index: 0, term: 0, time: 0))
        locate = { [locate = pass.work.inputs.locate] in (locate($0).shard, .controller, Epoch(0)) }
    }

    // MARK: Rounds

    package var canContinue: Bool {
        !isSpent && !needsParts && Limit.continuedTrialBytes.admits(byteCount) && rowCount <= Self.continuedRowsMax
    }

    /// Whether freeing the trial may take milliseconds.
    package var isLarge: Bool { byteCount > 8 << 20 }

    private var byteCount: Int { overlays.all.reduce(copies.byteCount) { $0 + $1.trialBytes } }
    var rowCount: Int { overlays.all.reduce(0) { $0 + $1.entry.known.count } }

    /// The used share of the nearer of the two limits on continuing.
    private var fullness: Double {
        max(
            Double(byteCount) / Double(Limit.continuedTrialBytes.value),
            Double(rowCount) / Double(Self.continuedRowsMax)
        )
    }

    /// Whether the round's results may rely on the expiry of a key or field that was still there at `time`.
    package func mayHaveSeenExpiry(after time: UInt64) -> Bool {
        // A rollback forgets which rows were read, and searching a large overlay would take too long.
        hasUndone || !canContinue || overlays.all.contains { $0.mayHaveSeenExpiry(after: time) }
    }

    /// Chooses the keyspace events of the current round, before its first job.
    ///
    /// Events that need extra reads are left out, because those reads would count against the limits of a job.
    package func recordEvents(_ wanted: EventDemand) {
        demand = wanted.intersection(.changes)
        for overlay in overlays.all { overlay.entry.demand = demand }
    }

    /// Ends the round, and returns the changes of each shard.
    package func endRound() -> [ComputedChanges] {
        if hasUndone { rebuildOverlays() }
        hasEnded = true
        var all: [ComputedChanges] = []
        all.reserveCapacity(overlays.all.count)
        for overlay in overlays.all { if let changes = overlay.endTrials() { all.append(changes) } }
        return all
    }

    private func rebuildOverlays() {
        for (shard, epoch) in rewound.all.map({ ($0.shard, $0.mark.epoch) }) + writes.map({ ($0.shard, $0.epoch) }) {
            // Without this overlay, the leader runs the shard's commands as its followers do.
            if !isSpent, (try? overlay(of: shard, epoch)) == nil { isSpent = true }
        }
    }

    /// Starts another round on the same overlays.
    ///
    /// Its log entry must directly follow the previous round's entry, or take its place if that round wrote nothing.
    /// The stores must have all entries up to `applied`.
    package func continueRound(_ next: EntryStamp, applied: LogIndex) {
        precondition(
            hasEnded && !isSpent && (next.index == stamp.index + 1 || next.index == stamp.index && writes.isEmpty),
            "the overlays do not have the state before this entry"
        )
        (stamp, hasUndone, hasEnded, writtenBytes) = (next, false, false, 0)
        writes.removeAll(keepingCapacity: true)
        for overlay in overlays.all { overlay.continueTrials(next, applied: applied) }
        isContinued = true
    }

    /// Frees the rows of applied entries if that is due; call it on the worker, before a round's first job.
    ///
    /// This copies the other rows. It is due once the overlays have grown fourfold, or halfway to their limits.
    package func dropAppliedRows() {
        guard isContinued, fullness >= fullnessToDrop, overlays.all.allSatisfy(\.canDropAppliedRows) else { return }
        var keys = RequestArena()
        for overlay in overlays.all { overlay.dropAppliedRows(copyingKeysTo: &keys) }
        copies = keys
        let remaining = fullness
        fullnessToDrop = min(4 * remaining, (1 + remaining) / 2)
    }

    /// Splits the collected writes into parts for logging, and frees the overlays.
    ///
    /// Freeing them here keeps that work on the worker, off the home scheduler.
    package func takeParts() -> PartedWrite {
        // The parts must run with the seed that the overlay had. In a continued round, the store's mark is older.
        let states = Dictionary(
            uniqueKeysWithValues: (overlays.all + rewound.all).map {
                ($0.shard, (mark: $0.mark, stagedBytes: $0.trialHeldBytes))
            }
        )
        (overlays, rewound, isSpent) = (Overlays(), Overlays(), true)
        var parted = PartedWrite(stamp, partBytes: limits.partBytes)
        let byShard = Dictionary(grouping: exchange(&writes, with: []), by: \.shard)
        for (shard, writes) in byShard.ordered(by: { $0.key < $1.key }) {
            guard let seed = seed(shard) else { preconditionFailure("a shard without a seed was written") }
            let state = states[shard] ?? (mark: seed.mark, stagedBytes: 0)
            let mark = seed.plantedBugs.contains(.partsUseStaleSeed) ? seed.mark : state.mark
            parted.add(writes.map(\.request), in: writes[0].slot, of: shard, mark, stagedBytes: state.stagedBytes)
        }
        copies = RequestArena()
        return parted
    }

    /// The changed pages of each shard.
    var pageChanges: [PageChanges] { overlays.all.map { $0.entry.collections.pages } }

    // MARK: Jobs

    /// Resets the per-job limits and state for the next client request.
    func beginJob(readBytesMax: Int = .max) {
        (workBytesLeft, jobStart, heldBytes) = (min(readBytesMax, limits.readBytesMax), writtenBytes, 0)
        (failure, obstacle, spansSlots, firstSlot) = (nil, nil, false, nil)
        jobBytesMax = limits.writtenBytesMax
        firstKey.removeAll(keepingCapacity: true)
    }

    /// Lets the running transaction log its own commands if they fit into one entry, however low the setting is.
    func allowCommands(count: Int, bytes: Int) {
        jobBytesMax = max(jobBytesMax, min(bytes + count * EntryFormat.overheadBytesMax, limits.entryBytesMax))
    }

    /// Fails the running job; only the first error is kept.
    func fail(_ error: ServiceError) { if failure == nil { failure = error } }

    /// Fails the running job because of an obstacle, and returns `error`.
    func failing(at obstacle: Obstacle, with error: ServiceError) -> ServiceError {
        if failure == nil { self.obstacle = obstacle }
        if case .otherGroup = obstacle { isSpent = true }
        return failing(with: error)
    }

    /// Runs `body`, and rolls back its requests if `body` returns false or the job fails.
    ///
    /// Failures are rare, so there is no undo log. Instead, the overlays run the round's remaining writes again.
    func attempt(_ body: () -> Bool) {
        let before = (count: writes.count, bytes: writtenBytes, needsParts: needsParts)
        defer { if pausedListing != nil { pausedListing = nil } }
        guard !body() || failure != nil else { return }
        guard failure != nil || writes.count > before.count else { return }
        // A dry run is discarded as a whole.
        guard pass?.isDry != true else { return }
        hasUndone = true
        // A failed request may be partly staged, in any overlay.
        if failure != nil { for overlay in exchange(&overlays, with: Overlays()).all { rewind(overlay) } }
        for write in writes[before.count...] { if let overlay = overlays.remove(write.shard) { rewind(overlay) } }
        writes.removeLast(writes.count - before.count)
        (writtenBytes, needsParts) = (before.bytes, before.needsParts)
    }

    /// Keeps what an overlay has from earlier rounds, if anything.
    private func rewind(_ overlay: ShardStateMachine<Store>) {
        guard let start = overlay.roundStart else { return }
        start.restore(overlay, stamp)
        rewound.add(overlay)
    }

    func spend(_ bytes: Int) {
        workBytesLeft -= bytes
        if workBytesLeft < 0 { fail(limits.tooMuchWork) }
    }

    /// Throws if writing this many additional bytes would exceed the current job's write limit.
    func requireRoom(for bytes: Int) throws(ServiceError) {
        if writtenBytes + bytes - jobStart > jobBytesMax { throw failing(with: limits.tooLarge) }
    }

    // MARK: Shards

    /// The overlay of a slot's shard; if this group does not serve the slot, the job fails.
    func overlay(for slot: Slot, key: UnsafeRawBufferPointer) throws(ServiceError) -> ShardStateMachine<Store> {
        if let failure { throw failure }
        if firstSlot == nil { firstSlot = slot }
        if firstSlot != slot { spansSlots = true } else if firstKey.isEmpty { firstKey.append(contentsOf: key) }
        let (shard, owner, epoch) = locate(slot)
        guard owner == group else { throw failing(at: .otherGroup, with: apart(key, owner)) }
        pass?.use(slot, in: shard)
        let overlay = try overlay(of: shard, epoch)
        guard !overlay.isLocked(slot) else { throw failing(at: .lock(shard, slot), with: .locked(shard)) }
        return overlay
    }

    /// The overlay of one of the group's shards, without checking the shard's locks.
    func overlay(of shard: ShardID, _ epoch: Epoch) throws(ServiceError) -> ShardStateMachine<Store> {
        if let overlay = overlays[shard] { return overlay }
        let overlay = if let kept = rewound.remove(shard) { kept } else { try makeOverlay(of: shard, epoch) }
        let workBefore = overlay.trialWork
        do {
            for write in hasUndone ? writes : [] where write.shard == shard {
                _ = try overlay.trial(try Request(write.request, from: .logged), workEnd: .max) { _ in }
            }
        } catch {
            rewind(overlay)
            throw failing(with: error)
        }
        spend(overlay.trialWork - workBefore)
        overlays.add(overlay)
        return overlay
    }

    /// The store that has a key's row; nil if the key belongs to another group.
    func store(of key: UnsafeRawBufferPointer) -> Store? {
        let shard = locate(Slot(key: key)).shard
        return overlays[shard]?.store ?? seed(shard)?.store
    }

    private func makeOverlay(of shard: ShardID, _ epoch: Epoch) throws(ServiceError) -> ShardStateMachine<Store> {
        guard let seed = seed(shard), seed.mark.epoch == epoch else {
            isSpent = true
            throw failing(with: ServiceError(.moving, "shard \(shard) is moving to another group; try again"))
        }
        let overlay = ShardStateMachine(overlaying: seed)
        (overlay.entry.allowance, overlay.entry.demand) = (Allowance(bytes: limits.bytesMax), demand)
        overlay.beginTrials(stamp)
        if let pass { overlay.entry.known.reserveCapacity(pass.work.participant(shard).rows.presentCount) }
        return overlay
    }

    /// Fails the running job with a thrown error, and returns the `ServiceError` to send to the client.
    func failing(with error: any Error) -> ServiceError {
        let reason =
            error is Interruption
            ? limits.tooMuchWork : error as? ServiceError ?? ServiceError(.corruption, "a key cannot be read: \(error)")
        fail(reason)
        return reason
    }

    private func apart(_ key: UnsafeRawBufferPointer, _ owner: GroupID) -> ServiceError {
        func shown(_ key: [UInt8]) -> String {
            key.isEmpty ? "a key" : "'\(String(decoding: Database.name(of: key).prefix(128), as: UTF8.self))'"
        }
        let other = firstKey == Array(key) ? "the request's first key" : shown(firstKey)
        return .apart(other, in: group, shown(Array(key)), in: owner)
    }

    // MARK: Requests

    /// Copies a request into memory that lives as long as the overlays.
    func keep(_ request: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer { copies.keep(request) }

    /// Runs a single-slot request, and returns whether it changed anything.
    ///
    /// If `isKept` is false, the change is then undone.
    @discardableResult
    func run(_ encoded: UnsafeRawBufferPointer, isKept: Bool = true, _ body: (borrowing Reply) -> Void) -> Bool {
        let bytes = keep(encoded)
        do {
            let request = try Request(bytes, from: .logged)
            if isKept { return run(request, keptAs: bytes, body) }
            let overlay = try overlay(for: request.slot, key: request.key)
            let savepoint = Savepoint(of: &overlay.entry)
            guard let isChanged = try stage(request, bytes, on: overlay, body) else { return false }
            overlay.goBack(to: savepoint)
            return isChanged
        } catch {
            body(.failed(failing(with: error)))
            return false
        }
    }

    /// Runs a command whose only encoding is the one that the round's entry needs.
    func run(call: CollectionCall, _ body: (borrowing Reply) -> Void) {
        let bytes = copies.reserve(call.byteCount)
        run(call.encode(into: bytes), keptAs: UnsafeRawBufferPointer(bytes), body)
    }

    /// Runs a single-slot request, and returns whether it changed anything.
    ///
    /// - Precondition: `bytes` is in the trial's own memory, and `request` is a view of it.
    @discardableResult
    func run(_ request: Request, keptAs bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) -> Bool {
        do {
            let overlay = try overlay(for: request.slot, key: request.key)
            let eventBytes = listsFilledKeys ? overlay.entry.events.bytes.count : 0
            guard try stage(request, bytes, on: overlay, body) == true else { return false }
            note(bytes, in: request.slot, for: overlay)
            if listsFilledKeys { noteFilledKeys(in: overlay, afterEventBytes: eventBytes) }
            return true
        } catch {
            body(.failed(failing(with: error)))
            return false
        }
    }

    /// Returns whether the request changed anything; nil if a page that the pass lacks has interrupted it.
    private func stage(
        _ request: Request,
        _ bytes: UnsafeRawBufferPointer,
        on overlay: ShardStateMachine<Store>,
        _ body: (borrowing Reply) -> Void
    ) throws -> Bool? {
        let (before, held) = (overlay.trialWork, overlay.trialHeldBytes)
        var needsRows = false
        let isChanged = try overlay.trial(request, workEnd: before + workBytesLeft) { reply in
            if overlay.entry.allowance.use == .exceeded { fail(limits.tooLarge) }
            // Fail the whole job, so that it is not partly applied.
            if let refusal = reply.refusal {
                needsRows = refusal == .exceedsLoggedRead && request.operation == .collectionWrite
                if needsRows { return }
                fail(refusal)
            }
            guard let guess = pass?.guess(insteadOf: reply, to: request, in: overlay.shard) else { return body(reply) }
            guess.lend(body)
        }
        if pass?.answerIfPageWasMissed(request, carrying: MissedCommand(bytes, on: overlay), body) == true {
            return nil
        }
        guard let isChanged else { throw limits.tooMuchWork }
        spend(overlay.trialWork - before)
        heldBytes += overlay.trialHeldBytes - held
        if heldBytes > limits.heldBytesMax { fail(limits.tooLarge) }
        if needsRows { runAcross(request, body) }
        return isChanged
    }

    @inline(never)
    private func noteFilledKeys(in overlay: ShardStateMachine<Store>, afterEventBytes count: Int) {
        let events = try? overlay.entry.events.bytes[count...].withUnsafeBytes { try KeyEvents(decoding: $0) }
        events?.visit { event, key in
            if event.mayFillKey, filledKeys.last?.elementsEqual(key) != true { filledKeys.append(Array(key)) }
        }
    }

    private func note(_ request: UnsafeRawBufferPointer, in slot: Slot, for overlay: ShardStateMachine<Store>) {
        writes.append(Write(request: request, slot: slot, shard: overlay.shard, epoch: overlay.mark.epoch))
        writtenBytes += request.count + EntryFormat.overheadBytesMax
        if writtenBytes - jobStart > limits.entryBytesMax || overlay.entry.allowance.use == .used { needsParts = true }
        if writtenBytes - jobStart > jobBytesMax { fail(limits.tooLarge) }
    }
}

/// Finds a slot's shard and group in one version of the shard map.
///
/// Thread-safe.
package typealias ShardLocator = @Sendable (Slot) -> (shard: ShardID, group: GroupID, epoch: Epoch)

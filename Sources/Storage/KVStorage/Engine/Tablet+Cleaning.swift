import KVBase
import KVEnvironment
import Synchronization

// A split only narrows the range of slots in the tablet's mark. Rows outside that range are called *foreign*. Iterators
// hide them from then on, and compactions drop them. *Cleaning* removes the remaining foreign rows, by rewriting the
// tables that no compaction touches. See docs/design/core.md.

/// The state of a tablet's splits; part of `BackgroundState`.
struct CleaningState: Sendable {
    enum Turn {
        case notHeld
        /// The tablet may clean a table, after one ordinary compaction if any is due.
        case granted
        /// The one ordinary compaction that `granted` allows has started, so cleaning is next.
        case next
        case running
    }

    /// `slots` and `initialSlotCount` are copied from the newest mark, which may not be durable yet.
    var slots: Range<Int>?
    var initialSlotCount = 0
    /// The sequence number at the last split; rows with a higher number belong to `slots`.
    var narrowedSequence: UInt64 = 0
    var turn = Turn.notHeld

    var isDue: Bool { turn == .granted || turn == .next }

    mutating func follow(_ mark: TabletMark, after sequence: UInt64) {
        (slots, initialSlotCount, narrowedSequence) = (mark.slots, Int(mark.initialSlotCount), sequence)
    }
}

extension Tablet {
    /// The estimated size of the foreign rows left by splits; 0 if and only if the tablet is clean.
    ///
    /// Thread-safe.
    package var foreignBytes: UInt64 { background.withLock { foreignBytes($0) } }

    /// An upper bound on the size of the rows under `RowSlots.lastPrefix`, which share one slot and so cannot be split.
    ///
    /// The bound includes the whole active memtable, and the whole of each table that holds any such row. Thread-safe.
    package var indivisibleBytes: UInt64 {
        let tables = background.withLock { $0.version }.allTables.lazy.map { $0.file.metadata }
        return tables.reduce(UInt64(activeBytes.load(ordering: .relaxed))) {
            $0 + (options.slots?.isInLastPrefix($1.largest) == true ? $1.size : 0)
        }
    }

    /// Whether cleaning waits because the disk has no room for another table; thread-safe.
    package var isCleaningPaused: Bool {
        background.withLock { tablesToClean($0).map { $0.plan(fits: hasRoomToClean) == nil } ?? false }
    }

    func foreignBytes(_ state: borrowing BackgroundState) -> UInt64 {
        guard let slots = state.cleaning.slots, let rule = options.slots else { return 0 }
        let bytes = ForeignTables(state.version, rule, slots: slots)
            .bytes(initialSlotCount: state.cleaning.initialSlotCount)
        guard state.durableSequence < state.cleaning.narrowedSequence else { return bytes }
        return bytes + UInt64(state.sealed.reduce(activeBytes.load(ordering: .relaxed)) { $0 + $1.used } / 2 + 1)
    }

    /// Hides the rows outside the mark's slots from all later snapshots and iterators.
    @inline(never)
    func narrow(to mark: TabletMark, after sequence: UInt64) {
        snapshots.narrow(to: mark.slots)
        background.withLock { $0.cleaning.follow(mark, after: sequence) }
    }

    /// Whether the last split is recorded only in the active memtable, which must be flushed before cleaning can start.
    var hasUnsealedSplit: Bool {
        guard let slots = active.mark.slots else { return false }
        return background.withLock { ($0.sealed.last?.mark ?? $0.durableMark).slots != slots }
    }

    /// The slots whose rows a new table must keep; nil for all slots.
    ///
    /// `mark` must become durable no later than the table. Otherwise, a crash could restore a mark from before the
    /// split. The log would then be replayed on a tablet that has already dropped some of the rows.
    func slotsToKeep(under mark: TabletMark) -> Range<Int>? {
        guard let slots = mark.slots, options.slots != nil else { return nil }
        return snapshots.widestSlots.map { $0.count > slots.count ? $0 : slots }
    }

    // MARK: Choosing a table

    /// The tables that need cleaning; nil if the tablet is clean, or must still keep its foreign rows.
    private func tablesToClean(_ state: borrowing BackgroundState) -> ForeignTables? {
        guard let slots = slotsToKeep(under: state.durableMark), slots == state.cleaning.slots,
            let rule = options.slots, !state.isClosing, state.state.isPassing, !isDiscardable(state.durableMark)
        else { return nil }
        let tables = ForeignTables(state.version, rule, slots: slots)
        return tables.isEmpty ? nil : tables
    }

    private func hasRoomToClean(_ file: SSTableFile) -> Bool {
        guard let rules = options.shared.reserve?.rules else { return true }
        let (bytes, isFull) = (file.metadata.size, options.shared.isRoomWanted)
        // Rewriting a shared table takes extra space until the split's other half has rewritten it too. Do this only if
        // the disk has plenty of room.
        if file.isShared { return !isFull && bytes + rules.leastBytes <= rules.bytesForCompaction }
        return bytes <= (isFull ? rules.bytesForReclaiming : rules.bytesForCompaction)
    }

    func planCleaning(_ state: borrowing BackgroundState) -> CompactionPlan? {
        tablesToClean(state)?.plan(fits: hasRoomToClean)
    }

    // MARK: Taking turns

    /// Queues the tablet for a cleaning turn if a table can be cleaned; otherwise gives up any turn that it holds.
    func reviewCleaning() {
        let (isWanted, isReturned) = background.withLock { state in
            if options.compactsAutomatically, planCleaning(state) != nil { return (true, false) }
            guard state.cleaning.isDue else { return (false, false) }
            state.cleaning.turn = .notHeld
            return (false, true)
        }
        if isWanted { options.shared.cleaning.join(self) }
        if isReturned { options.shared.cleaning.endTurn() }
        if isWanted || isReturned { passCleaningTurn() }
    }

    private func passCleaningTurn() {
        while let tablet = options.shared.cleaning.beginTurn(now: options.clock.monotonicNanoseconds) {
            let isTaken = tablet.background.withLock { state in
                guard tablet.planCleaning(state) != nil else { return false }
                state.cleaning.turn = .granted
                return true
            }
            if isTaken { return tablet.scheduleWork() }
            options.shared.cleaning.endTurn()
        }
    }

    /// Cleans one table if it is this tablet's turn; returns false if an ordinary compaction should run instead.
    func cleanTable() -> Bool {
        let work = background.withLock { state -> (CompactionPlan?, Version, UInt64)? in
            guard state.cleaning.isDue else { return nil }
            state.cleaning.turn = state.cleaning.turn == .granted && plan(state) != nil ? .next : .running
            guard state.cleaning.turn == .running else { return nil }
            defer { state.nextJob += 1 }
            return (planCleaning(state), state.version, state.nextJob)
        }
        guard let (plan, version, job) = work else { return false }
        let pace = WorkPace(timeShare: CleaningQueue.timeShare, options.clock) { [self] nanoseconds in
            // Skip the pause if other work is waiting for this job, such as the tablet's next compaction.
            // `CleaningQueue` makes up for skipped pauses after the turn.
            let isAwaited = background.withLock { $0.compactsAll || $0.isClosing || self.plan($0) != nil }
            if !isAwaited, !options.shared.isRoomWanted { options.workers.rest(nanoseconds: nanoseconds) }
        }
        if let plan {
            if options.shared.isRoomWanted { options.shared.reserve?.lend(plan.bytesWrittenMax) }
            carryOut(plan, version, job, pace: pace)
            // Measure the free space again, because the next turn may begin immediately and needs the current figure.
            lookAtDisk()
        }
        background.withLock { $0.cleaning.turn = .notHeld }
        options.shared.cleaning.endTurn(work: pace.work)
        reviewCleaning()
        passCleaningTurn()
        return plan != nil
    }
}

import KVEnvironment
import Synchronization

extension Tablet {
    /// Starts any background work that is due; thread-safe, and cheap if there is none.
    @export(interface)
    func scheduleWork() {
        let now = options.clock.monotonicNanoseconds
        var startsFlush = false
        var startsCompaction = false
        var startsInstall = false
        var finishesClose = false
        background.withLock { state in
            if state.isClosing {
                if state.isIdle, !state.isClosed {
                    state.isClosed = true
                    finishesClose = true
                }
                return
            }
            if state.isRecovering { return }
            if case .readOnly = state.state { return }
            if !state.installs.isEmpty, !state.isInstalling, now >= state.retryAt {
                state.isInstalling = true
                startsInstall = true
            }
            if !state.isFlushing, !state.sealed.isEmpty, now >= state.retryAt {
                state.isFlushing = true
                startsFlush = true
            }
            if !state.isCompacting, now >= state.compactionRetryAt, wantsCompaction(state) {
                state.isCompacting = true
                startsCompaction = true
            }
        }
        if startsInstall { submit { self.drainInstalls() } }
        if startsFlush { submit(on: options.flushWorkers) { self.runFlush() } }
        if startsCompaction { submit { self.runCompaction() } }
        if finishesClose { options.workers.submit { self.finishClose() } }
    }

    /// Runs a job on a worker, and then removes the obsolete tables that are no longer referenced.
    private func submit(on workers: (any WorkerPool)? = nil, _ job: @escaping @Sendable () -> Void) {
        (workers ?? options.workers).submit {
            job()
            self.removeObsoleteFiles()
        }
    }

    private func wantsCompaction(_ state: borrowing BackgroundState) -> Bool {
        if mayDiscardTables(state) { return true }
        if case .damaged = state.state { return false }
        if state.compactsAll || state.cleaning.isDue { return true }
        guard options.compactsAutomatically else { return false }
        if plan(state) != nil { return true }
        if planUpkeep(state) != nil { return true }
        if tableToIndex(state.version) != nil { return true }
        return !tablesToSurvey(state).isEmpty
    }

    /// Plans a low-priority compaction, which runs only if no other compaction is due and the disk has room.
    func planUpkeep(_ state: borrowing BackgroundState) -> CompactionPlan? {
        let version = state.version
        guard options.compactsAutomatically, !state.compactsAll,
            let plan = planCollecting(state) ?? planIndexing(version)
                ?? picker.planMerging(version.values, valueLimits(state, mayUseReserve: false))
        else { return nil }
        return plan.bytesWrittenMax <= options.shared.reserve?.rules.bytesForCompaction ?? .max ? plan : nil
    }

    /// Plans the next compaction; if it does not fit on the disk, falls back to smaller steps that free space.
    func plan(_ state: borrowing BackgroundState) -> CompactionPlan? {
        let usual = usualPlan(state) ?? (state.compactsAll ? planForced(state) : nil)
        guard let rules = options.shared.reserve?.rules else { return usual }
        if let usual, usual.bytesWrittenMax <= rules.bytesForCompaction { return usual }
        if rules.isOutOfInodes, let merge = picker.planFewerTables(state.version),
            merge.bytesWrittenMax <= rules.bytesForCompaction
        {
            return merge
        }
        guard usual != nil || options.shared.isRoomWanted else { return nil }
        if let values = planValues(state, allowing: .least, mayUseReserve: true) { return values }
        let frugal = picker.planFrugal(
            state.version,
            bytesMax: rules.bytesForReclaiming,
            judged: state.judgedThrough,
            oldestSnapshot: snapshots.oldest,
            countsOverwrites: state.compactsAll
        )
        guard frugal == nil, options.shared.isRoomWanted else { return frugal }
        return planValues(state, allowing: .lastResort, mayUseReserve: true)
    }

    private func usualPlan(_ state: borrowing BackgroundState) -> CompactionPlan? {
        let quietNanoseconds = options.clock.monotonicNanoseconds &- state.sealedAtNanoseconds
        let (picker, savesSpace) = (picker, options.shared.savesSpace)
        let isQuiet = quietNanoseconds >= options.reclaimAgeNanoseconds
        let tables =
            picker.plan(state.version, oldestSnapshot: snapshots.oldest, isQuiet: isQuiet)
            ?? (savesSpace ? picker.planSavingSpace(state.version) : nil)
        // Only compactions of tables add garbage to value files, so removing it first cannot starve them.
        return planValues(state, allowing: tables?.inputLevel == 0 ? .urgent : savesSpace ? .little : .usual) ?? tables
    }

    func hasValuesToRewrite(_ state: borrowing BackgroundState) -> Bool { planValues(state, allowing: .usual) != nil }

    private func planForced(_ state: borrowing BackgroundState) -> CompactionPlan? {
        picker.planForced(state.version) ?? planCleaning(state) ?? planValues(state, allowing: .least)
    }

    private func planValues(
        _ state: borrowing BackgroundState,
        allowing garbage: CompactionPicker.ValueGarbage,
        mayUseReserve: Bool = false
    ) -> CompactionPlan? {
        guard state.version.values.deadSizeMax > 0 else { return nil }
        return picker.planValues(
            state.version.values,
            allowing: garbage,
            valueLimits(state, mayUseReserve: mayUseReserve)
        )
    }

    private func valueLimits(_ state: borrowing BackgroundState, mayUseReserve: Bool) -> CompactionPicker.ValueLimits {
        let rules = options.shared.reserve?.rules
        return CompactionPicker.ValueLimits(
            bytesMax: (mayUseReserve ? rules?.bytesForReclaiming : rules?.bytesForCompaction) ?? .max,
            flushedOriginMin: state.isFlushing ? state.firstFlushedNumber : .max,
            isDiskFull: mayUseReserve || options.shared.isRoomWanted
        )
    }

    /// Reports a full disk if there is no space to compact level 0.
    ///
    /// This happens before level 0 grows enough to stall writers.
    private func noteBlockedCompaction() {
        guard options.shared.reserve != nil else { return }
        let isBlocked = background.withLock { state -> Bool in
            let countMax = min(options.levelZero.slowAt, options.levelZero.stopAt)
            guard !state.isCompacting, !state.isClosing, !state.state.isDamaged,
                state.version.levels[0].files.count >= countMax, options.compactsAutomatically,
                usualPlan(state) != nil, plan(state) == nil
            else { return false }
            state.isStoppedByCompaction = true
            return true
        }
        if isBlocked { enter(.diskFull) }
    }

    /// Retries failed jobs, continues cleaning, removes obsolete files and returns freed memory to the system.
    ///
    /// Call it about once a second, from any thread.
    @export(interface)
    package func maintain() {
        scheduleWork()
        options.shared.memory.trimArenas(options.clock.monotonicNanoseconds)
        noteBlockedCompaction()
        reviewCleaning()
        if isDiskFull { options.workers.submit { self.retryInNewRoom() } }
        if let reserve = options.shared.reserve, isDiskFull || reserve.isDue(options.clock.monotonicNanoseconds) {
            options.workers.submit { self.lookAtDisk() }
        }
        if options.shared.memory.shouldTrim() { options.workers.submit { MemoryLedger.trim() } }
        if environment.obsolete.hasAny { options.workers.submit { self.removeObsoleteFiles() } }
    }

    /// Closes the tablet: cancels compactions, and calls `completion` on a worker once running jobs have ended.
    ///
    /// A repeated call completes inline, without waiting. Unflushed writes remain only in the log. Home scheduler only;
    /// no write may follow.
    package func close(_ completion: (@Sendable () -> Void)? = nil) {
        let waiters = background.withLock { state -> [FlushWaiter]? in
            refusesWrites.store(true, ordering: .releasing)
            guard !state.isClosing else { return nil }
            state.isClosing = true
            state.closeCompletion = completion
            defer { state.flushWaiters = [] }
            return state.flushWaiters
        }
        guard let waiters else {
            completion?()
            return
        }
        for waiter in waiters { waiter.completion(.failure(.closed)) }
        noteRoom()
        scheduleWork()
    }

    private func finishClose() {
        reviewCleaning()
        removeObsoleteFiles()
        manifest.close()
        log?.close()
        let (completion, pending, compactAll) = background.withLock { state in
            defer {
                state.closeCompletion = nil
                state.installs = []
                state.compactAllWaiters = []
            }
            return (state.closeCompletion, state.installs, state.compactAllWaiters)
        }
        noteRoom()
        for install in pending { install.completion(.failure(.closed)) }
        for waiter in compactAll { waiter(.failure(.closed)) }
        completion?()
    }

    var isClosing: Bool { background.withLock { $0.isClosing } }

    func makeFileNumber() -> UInt64 {
        background.withLock { state in
            defer { state.nextFileNumber += 1 }
            return state.nextFileNumber
        }
    }

    /// The options for a job that writes files.
    ///
    /// On a full disk, values stay in the tables, because a value file would take a further inode.
    var writingOptions: CompactionOptions {
        var compaction = options.compaction
        if options.shared.isRoomWanted { compaction.separatedBytesMin = .max }
        return compaction
    }

    func makeFiles(_ reason: SSTableReason, job: UInt64) -> JobFiles {
        JobFiles(environment, options.compaction, reason: reason, job: job) { self.makeFileNumber() }
    }

    func removeObsoleteFiles() {
        let obsolete = environment.obsolete.takeAll()
        if obsolete.isEmpty { return }
        // Find the tables that no other tablet has a hard link to. A table that is still linked cannot hold space for
        // the reserve, and its cached blocks are still in use.
        let unused = Set(obsolete.map(\.uid).filter { options.shared.tableCache.links.count(of: $0) == 0 })
        for file in obsolete {
            let path = environment.directory + "/" + file.name
            let isKept = unused.contains(file.uid) && options.shared.reserve?.keep(path) == true
            if !isKept { environment.removeFile(file.name) }
        }
        options.shared.forgetBlocks(of: unused)
    }

    /// Changes the state and notifies the observer, unless the current state is more severe.
    @export(interface)
    func enter(_ next: TabletState) {
        let isNew = background.withLock { state -> Bool in
            guard state.state != next, next.severity >= state.state.severity || state.state.isPassing else {
                return false
            }
            state.state = next
            if case .readOnly = next { self.refusesWrites.store(true, ordering: .releasing) }
            return true
        }
        if isNew {
            options.onStateChange?(next)
            noteRoom()
        }
    }
}

extension TabletState {
    var isDamaged: Bool { if case .damaged = self { true } else { false } }

    /// Whether the state is transient, and clears once background work succeeds.
    package var isPassing: Bool {
        switch self {
        case .healthy, .diskFull, .retrying: true
        case .damaged, .readOnly: false
        }
    }

    var severity: Int {
        switch self {
        case .healthy: 0
        case .diskFull, .retrying: 1
        case .damaged: 2
        case .readOnly: 3
        }
    }
}

import Synchronization

extension Tablet {
    /// Runs one compaction on a worker; a tablet runs only one at a time.
    func runCompaction() {
        if discardTables() || cleanTable() { return }
        var isInspecting = false
        let work = background.withLock { state -> (CompactionPlan, Version, UInt64)? in
            guard !state.isClosing, let plan = plan(state) ?? planUpkeep(state) else {
                isInspecting = options.compactsAutomatically && !state.isClosing && !state.compactsAll
                state.isCompacting = isInspecting
                return nil
            }
            defer { state.nextJob += 1 }
            return (plan, state.version, state.nextJob)
        }
        guard let (plan, version, job) = work else {
            if isInspecting { inspectTables() } else { endCompactAll() }
            return scheduleWork()
        }
        carryOut(plan, version, job)
    }

    func carryOut(_ plan: CompactionPlan, _ version: Version, _ job: UInt64, pace: WorkPace? = nil) {
        do throws(StorageError) {
            if plan.isTrivialMove {
                move(plan)
            } else if plan.inputLevel == Version.valueLevel {
                try install(plan, rewriteValues(plan, version, job), version)
            } else if !plan.shadowing.isEmpty {
                try reclaim(plan, version, job)
            } else {
                try install(plan, rewrite(plan, version, job, pace), version)
            }
        } catch {
            compactionFailed(error, plan)
        }
    }

    /// Builds the expiry index of one table or, if no table needs an index, samples tables for garbage.
    ///
    /// This work takes the place of a compaction, so no compaction can replace the tables while they are being read.
    private func inspectTables() {
        if !indexTable() { surveyGarbage() }
        background.withLock { $0.isCompacting = false }
    }

    /// Completes the pending `compactAll` calls, once the work is done or the disk has no room to continue.
    private func endCompactAll() {
        let (waiters, isDone) = background.withLock {
            state -> ([@Sendable (Result<Void, StorageError>) -> Void], Bool) in
            guard !state.isClosing, state.compactsAll else { return ([], true) }
            state.compactsAll = false
            defer { state.compactAllWaiters = [] }
            return (state.compactAllWaiters, state.hasReclaimed || picker.planForced(state.version) == nil)
        }
        for waiter in waiters { waiter(isDone ? .success(()) : .failure(noSpaceError)) }
    }

    /// Compacts all tables and sealed memtables into the deepest non-empty level, or the base level.
    ///
    /// It also cleans the tablet, without pauses.
    ///
    /// If the disk has no room for a full compaction, the tables are rewritten one at a time to drop deleted and
    /// replaced entries. If that fallback also lacks room, or frees nothing, `completion` gets an error. Other
    /// transient failures are retried.
    package func compactAll(_ completion: @escaping @Sendable (Result<Void, StorageError>) -> Void) {
        // An explicit request skips the retry delay.
        let last = background.withLock { state in
            state.retryAt = 0
            state.compactionRetryAt = 0
            return state.sealed.last?.id ?? 0
        }
        defer { scheduleWork() }
        awaitFlushed(through: last, waitsForRoom: false) { result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            // A damaged tablet cannot be compacted.
            let damage = self.background.withLock { state -> StorageError? in
                if case .damaged(let error) = state.state { return error }
                state.compactsAll = true
                state.hasReclaimed = false
                state.compactAllWaiters.append(completion)
                return nil
            }
            if let damage { completion(.failure(damage)) } else { self.scheduleWork() }
        }
    }

    /// Rewrites a table in its level, dropping the entries that newer tables delete or replace.
    private func reclaim(_ plan: CompactionPlan, _ version: Version, _ job: UInt64) throws(StorageError) {
        let file = plan.inputs[0]
        let newer = try rangeTombstones(in: plan.shadowing)
        let own = try file.metadata.rangeCount > 0 ? file.openReader().ranges : nil
        let below = plan.outputLevel == 0 ? nil : Array(version.levels[(plan.outputLevel + 1)...])
        let isBottom = below?.allSatisfy { $0.files.isEmpty } ?? false
        let held = snapshots.sequences
        var output = JobOutput()
        if RangeTombstoneSet(newer).deletesAll(of: file.metadata, held) {
            try output.releaseAll(of: file)
        } else {
            options.shared.reserve?.lend(file.metadata.size + file.metadata.size / 8)
            let runs = (plan.shadowing + [file]).map { SSTableRun(Level([$0]), 0..<1, fillCache: false) }
            var writing = makeWriting(plan, job, isBottom: isBottom)
            // Keep the values where they are, so that the weights show what the rewrite saves.
            writing.options.separatedBytesMin = .max
            writing.lastRunOnly = own ?? RangeTombstoneSet([])
            // Do not split output that stays in level 0. Level-0 tables are ordered by sequence number, and the pieces
            // would have overlapping sequence ranges.
            if plan.outputLevel == 0 { writing.tableBytesMax = nil }
            let ranges = RangeTombstoneSet(newer + (own?.tombstones ?? []))
            output = try writing.run(
                MergeCursor(memtables: [], runs: runs),
                DropRules(snapshots: held, ranges: ranges, below: below)
            )
        }
        // If the rewrite saves too little, skip this table until there are newer deletions.
        let through = plan.shadowing.map(\.metadata.sequenceMax).max() ?? 0
        let tables = output.files
        let isWorthIt = tables.reduce(0) { $0 + $1.weight } <= file.metadata.valueBytes + file.metadata.size / 16 * 15
        background.withLock { state in
            let live = Set(state.version.allTables.map(\.file.metadata.number))
            state.judgedThrough = state.judgedThrough.filter { live.contains($0.key) }
            for number in isWorthIt ? tables.map(\.number) : [file.metadata.number] {
                state.judgedThrough[number] = through
            }
            if isWorthIt { state.hasReclaimed = true }
            state.garbage.tables[file.metadata.number]?.isWasteful = false
        }
        if isWorthIt { return try install(plan, output, version) }
        for file in output.files { environment.removeFile(file.name) }
        background.withLock { $0.isCompacting = false }
        scheduleWork()
    }

    private func makeWriting(_ plan: CompactionPlan, _ job: UInt64, isBottom: Bool) -> SSTableWriting {
        let slots = slotsToKeep(under: durableMark)
        let isClean = (plan.inputs + plan.overlapped).allSatisfy { $0.metadata.slotCount == slots?.count }
        let files = makeFiles(.compaction, job: job)
        files.isBottom = isBottom
        return SSTableWriting(
            files: files,
            options: writingOptions,
            level: plan.outputLevel,
            codec: isBottom ? options.bottomCodec : options.upperCodec,
            tableBytesMax: options.tableBytes,
            grandparents: plan.grandparents,
            slotCount: slots?.count,
            foreign: isClean ? nil : ForeignRows(options.slots, outside: slots),
            isCancelled: { self.isClosing }
        )
    }

    private func rewriteValues(
        _ plan: CompactionPlan,
        _ version: Version,
        _ job: UInt64
    ) throws(StorageError) -> JobOutput {
        options.shared.reserve?.lend(plan.bytesWrittenMax + plan.bytesWrittenMax / 8)
        let files = makeFiles(.compaction, job: job)
        let rewrite = ValueFileRewrite(version: version, options: options.compaction, files: files) { self.isClosing }
        let output = try rewrite.run(plan.inputs)
        background.withLock { $0.hasReclaimed = true }
        return output
    }

    private func rewrite(
        _ plan: CompactionPlan,
        _ version: Version,
        _ job: UInt64,
        _ pace: WorkPace?
    ) throws(StorageError) -> JobOutput {
        var runs: [SSTableRun] = []
        if plan.inputLevel == 0 {
            for file in plan.inputs { runs.append(SSTableRun(Level([file]), 0..<1, fillCache: false)) }
        } else {
            runs.append(SSTableRun(Level(plan.inputs), 0..<plan.inputs.count, fillCache: false))
        }
        if !plan.overlapped.isEmpty {
            runs.append(SSTableRun(Level(plan.overlapped), 0..<plan.overlapped.count, fillCache: false))
        }
        let tombstones = try rangeTombstones(in: plan.inputs + plan.overlapped)
        // If the output stays in level 0, keep all deletions, because older level-0 tables may hold the deleted keys.
        let isWithinZero = plan.outputLevel == 0
        let below = isWithinZero ? nil : Array(version.levels[(plan.outputLevel + 1)...])
        var writing = makeWriting(plan, job, isBottom: below?.allSatisfy { $0.files.isEmpty } ?? false)
        writing.pace = pace
        if isWithinZero {
            writing.tableBytesMax = nil
            options.shared.reserve?.lend(plan.bytesWrittenMax + plan.bytesWrittenMax / 8)
        }
        let rules = DropRules(
            snapshots: snapshots.sequences,
            ranges: RangeTombstoneSet(tombstones),
            below: below
        )
        return try writing.run(MergeCursor(memtables: [], runs: runs), rules)
    }

    /// Moves the plan's input tables to its output level with a single manifest edit, without rewriting them.
    private func move(_ plan: CompactionPlan) {
        var edit = VersionEdit()
        edit.removed = plan.inputs.map(\.metadata.number)
        edit.added = plan.inputs.map { VersionEdit.Added(level: plan.outputLevel, table: $0.recordedMetadata) }
        let recorded = zip(plan.inputs, edit.added).filter { $1.table.expirySteps != nil }.map(\.0)
        let added = plan.inputs.map { (level: plan.outputLevel, file: $0) }
        install(
            PendingInstall(edit: edit, added: added, memtable: nil) { result in
                if case .success = result {
                    for file in recorded { file.expiries.withLock { $0.isRecorded = true } }
                    self.counters.trivialMoves.add(UInt64(added.count), ordering: .relaxed)
                }
                self.compactionInstalled(result)
            }
        )
    }

    private func install(_ plan: CompactionPlan, _ output: JobOutput, _ version: Version) throws(StorageError) {
        let inputs = plan.inputs + plan.overlapped
        let edit: VersionEdit
        do throws(StorageError) {
            edit = try output.edit(replacing: inputs, at: plan.outputLevel, version.values, in: options.directory)
        } catch {
            for file in output.files { environment.removeFile(file.name) }
            throw error
        }
        let added = edit.added.map { (level: $0.level, file: SSTableFile($0.table, environment)) }
        let (read, written) = (inputs.reduce(0) { $0 + $1.metadata.size }, output.size)
        install(
            PendingInstall(edit: edit, added: added, memtable: nil) { result in
                if case .success = result {
                    self.counters.compactions.add(1, ordering: .relaxed)
                    self.counters.compactionBytesRead.add(read, ordering: .relaxed)
                    self.counters.compactionBytesWritten.add(written, ordering: .relaxed)
                }
                self.compactionInstalled(result)
            }
        )
    }

    func compactionInstalled(_ result: Result<Void, StorageError>) {
        // A successful compaction clears an earlier failure state in two cases: a failed compaction caused that state,
        // or no flush is pending that could clear it.
        let mayBeWell = background.withLock { state in
            defer { state.isStoppedByCompaction = false }
            state.isCompacting = false
            return state.isStoppedByCompaction || state.sealed.isEmpty
        }
        switch result {
        case .success: if mayBeWell { recover() }
        case .failure: counters.failures.add(1, ordering: .relaxed)
        }
        noteRoom()
        scheduleWork()
    }

    /// Handles a failed compaction.
    ///
    /// After a full disk or an I/O error, the job is retried later. If level 0 is full, the tablet also reports the
    /// failure, because writers depend on this job.
    ///
    /// After permanent damage, the tablet stops compacting, which preserves the damaged input for repair.
    private func compactionFailed(_ error: StorageError, _ plan: CompactionPlan) {
        counters.failures.add(1, ordering: .relaxed)
        if error.isNoSpace, !plan.shadowing.isEmpty || plan.outputLevel == 0 || plan.outputLevel == Version.valueLevel,
            options.shared.reserve?.lend(plan.bytesWrittenMax, wasRefused: true) == true
        {
            // The disk reserve has just released space for this compaction. Retry immediately, because the compaction
            // will free space or unblock writers.
            background.withLock { $0.isCompacting = false }
            return scheduleWork()
        }
        let isDamage = isLasting(error)
        let isStopped = background.withLock { state in
            state.isCompacting = false
            state.isStoppedByCompaction =
                !isDamage && error != .closed && state.version.levels[0].files.count >= options.levelZero.stopAt
            return state.isStoppedByCompaction
        }
        let retryAt =
            isStopped
            ? nextTry(after: error, needing: 0) : options.clock.monotonicNanoseconds + options.retryNanoseconds
        background.withLock { $0.compactionRetryAt = retryAt }
        if isDamage {
            enter(.damaged(error))
        } else if isStopped {
            enter(error.isNoSpace ? .diskFull : .retrying(error))
        }
        let waiters = background.withLock { state -> [@Sendable (Result<Void, StorageError>) -> Void] in
            guard isDamage || error.isNoSpace else { return [] }
            state.compactsAll = false
            defer { state.compactAllWaiters = [] }
            return state.compactAllWaiters
        }
        for waiter in waiters { waiter(.failure(error)) }
        scheduleWork()
    }

    private func rangeTombstones(in files: [SSTableFile]) throws(StorageError) -> [RangeTombstone] {
        var tombstones: [RangeTombstone] = []
        for file in files where file.metadata.rangeCount > 0 {
            tombstones += try file.openReader().ranges?.tombstones ?? []
        }
        return tombstones
    }
}

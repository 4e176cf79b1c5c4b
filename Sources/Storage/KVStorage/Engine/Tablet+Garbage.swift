import Synchronization

// Measures how much obsolete data the tablet holds, and reports the results to its `GarbageLedger`.

extension Tablet {
    /// How much all tablets together may read for surveys that follow no change.
    private static let surveyBytesPerSecond: UInt64 = 250_000
    /// Each deletion allows this much further reading, because it may have left that much garbage.
    private static let surveyBytesPerDeletion: UInt64 = 16 << 10

    private var surveyNanosecondsPerByte: UInt64 {
        1_000_000_000 / Self.surveyBytesPerSecond * UInt64(options.shared.sharerCount)
    }

    private var garbageBytesMin: UInt64 { options.reclaimBytesMin / 4 }

    /// The highest sequence up to which all writes are flushed and visible to every snapshot.
    private func settledSequence(_ state: borrowing BackgroundState) -> UInt64 {
        min(state.durableSequence, snapshots.oldest ?? .max)
    }

    /// Plans a compaction to remove the garbage that `GarbageLedger` has found.
    func planCollecting(_ state: borrowing BackgroundState) -> CompactionPlan? {
        let settled = settledSequence(state)
        if let plan = state.garbage.planRewrite(state.version, settledSequence: settled) { return plan }
        guard let sequence = state.garbage.purgeSequence, sequence <= settled else { return nil }
        return picker.planPurge(state.version, through: sequence, oldestSnapshot: snapshots.oldest)
    }

    /// Recounts the deletions if a count is due.
    ///
    /// Returns true if the active memtable must be flushed before known garbage can be removed. Home scheduler only.
    func reviewGarbage(now: UInt64) -> Bool {
        guard options.compactsAutomatically else { return false }
        return background.withLock { state in
            if state.garbage.beginCount(now: now, interval: options.reclaimAgeNanoseconds) { countDeletions(&state) }
            return state.garbage.neededSequence > state.sealed.last?.lastSequence ?? state.durableSequence
        }
    }

    private func countDeletions(_ state: inout BackgroundState) {
        if let sequence = state.garbage.purgeSequence, sequence <= settledSequence(state), planCollecting(state) == nil
        {
            state.garbage.purgeSequence = nil
        }
        let tables = state.version.allTables.map(\.file.metadata)
        let live = Set(tables.map(\.number))
        state.garbage.tables = state.garbage.tables.filter { live.contains($0.key) }
        let deletions = tables.reduce(UInt64(active.tombstoneCount)) { $0 + $1.tombstoneCount }
        let nanoseconds = Self.surveyBytesPerDeletion * surveyNanosecondsPerByte
        state.garbage.hastenSurvey(deletions: deletions, nanosecondsEach: nanoseconds)
        state.garbage.count(
            deletions: deletions,
            entries: tables.reduce(UInt64(active.entryCount)) { $0 + $1.entryCount },
            newlySkipped: counters.skippedDeletions.exchange(0, ordering: .relaxed),
            sequence: lastSequence
        )
    }

    /// The tables that are due to be sampled for garbage.
    func tablesToSurvey(_ state: borrowing BackgroundState) -> [SSTableFile] {
        guard options.clock.monotonicNanoseconds >= state.garbage.nextSurveyNanoseconds else { return [] }
        return state.garbage.tablesToSurvey(state.version, sequence: lastSequence, bytesMin: garbageBytesMin)
    }

    /// Estimates the amount of garbage by sampling the tables that are due for a survey.
    ///
    /// This runs as the tablet's compaction job.
    func surveyGarbage() {
        let files = background.withLock { tablesToSurvey($0) }
        guard !files.isEmpty else { return }
        var pause = options.reclaimAgeNanoseconds
        for file in files where !isClosing && pause <= 2 * options.reclaimAgeNanoseconds {
            do throws(StorageError) { pause += UInt64(try survey(file)) * surveyNanosecondsPerByte } catch {
                noteReadError(error)
            }
        }
        let next = options.clock.monotonicNanoseconds + pause
        background.withLock { $0.garbage.nextSurveyNanoseconds = next }
    }

    /// Surveys one table, and returns the bytes that count toward `surveyBytesPerSecond`.
    ///
    /// Writes have paid for the first look at a new table, and for finding the garbage that they made.
    private func survey(_ file: SSTableFile) throws(StorageError) -> Int {
        let number = file.metadata.number
        let (known, isNew) = background.withLock { ($0.garbage.tables[number], number >= $0.garbage.firstNewNumber) }
        var (samples, sampledBytes) = (known?.samples ?? [], 0)
        if known?.samples == nil { (samples, sampledBytes) = try file.openReader().sampleRows() }
        var blocks: [BlockHandle] = []
        // Take a snapshot, or the writer could overwrite a row in place while it is being read.
        let snapshot = snapshot()
        defer { withExtendedLifetime(snapshot) {} }
        let view = currentView
        let newer = view.version.tables(above: file)
        var sizes: [Int] = []
        for sample in samples {
            let size = try sample.key.withView { (key) throws(StorageError) in
                try Self.size(of: key, at: snapshot.sequence, in: view.memtables, newer, blocksRead: &blocks)
            }
            sizes.append(size ?? sample.newestSize)
        }
        let verdict = GarbageLedger.judge(
            samples,
            sizesNow: sizes,
            tableBytes: file.metadata.weight,
            bytesMin: garbageBytesMin,
            sequence: snapshot.sequence
        )
        background.withLock { $0.garbage.record(verdict, of: number) }
        return verdict.isWasteful || isNew && known == nil ? 0 : blocks.reduce(sampledBytes) { $0 + Int($1.length) }
    }

    /// The size of a key's newest entry in `memtables` and `tables`.
    ///
    /// It is 0 for a deletion, and nil if there is no entry. Range deletions are ignored, because they always trigger a
    /// compaction.
    private static func size(
        of key: ByteView,
        at sequence: UInt64,
        in memtables: [Memtable],
        _ tables: [SSTableFile],
        blocksRead: inout [BlockHandle]
    ) throws(StorageError) -> Int? {
        func size(_ tag: UInt64, _ value: ByteView) -> Int {
            EntryTag.holdsValue(tag) ? key.count + ValueReference.valueLength(tag, value) : 0
        }
        let (hash, seekTag) = (hashKey(key), EntryTag.seek(sequence))
        for memtable in memtables {
            let node = memtable.find(key, hash: hash, seekTag)
            if node != 0 { return size(memtable.list.tag(node), memtable.list.value(node)) }
        }
        for table in tables {
            let reader = try table.openReader()
            guard try reader.filterMayContain(key, hash), let position = try reader.indexPosition(notBefore: key) else {
                continue
            }
            let handle = try reader.handle(at: position)
            if !blocksRead.contains(handle) { blocksRead.append(handle) }
            let block = try reader.dataBlock(handle, fillCache: false)
            defer { withExtendedLifetime(block) {} }
            guard case .found(let tag, let value) = BlockSearch.newest(block.view, key, seekTag) else { continue }
            return size(tag, value)
        }
        return nil
    }
}

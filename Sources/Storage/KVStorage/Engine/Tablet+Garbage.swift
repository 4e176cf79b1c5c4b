import Synchronization

// Measures how much obsolete data the tablet holds, and reports the results to its `GarbageLedger`.

extension Tablet {
    /// Throttles garbage sampling: each value byte that was read delays the next round by this many nanoseconds.
    private static let surveyNanosecondsPerByte: UInt64 = 1_000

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
        let tables = state.version.allFiles.map(\.file.metadata)
        let live = Set(tables.map(\.number))
        state.garbage.tables = state.garbage.tables.filter { live.contains($0.key) }
        state.garbage.count(
            deletions: tables.reduce(UInt64(active.tombstoneCount)) { $0 + $1.tombstoneCount },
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
        var bytesRead = 0
        for file in files where !isClosing {
            do throws(StorageError) { try survey(file, bytesRead: &bytesRead) } catch { noteReadError(error) }
        }
        let pause = options.reclaimAgeNanoseconds + UInt64(bytesRead) * Self.surveyNanosecondsPerByte
        let next = options.clock.monotonicNanoseconds + pause
        background.withLock { $0.garbage.nextSurveyNanoseconds = next }
    }

    private func survey(_ file: SSTableFile, bytesRead: inout Int) throws(StorageError) {
        let number = file.metadata.number
        let samples: [RowSample]
        if let known = background.withLock({ $0.garbage.tables[number] }) {
            samples = known.samples
        } else {
            samples = try file.openReader().sampleRows()
        }
        // Take a snapshot, or the writer could overwrite a row in place while it is being read.
        let snapshot = snapshot()
        defer { withExtendedLifetime(snapshot) {} }
        let view = currentView
        let newer = view.version.tables(above: file)
        var sizes: [Int] = []
        for sample in samples {
            let size = try sample.key.withView { (key) throws(StorageError) in
                try Self.size(of: key, at: snapshot.sequence, in: view.memtables, newer, bytesRead: &bytesRead)
            }
            sizes.append(size ?? sample.newestSize)
        }
        let verdict = GarbageLedger.judge(
            samples,
            sizesNow: sizes,
            tableBytes: file.metadata.size,
            bytesMin: garbageBytesMin,
            sequence: snapshot.sequence
        )
        background.withLock { $0.garbage.tables[number] = verdict }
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
        bytesRead: inout Int
    ) throws(StorageError) -> Int? {
        func size(_ tag: UInt64, _ value: ByteView) -> Int {
            EntryTag.kind(tag) == WriteKind.put ? key.count + value.count : 0
        }
        let (hash, seekTag) = (hashKey(key), EntryTag.seek(sequence))
        for memtable in memtables {
            let node = memtable.find(key, hash: hash, seekTag)
            if node != 0 { return size(memtable.list.tag(node), memtable.list.value(node)) }
        }
        for table in tables {
            let reader = try table.openReader()
            guard reader.filterMayContain(hash), let position = try reader.indexPosition(notBefore: key) else {
                continue
            }
            let block = try reader.dataBlock(reader.handle(at: position), fillCache: false)
            defer { withExtendedLifetime(block) {} }
            guard case .found(let tag, let value) = BlockSearch.newest(block.view, key, seekTag) else { continue }
            bytesRead += value.count
            return size(tag, value)
        }
        return nil
    }
}

package import KVBase
import Synchronization

extension Tablet {
    /// Adds the next batch's keys to `prefetch`, which looks up the keys of several tablets together.
    ///
    /// Home scheduler only.
    package func announce(_ batch: borrowing WriteBatch, to prefetch: inout WritePrefetch) {
        guard batch.count > 0, active.isWorthPrefetching else { return }
        isAnnounced = true
        batch.withStaged { prefetch.add($0, to: active) }
    }

    /// Prefetches the keys `prefix + key` for upcoming reads, overlapping their cache misses.
    ///
    /// Home scheduler only.
    package func announceReads(_ prefix: UInt8, _ keys: [UnsafeRawBufferPointer]) {
        guard active.isWorthPrefetching else { return }
        prefetch.add(prefix, keys, to: active)
        prefetch.run()
    }

    /// Applies a batch atomically and moves the tablet to `mark`.
    ///
    /// An empty batch only moves the mark. The batch is not durable on return, unless a `TabletLog` made it so. Home
    /// scheduler only.
    /// - Precondition: `mark.appliedIndex` is not below the current one.
    /// - Throws: `batchTooLong`, `memtablesFull`, `readOnly`, `closed`, or the log's error. Nothing was applied then.
    package func write(_ batch: borrowing WriteBatch, mark: TabletMark) throws(StorageError) {
        try checkLength(batch.byteCount)
        try batch.withStaged { (staged) throws(StorageError) in
            try prepare(memtableBytes: staged.memtableBytes)
            precondition(
                mark.appliedIndex >= active.mark.appliedIndex,
                "applied index \(mark.appliedIndex) after \(active.mark.appliedIndex)"
            )
            do throws(StorageError) {
                try log?.write(staged, firstSequence: lastSequence + 1, mark: mark)
            } catch { throw logFailed(error) }
            apply(staged, mark: mark)
        }
        sealIfFull()
    }

    /// Makes room for a batch, and returns false if `write` would throw `memtablesFull`.
    ///
    /// Other errors are ignored here, because `write` reports them.
    package func makeRoom(for batch: borrowing WriteBatch) -> Bool {
        let bytes = batch.withStaged { $0.memtableBytes }
        guard !active.fits(bytes: bytes) else { return true }
        do throws(StorageError) { try prepare(memtableBytes: bytes) } catch {
            if case .memtablesFull = error { return false }
        }
        return true
    }

    // A write has four steps: `checkLength`, `prepare`, `apply` and `sealIfFull`. A writer that logs several batches
    // with one sync calls these functions directly.

    /// Checks that a batch of the given size is within the tablet's limit.
    ///
    /// - Throws: `batchTooLong`.
    package func checkLength(_ byteCount: Int) throws(StorageError) {
        // If the tablet has its own write-ahead log, the batch must fit into one log record.
        let bytesMax = log == nil ? Limits.appliedBytesMax : Limits.batchBytesMax
        guard byteCount <= bytesMax else { throw .batchTooLong(bytes: byteCount, bytesMax: bytesMax) }
    }

    /// Makes room in the active memtable and returns the applied index of the last batch.
    ///
    /// - Throws: `memtablesFull`, `readOnly`, `closed`, or the log's error.
    @discardableResult
    package func prepare(memtableBytes: Int) throws(StorageError) -> LogIndex {
        try checkWritable()
        if !active.fits(bytes: memtableBytes) { try seal(room: memtableBytes) }
        return active.mark.appliedIndex
    }

    @inline(__always)
    func checkWritable() throws(StorageError) {
        if refusesWrites.load(ordering: .acquiring), let refusal = refusal() { throw refusal }
    }

    /// Inserts a batch into the active memtable and makes the batch visible to readers.
    ///
    /// The memtable must have room for the batch.
    package func apply(_ batch: StagedBatch, mark: TabletMark) {
        guard options.rewrittenPrefix != nil else { return insert(batch, mark: mark) }
        pinned.withLock { sequence in
            active.allowRewriting(after: max(sequence, snapshots.newest ?? 0), forBatchOf: batch.memtableBytes)
            insert(batch, mark: mark)
        }
    }

    @export(interface)
    private func insert(_ batch: StagedBatch, mark: TabletMark) {
        let memtable = active
        if batch.count > 1, !isAnnounced, memtable.isWorthPrefetching {
            prefetch.add(batch, to: memtable)
            prefetch.run()
        }
        isAnnounced = false
        let last = insert(batch, into: memtable, mark: mark, after: visible.load(ordering: .relaxed))
        let before = memtable.used
        let wasClean = memtable.isClean
        let now = wasClean ? options.clock.monotonicNanoseconds : 0
        if mark.slots != nil, mark.slots != memtable.mark.slots { narrow(to: mark, after: last) }
        memtable.advance(to: mark, lastSequence: last, nowNanoseconds: now)
        memtable.chargeGrowth()
        activeBytes.store(before, ordering: .relaxed)
        visible.store(last, ordering: .releasing)
    }

    /// Inserts a batch's operations with the sequences that follow `base`, and returns the last sequence.
    @inline(__always)
    func insert(_ batch: StagedBatch, into memtable: Memtable, mark: TabletMark, after base: UInt64) -> UInt64 {
        let firstSequence = base + 1
        var sequence = firstSequence
        let expiry = options.expiry?.applies(to: mark) == true ? options.expiry : nil
        var cursor = WriteBatchCursor(batch.bytes)
        while cursor.next({ kind, key, value in
            if kind == WriteKind.deleteRange {
                memtable.insertRange(RangeTombstone(start: key.array, end: value.array, sequence: sequence))
            } else {
                let tag = EntryTag.make(sequence, kind)
                memtable.insert(key, tag, value, expected: Int(sequence &- firstSequence))
                if let moment = expiry?.moment(key, tag, value), moment != 0 {
                    memtable.noteExpiry(moment, sequence: sequence)
                }
            }
        }) { sequence &+= 1 }
        memtable.expect([])
        precondition(sequence - 1 <= EntryTag.sequenceMax, "sequences used up")
        return sequence - 1
    }

    /// A memtable with this many range deletions counts as full.
    private static let rangesMax = 128

    /// Seals the active memtable if it is full, unless too many memtables are sealed already.
    package func sealIfFull() {
        // Do not seal a closed or read-only tablet, because a worker may be closing its log.
        guard !refusesWrites.load(ordering: .acquiring) else { return }
        let isFull = active.used >= (active.isInOrder ? sealInOrderAt : sealAt) || active.rangeCount >= Self.rangesMax
        guard isFull || options.shared.shouldSeal(active.used + active.indexBytes, awaitsFlush: hasSealed) else {
            return
        }
        // If too many memtables are sealed already, keep using the active one while it has room.
        do throws(StorageError) { try seal(room: 0) } catch {}
    }

    private var hasSealed: Bool { activeBytesMax.load(ordering: .acquiring) != .max }

    /// Seals the active memtable if anything was written to it, and starts the flush.
    ///
    /// Home scheduler only.
    /// - Throws: `memtablesFull`.
    @export(interface)
    func seal(room: Int) throws(StorageError) {
        let size = active.isOftenOverwritten ? options.largeMemtableBytes : options.memtableBytes
        let capacity = max(TabletOptions.memtableCapacity(sealedAt: size), room + 4096)
        if active.isClean && active.fits(bytes: room) { return }
        let sealed = active
        guard maySeal() else { throw .memtablesFull }
        if let log, !sealed.isClean {
            do throws(StorageError) {
                sealed.logNumberAfter = try log.roll()
            } catch { throw logFailed(error) }
        }
        let next = makeMemtable(capacity: capacity, mark: sealed.mark, after: sealed.lastSequence)
        replaceActive(with: next, sealedAt: size)
    }

    /// Whether the active memtable can be replaced; if not, this counts a stall and starts any flush that is due.
    ///
    /// Only the home scheduler seals memtables, so a true result holds until it seals one.
    func maySeal() -> Bool {
        if active.isClean || background.withLock({ $0.sealed.count < options.sealedHardMax }) { return true }
        counters.stalls.add(1, ordering: .relaxed)
        scheduleWork()
        return false
    }

    /// Thread-safe.
    func makeMemtable(capacity: Int, mark: TabletMark, after sequence: UInt64) -> Memtable {
        Memtable(
            id: 0,
            capacity: capacity,
            mark: mark,
            lastSequence: sequence,
            ledger: options.shared.memory,
            rewrittenPrefix: options.rewrittenPrefix
        )
    }

    /// Makes `next` the active memtable, and queues the previous one for its flush unless it is clean.
    func replaceActive(with next: Memtable, sealedAt size: Int) {
        let sealed = active
        next.id = nextMemtableID
        let now = options.clock.monotonicNanoseconds
        // Reset `activeBytes` first, because `publishView` reads it to compute `mayBeBehind`.
        activeBytes.store(0, ordering: .relaxed)
        background.withLock { state in
            if !sealed.isClean {
                state.sealed.append(sealed)
                state.sealedAtNanoseconds = now
            }
            state.active = next
            publishView(state, active: next)
        }
        nextMemtableID += 1
        sealAt = size
        sealInOrderAt = min(sealAt, options.memtablesBytesMax / 4)
        active = next
        scheduleWork()
    }

    /// Starts flushing all writes so far; skips the active memtable if it cannot be sealed now.
    ///
    /// Home scheduler only.
    package func flush() {
        do throws(StorageError) { try seal(room: 0) } catch {
            // Ignore the error: it means that all memtables are full, so flushes are already pending.
        }
        scheduleWork()
    }

    /// Starts flushing all writes up to the given log index; safe to call repeatedly.
    ///
    /// The active memtable is sealed only if it contains some of those writes. Otherwise, repeated calls on a full disk
    /// would pile up sealed memtables, which would block even deletions. Home scheduler only.
    package func flush(through index: LogIndex) {
        if let first = active.firstIndex, first <= index { flush() } else { scheduleWork() }
    }

    /// Flushes all writes so far, and calls `completion` with the durable mark.
    ///
    /// `completion` runs on a worker after the flush, or inline if there is nothing to wait for. A full disk delays it.
    /// Home scheduler only.
    package func forceFlush(_ completion: @escaping @Sendable (Result<TabletMark, StorageError>) -> Void) {
        do throws(StorageError) {
            try seal(room: 0)
        } catch {
            return completion(.failure(error))
        }
        awaitFlushed(through: active.id - 1) { result in completion(result.map(\.mark)) }
        scheduleWork()
    }

    /// Calls `completion` once memtable `id` and all earlier memtables are flushed.
    ///
    /// If the disk is full and `waitsForRoom` is false, `completion` receives an error.
    func awaitFlushed(
        through id: UInt64,
        waitsForRoom: Bool = true,
        _ completion: @escaping @Sendable (Result<FlushedState, StorageError>) -> Void
    ) {
        let now = background.withLock { state -> Result<FlushedState, StorageError>? in
            if state.isClosing { return .failure(.closed) }
            guard let oldest = state.sealed.first, oldest.id <= id else { return .success(state.flushed) }
            if case .readOnly(let error) = state.state { return .failure(error) }
            state.flushWaiters.append(FlushWaiter(memtableID: id, waitsForRoom: waitsForRoom, completion: completion))
            return nil
        }
        if let now { completion(now) }
    }

    /// The reason why the tablet refuses writes; nil if a worker has just resumed the tablet.
    private func refusal() -> StorageError? {
        background.withLock { state in
            if state.isClosing { return .closed }
            if case .readOnly(let error) = state.state { return .readOnly("\(error)") }
            return nil
        }
    }
}

extension BackgroundState {
    var flushed: FlushedState { FlushedState(version: version, mark: durableMark, lastSequence: durableSequence) }
}

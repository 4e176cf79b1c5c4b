package import KVBase
import KVEnvironment
package import KVStorage

/// Group commit for a standalone tablet: many threads write, and one sync covers all batches that are waiting.
///
/// 1. A thread queues its batch. If there is no leader, it becomes the leader. Otherwise it sleeps on its own
///    condition.
/// 2. The leader takes a bounded group of batches and releases the lock. It logs them, writes once, syncs once, and
///    then applies them. So a batch is acknowledged only after a sync that began after it was written.
/// 3. Batches that arrive meanwhile form the next group, and the first of their threads leads it.
/// 4. If the memtables or level 0 are full, the leader sleeps until the workers have made room. If the disk is full or
///    the tablet is read-only, the batch is refused with that reason.
///
/// Each batch gets the next applied index. While a queue is in use, calls for the tablet's home scheduler must go
/// through `asWriter`.
///
/// Lock order: `gate`, then the tablet's. `gate` is not held across I/O.
// SENDABLE: `gate` guards all mutable state. The leader owns a group's requests until it marks them as done.
package final class CommitQueue: @unchecked Sendable {
    /// The maximum number of batches that share one sync.
    package static let groupCountMax = 256
    /// The maximum total size of the batches in one group commit; a larger batch is committed alone.
    package static let groupBytesMax = 1 << 20

    private let tablet: Tablet
    private let journal: TabletJournal?
    /// Whether each write waits for a sync.
    private let sharesSyncs: Bool
    private let gate = BlockingGate()
    private let room = BlockingCondition()
    private var waiting: [CommitRequest] = []
    private var isLed = false
    private var lastGroupCount = 0
    private var stalled: UInt64 = 0
    // Reused to avoid allocations.
    private var idle: [CommitRequest] = []
    private var idleGroups: [[CommitRequest]] = []

    /// Creates a queue for `tablet`; all later writes to the tablet must go through this queue.
    package init(_ tablet: Tablet) {
        self.tablet = tablet
        journal = tablet.log as? TabletJournal
        precondition(journal != nil || tablet.log == nil, "the queue can only log to a journal")
        sharesSyncs = journal?.synchronizes ?? false
        // Capturing `self` weakly would slow down all reference counting of the queue.
        tablet.observeRoom { [gate, room] in
            gate.lock()
            room.broadcast()
            gate.unlock()
        }
    }

    /// The total time that writers have waited for flushes and compactions.
    package var stalledNanoseconds: UInt64 {
        gate.lock()
        defer { gate.unlock() }
        return stalled
    }

    /// Writes a batch with the configured durability, and returns its applied index.
    ///
    /// Thread-safe, and may block.
    /// - Throws: `batchTooLong`, `readOnly`, `closed`, `memtablesFull` (flushes fail) or `file` (such as a full disk).
    @discardableResult
    package func write(_ batch: borrowing WriteBatch) throws(StorageError) -> LogIndex {
        try tablet.checkLength(batch.byteCount)
        let (count, payloadBytes) = (batch.count, batch.payloadBytes)
        return try batch.bytes.withUnsafeBufferPointer { (bytes) throws(StorageError) -> LogIndex in
            let staged = StagedBatch(UnsafeRawBufferPointer(bytes), count: count, payloadBytes: payloadBytes)
            // Queueing only helps writes to share a sync. If syncing is off and no other thread is writing, write
            // directly.
            if !sharesSyncs, leadsAlone() { return try writeAlone(staged) }
            let request = enter(staged)
            if request.phase == .leading { lead() }
            return try leave(request)
        }
    }

    /// Runs `body` with exclusive write access to the tablet, for calls such as flushes.
    ///
    /// Thread-safe, and may block.
    package func asWriter<R>(_ body: (Tablet) throws(StorageError) -> R) throws(StorageError) -> R {
        let request = enter(nil)
        defer {
            endLeading()
            release(request)
        }
        return try body(tablet)
    }

    /// Retries failed work, flushes old memtables and marks the journal's last batch as durable.
    ///
    /// Call it about once a second.
    package func maintain() throws(StorageError) {
        try asWriter { (tablet) throws(StorageError) in
            tablet.flushIfDue()
            try tablet.proveLog()
        }
        tablet.maintain()
    }

    // MARK: Entering and leaving the queue

    /// Queues a request, and blocks until this thread becomes the leader or another leader has written the request.
    private func enter(_ batch: StagedBatch?) -> CommitRequest {
        gate.lock()
        let request = idle.popLast() ?? CommitRequest()
        request.batch = batch
        request.phase = .waiting
        waiting.append(request)
        if isLed {
            while request.phase == .waiting { gate.wait(for: request.condition) }
        } else {
            isLed = true
            request.phase = .leading
        }
        gate.unlock()
        return request
    }

    private func leave(_ request: CommitRequest) throws(StorageError) -> LogIndex {
        let (error, index) = (request.error, request.index)
        release(request)
        if let error { throw error }
        return index
    }

    private func release(_ request: CommitRequest) {
        request.batch = nil
        request.error = nil
        gate.lock()
        idle.append(request)
        gate.unlock()
    }

    /// Removes the leader from the queue, and wakes the next waiting thread as the new leader.
    private func endLeading() {
        gate.lock()
        waiting.removeFirst()
        let next = passOn()
        gate.unlock()
        next?.condition.signal()
    }

    /// Makes the first waiting request the leader; the caller holds `gate`.
    private func passOn() -> CommitRequest? {
        guard let next = waiting.first else {
            isLed = false
            return nil
        }
        next.phase = .leading
        return next
    }

    // MARK: Leading

    private func lead() {
        var group = gather()
        do throws(StorageError) {
            try awaitRoom()
            let lastIndex = try makeRoom(group.reduce(0) { $0 + ($1.batch?.memtableBytes ?? 0) })
            try write(group, after: lastIndex)
        } catch {
            let named = named(error)
            for request in group where !request.isApplied { request.error = named }
        }
        tablet.sealIfFull()
        finish(&group)
    }

    /// Sleeps until the active memtable has room for `bytes`.
    ///
    /// Returns the last applied index.
    private func makeRoom(_ bytes: Int) throws(StorageError) -> LogIndex {
        while true {
            do throws(StorageError) { return try tablet.prepare(memtableBytes: bytes) } catch {
                guard error == .memtablesFull, try sleepForRoom() else { throw error }
            }
        }
    }

    /// Replaces a `memtablesFull` error with a disk-full error if the full disk is the real cause.
    private func named(_ error: StorageError) -> StorageError {
        error == .memtablesFull && tablet.isDiskFull ? tablet.noSpaceError : error
    }

    // MARK: Writing without a group

    /// Becomes the leader without queueing, if there is no leader.
    private func leadsAlone() -> Bool {
        gate.lock()
        defer { gate.unlock() }
        if isLed { return false }
        isLed = true
        return true
    }

    /// Writes one batch and passes the lead to the next waiting thread.
    private func writeAlone(_ batch: StagedBatch) throws(StorageError) -> LogIndex {
        defer {
            tablet.sealIfFull()
            gate.lock()
            let next = passOn()
            gate.unlock()
            next?.condition.signal()
        }
        do throws(StorageError) {
            try awaitRoom()
            let mark = TabletMark(appliedIndex: try makeRoom(batch.memtableBytes) + 1)
            do throws(StorageError) {
                try journal?.write(batch, firstSequence: tablet.lastSequence + 1, mark: mark)
            } catch { throw tablet.logFailed(error) }
            tablet.apply(batch, mark: mark)
            return mark.appliedIndex
        } catch {
            throw named(error)
        }
    }

    // MARK: Groups

    /// Collects the waiting batches for the next group commit.
    ///
    /// It first waits briefly for the previous group's writers to submit their next batches.
    private func gather() -> [CommitRequest] {
        gate.lock()
        defer { gate.unlock() }
        if sharesSyncs, lastGroupCount > waiting.count {
            // Yield briefly to get a larger group. The previous group's writers come back within a few µs, whereas a
            // sync takes about 100 µs.
            for _ in 0..<8 where waiting.count < lastGroupCount {
                gate.unlock()
                BlockingGate.yield()
                gate.lock()
            }
        }
        var group = idleGroups.popLast() ?? []
        var bytes = 0
        for request in waiting {
            guard let batch = request.batch, group.count < Self.groupCountMax else { break }
            bytes += batch.byteCount
            if !group.isEmpty, bytes > Self.groupBytesMax { break }
            request.isApplied = false
            group.append(request)
        }
        lastGroupCount = group.count
        return group
    }

    /// Logs, syncs and applies the group, or as much of it as the journal accepts.
    private func write(_ group: [CommitRequest], after lastIndex: LogIndex) throws(StorageError) {
        var failure: StorageError?
        var index = lastIndex
        var sequence = tablet.lastSequence + 1
        var logged = 0
        for request in group {
            guard let batch = request.batch else { break }
            index += 1
            do throws(StorageError) {
                try journal?.append(batch, firstSequence: sequence, mark: TabletMark(appliedIndex: index))
            } catch {
                failure = tablet.logFailed(error)
                break
            }
            request.index = index
            sequence += UInt64(batch.count)
            logged += 1
        }
        if logged > 0 {
            do throws(StorageError) { try journal?.commit() } catch { throw tablet.logFailed(error) }
        }
        for request in group.prefix(logged) {
            guard let batch = request.batch else { continue }
            tablet.apply(batch, mark: TabletMark(appliedIndex: request.index))
            request.isApplied = true
        }
        if let failure { throw failure }
    }

    private func finish(_ group: inout [CommitRequest]) {
        gate.lock()
        for request in group { request.phase = .done }
        waiting.removeFirst(group.count)
        let next = passOn()
        gate.unlock()
        next?.condition.signal()
        // If a request has already been reused, the extra signal is harmless, because its thread rechecks under `gate`.
        for request in group.dropFirst() { request.condition.signal() }
        group.removeAll(keepingCapacity: true)
        gate.lock()
        idleGroups.append(group)
        gate.unlock()
    }

    // MARK: Room

    /// Blocks while flushes or compactions are too far behind.
    private func awaitRoom() throws(StorageError) {
        while tablet.isBehind {
            guard try sleepForRoom() else { return }
        }
    }

    /// Blocks until background work may have freed space; returns false if waiting would not help.
    private func sleepForRoom() throws(StorageError) -> Bool {
        tablet.maintain()
        gate.lock()
        defer { gate.unlock() }
        // Check while holding `gate`. The `observeRoom` callback takes the same lock, so no wake-up is lost.
        switch tablet.roomOutlook {
        case .soon:
            let start = tablet.options.clock.monotonicNanoseconds
            gate.wait(for: room)
            stalled += tablet.options.clock.monotonicNanoseconds - start
            return true
        case .now: return true
        case .never: return false
        }
    }
}

/// One thread's entry in the queue.
///
/// Entries are reused.
// SENDABLE: guarded by the queue's gate, except while the leader owns it as part of a group.
final class CommitRequest: @unchecked Sendable {
    enum Phase {
        case waiting
        case leading
        case done
    }

    let condition = BlockingCondition()
    var phase = Phase.waiting
    /// The batch to write; nil if the request comes from `asWriter`, which only needs exclusive access.
    var batch: StagedBatch?
    var index: LogIndex = 0
    var isApplied = false
    var error: StorageError?
}

import KVBase
import KVEnvironment
import KVLog
import KVRaft
import Synchronization

/// Writes the node's log with group commit: one write, one sync and one report for all queued work.
///
/// Work that arrives meanwhile joins the next batch, so batches adapt to the load without a timer. Work is done
/// strictly in order, and waits if the next segment cannot be created.
// SENDABLE: `writer`, `states` and the fields after them are confined to `scheduler`; a mutex guards the queue.
final class LogThread: @unchecked Sendable {
    enum Work: Sendable {
        case append(NodeLogWork)
        /// Discards the group's entries and restarts its log after the truncation point.
        case reset(GroupID, TruncationPoint, completion: @Sendable () -> Void)
        /// Sets the truncation point in memory; it is written at the start of the next segment.
        case truncatePrefix(GroupID, TruncationPoint)
        case forget(GroupID, completion: @Sendable () -> Void)
        case close(completion: @Sendable (LogError?) -> Void)
    }

    /// The result of writing one batch.
    struct Batch: Sendable {
        struct Run: Sendable {
            let group: GroupID
            let first: LogIndex
            let last: LogIndex
            let terms: [(first: LogIndex, term: Term)]
            let location: LogRecordLocation
        }
        enum Done: Sendable {
            case append(NodeLogWork, [Run])
            case reset(GroupID, TruncationPoint, completion: @Sendable () -> Void)
            case forget(GroupID, completion: @Sendable () -> Void)
        }
        var done: [Done] = []
        /// The segments that this batch started, with their start positions and capacities.
        ///
        /// The first record of each of these segments is durable.
        var begun: [(number: UInt32, start: UInt64, bytes: UInt64)] = []
        /// When the write began, returned and was synced, in monotonic nanoseconds.
        var times: (began: UInt64, written: UInt64, synced: UInt64) = (0, 0, 0)
        /// The number of bytes added to the log.
        var bytes: UInt64 = 0
        /// Whether the whole batch is durable.
        var isSynced = false
        var end: UInt64 = 0
        var error: LogError?
        /// The error that blocks the queued work until disk space is available.
        var waitsFor: FileError?
        /// Whether even the preallocated segment cannot be written, as on a full copy-on-write file system.
        var isStuck = false
        var closed: (@Sendable (LogError?) -> Void)?
    }

    private struct Queue {
        var work: [Work] = []
        /// Whether encoded records are waiting for disk space.
        var isStuck = false
        var isScheduled = false
    }

    private let scheduler: any Scheduler
    private let queue = Mutex(Queue())
    private let options: NodeLogOptions
    private let report: @Sendable (Batch) -> Void

    private let writer: LogWriter
    private var states: [GroupID: GroupLogState]
    private var hasFailed = false
    private var isClosed = false
    private var syncCount = 0
    private var isMarkPending = false
    /// An encoded batch that waits for disk space, and blocks all later work.
    private var unwritten: Batch?

    init(
        scheduler: any Scheduler,
        writer: LogWriter,
        states: [GroupID: GroupLogState],
        options: NodeLogOptions,
        report: @escaping @Sendable (Batch) -> Void
    ) {
        self.scheduler = scheduler
        self.writer = writer
        self.states = states
        self.options = options
        self.report = report
    }

    /// Queues one operation.
    ///
    /// This may be called from any thread. The queue is unbounded, so the caller must limit how much it submits.
    func submit(_ work: Work) { submit([work]) }

    /// Queues several operations so that they share one write and one sync.
    ///
    /// This may be called from any thread. The queue is unbounded, so the caller must limit how much it submits.
    func submit(_ work: some Collection<Work>) {
        let mustWake = queue.withLock { queue in
            queue.work.append(contentsOf: work)
            let mustWake = !queue.isScheduled
            queue.isScheduled = true
            return mustWake
        }
        if mustWake { scheduler.execute { [self] in drain() } }
    }

    /// Retries the write or segment creation that failed for lack of space.
    ///
    /// Any thread.
    func retry() {
        let mustWake = queue.withLock { queue in
            guard !queue.work.isEmpty || queue.isStuck, !queue.isScheduled else { return false }
            queue.isScheduled = true
            return true
        }
        if mustWake { scheduler.execute { [self] in drain() } }
    }

    // MARK: On the log thread

    private func drain() {
        let taken = queue.withLock { queue in
            let taken = queue.work
            queue.work = []
            return taken
        }
        writeRest()
        var batch = unwritten.map(Self.stuck) ?? Batch()
        var encodedCount = 0
        if unwritten == nil {
            batch.times.began = now
            encodedCount = encode(taken, &batch)
            settle(&batch)
        }
        let waiting = taken[encodedCount...]
        closeWithoutRoom(waiting, &batch)
        if hasFailed || isClosed {
            // The log will never be written again, so the waiting work cannot complete.
            queue.withLock { queue in queue = Queue() }
            refuse(waiting, &batch)
        } else {
            let mustGoOn = queue.withLock { queue in
                queue.work.insert(contentsOf: waiting, at: 0)
                queue.isStuck = unwritten != nil
                queue.isScheduled = batch.waitsFor == nil && !queue.work.isEmpty
                return queue.isScheduled
            }
            if mustGoOn { scheduler.execute { [self] in drain() } }
        }
        report(batch)
        scheduleMark()
    }

    /// Retries the batch that was waiting for disk space.
    private func writeRest() {
        guard var batch = unwritten else { return }
        unwritten = nil
        batch.waitsFor = nil
        settle(&batch)
        if unwritten == nil { report(batch) }
    }

    /// Creates the report which tells `NodeLog` that `batch` cannot be written yet.
    private static func stuck(_ batch: Batch) -> Batch {
        var told = Batch()
        told.waitsFor = batch.waitsFor
        told.isStuck = true
        return told
    }

    /// Carries out a queued request to close the log, although earlier work is still waiting for disk space.
    ///
    /// Dropping that work is safe, because it was never acknowledged.
    private func closeWithoutRoom(_ waiting: ArraySlice<Work>, _ batch: inout Batch) {
        guard batch.waitsFor != nil, !hasFailed else { return }
        let mustClose = waiting.contains { if case .close = $0 { true } else { false } }
        guard mustClose else { return }
        do throws(LogError) {
            try writer.close()
            isClosed = true
        } catch {
            hasFailed = true
            batch.error = error
        }
    }

    private func refuse(_ waiting: ArraySlice<Work>, _ batch: inout Batch) {
        for case .close(let completion) in waiting {
            batch.closed = completion
            if batch.error == nil { batch.error = writer.failure.map(LogError.poisoned) }
        }
    }

    /// Encodes the work into log records until an operation fails or finds no space; returns the number encoded.
    private func encode(_ taken: [Work], _ batch: inout Batch) -> Int {
        guard !hasFailed, !isClosed else { return 0 }
        for (number, work) in taken.enumerated() {
            do throws(LogError) {
                try encode(work, &batch)
            } catch {
                if case .segmentUnavailable(let reason) = error {
                    batch.waitsFor = reason
                } else {
                    hasFailed = true
                    batch.error = error
                }
                return number
            }
            if isClosed { return number + 1 }
        }
        return taken.count
    }

    private func encode(_ work: Work, _ batch: inout Batch) throws(LogError) {
        switch work {
        case .append(let work):
            var runs: [Batch.Run] = []
            var rest = work.entries[...]
            // Reserve room for the whole append first, so that a full disk cannot leave it half written.
            try makeRoom(work.size, &batch)
            while !rest.isEmpty { runs.append(try appendRun(work.group, &rest, &batch)) }
            if let hardState = work.hardState {
                try append(.raftState, NodeLogFormat.encodeState(work.group, hardState), &batch)
                states[work.group, default: GroupLogState()].hardState = hardState
            }
            batch.done.append(.append(work, runs))
        case .reset(let group, let truncation, let completion):
            try append(.raftReset, NodeLogFormat.encodeReset(group, truncation), &batch)
            states[group, default: GroupLogState()].truncation = truncation
            batch.done.append(.reset(group, truncation, completion: completion))
        case .truncatePrefix(let group, let truncation):
            states[group, default: GroupLogState()].truncation = truncation
        case .forget(let group, let completion):
            if !options.plantedBugs.contains(.forgetsLogWithoutRecord) {
                try append(.raftForgotten, NodeLogFormat.encodeForgotten(group), &batch)
            }
            states[group] = nil
            batch.done.append(.forget(group, completion: completion))
        case .close(let completion):
            try writer.close()
            // If the end marker is missing, the next start recovers as after a crash.
            try? writer.recordEnd()
            isClosed = true
            batch.closed = completion
        }
    }

    private func append(_ kind: LogRecordKind, _ payload: [UInt8], _ batch: inout Batch) throws(LogError) {
        try makeRoom(payload.count, &batch)
        try writer.append(kind, payload)
    }

    private func appendRun(
        _ group: GroupID,
        _ rest: inout ArraySlice<Entry>,
        _ batch: inout Batch
    ) throws(LogError) -> Batch.Run {
        var size = 0
        var end = rest.startIndex
        var terms: [(first: LogIndex, term: Term)] = []
        while end < rest.endIndex {
            let entry = rest[end]
            let more = NodeLogFormat.size(of: entry)
            if size > 0 && size + more > NodeLogFormat.runBytesMax { break }
            if terms.last?.term != entry.term { terms.append((first: entry.index, term: entry.term)) }
            size += more
            end += 1
        }
        let run = rest[..<end]
        rest = rest[end...]
        try makeRoom(NodeLogFormat.entriesHeaderBytes + size, &batch)
        let location = try writer.appendRun(group, run, size: size)
        let first = run[run.startIndex].index
        return Batch.Run(
            group: group,
            first: first,
            last: first + UInt64(run.count) - 1,
            terms: terms,
            location: location
        )
    }

    /// Starts a new segment if the current one has no room for `count` more bytes.
    ///
    /// The new segment's first record holds the state of every group.
    private func makeRoom(_ count: Int, _ batch: inout Batch) throws(LogError) {
        guard writer.wouldRoll(count) else { return }
        try writer.roll()
        batch.begun.append((number: writer.number, start: writer.start, bytes: writer.segmentBytes))
        try writer.append(.segmentState, NodeLogFormat.encodeSegmentState(states))
    }

    private var now: UInt64 { options.clock?.monotonicNanoseconds ?? 0 }

    /// Writes and syncs all encoded records.
    private func settle(_ batch: inout Batch) {
        guard !hasFailed, !isClosed else {
            batch.isSynced = isClosed
            batch.end = writer.position
            return
        }
        do throws(LogError) {
            if options.plantedBugs.contains(.logCompletesBeforeSync) && !batch.done.isEmpty {
                // A planted bug: report the batch before it is durable.
                try writer.flush()
                batch.isSynced = true
                batch.end = writer.position
                report(batch)
                batch = Batch()
            }
            batch.bytes = writer.position - writer.durablePosition
            try writer.flush()
            batch.times.written = now
            try writer.sync()
            batch.times.synced = now
            batch.isSynced = true
            syncCount += 1
        } catch .segmentUnavailable(let reason) {
            batch.waitsFor = reason
            unwritten = batch
            batch = Self.stuck(batch)
            return
        } catch {
            hasFailed = true
            batch.error = error
        }
        batch.end = writer.position
    }

    // MARK: When idle

    /// Schedules a sync mark, which is written once the log is idle.
    ///
    /// The mark proves that the last batch was durable, so that recovery does not mistake later damage for a torn
    /// write.
    private func scheduleMark() {
        guard !isMarkPending, !hasFailed, !isClosed else { return }
        isMarkPending = true
        let seen = syncCount
        _ = scheduler.schedule(afterNanoseconds: options.idleMarkNanoseconds) { [weak self] in self?.mark(seen) }
    }

    private func mark(_ seen: Int) {
        isMarkPending = false
        guard !hasFailed, !isClosed else { return }
        guard seen == syncCount else { return scheduleMark() }
        do throws(LogError) {
            try writer.markSynced()
        } catch .segmentUnavailable(_) {
            // No segment is available. The sync mark stays in the writer's buffer, and is written with the next batch.
        } catch {
            hasFailed = true
            var batch = Batch()
            batch.error = error
            batch.end = writer.position
            report(batch)
        }
    }
}

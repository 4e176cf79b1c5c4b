package import KVBase
package import KVEnvironment
package import KVLog
package import KVRaft

package struct NodeLogOptions: Sendable {
    /// The size of a segment, in bytes.
    package var segmentBytes: UInt64 = 64 << 20
    /// The size of the small segments used on a full disk.
    ///
    /// It is 1/16 of `segmentBytes` and at least 8 KiB, or 0 if `segmentBytes` is below 32 KiB.
    var spareBytes: UInt64 { segmentBytes < 32 << 10 ? 0 : max(8 << 10, segmentBytes / 16) }
    /// The maximum number of small reserve segments that the log may use while the disk is full.
    ///
    /// Once they are used up, even deletions must wait until the log is truncated.
    static let smallSegmentsMax = 4
    /// Returns how much disk space must remain free after a new segment is created.
    ///
    /// This does not apply to the small segments that are created on a full disk.
    package var bytesToLeave: (@Sendable () -> UInt64)?
    /// Called with the path of each dropped segment.
    ///
    /// If the closure returns true, it takes ownership of the file; otherwise the log deletes the file.
    package var keepsFile: (@Sendable (String) -> Bool)?
    /// The number of queued bytes above which `isOverloaded` is true.
    package var queueBytesMax = 64 << 20
    /// How many bytes of log are kept for slow followers after the local tablets no longer need them.
    package var retainedBytes: UInt64 = 512 << 20
    /// How many entries per group are kept for slow followers; 0 disables this limit.
    ///
    /// Once every group in a segment has this many newer entries, the segment may be dropped regardless of
    /// `retainedBytes`.
    package var retainedEntries: UInt64 = 0
    /// How long entries are kept for slow followers; 0 for no limit.
    package var retainedNanoseconds: UInt64 = 0
    /// How long the log must be idle before a sync mark records that the last batch is durable.
    package var idleMarkNanoseconds: UInt64 = 25_000_000
    /// The delay before retrying to create a segment on a full disk.
    package var retryNanoseconds: UInt64 = 500_000_000
    /// The clock that measures writes and syncs.
    ///
    /// If it is nil, all durations are reported as zero.
    package var clock: (any Clock)?
    /// Bugs that a test switched on; empty in production.
    package var plantedBugs: PlantedBugs = []

    package init() {}
}

/// One group's entries and hard state, to be made durable together.
package struct NodeLogWork: Sendable {
    package let group: GroupID
    /// Consecutive entries to append.
    ///
    /// They overwrite any entries that the group's log has at or after their first index.
    package let entries: [Entry]
    /// The new term, vote and commit, if they changed.
    package let hardState: HardState?
    /// Runs on the home scheduler once the entries and the hard state are durable; never runs after a failure.
    package let completion: @Sendable () -> Void
    /// The approximate size in the log, in bytes.
    let size: Int

    package init(
        group: GroupID,
        entries: [Entry] = [],
        hardState: HardState? = nil,
        completion: @escaping @Sendable () -> Void
    ) {
        self.group = group
        self.entries = entries
        self.hardState = hardState
        self.completion = completion
        size = entries.reduce(NodeLogFormat.stateBytes + NodeLogFormat.entriesHeaderBytes) {
            $0 + NodeLogFormat.size(of: $1)
        }
    }
}

/// Callbacks from a node's log, made on the home scheduler.
package struct NodeLogEvents: Sendable {
    /// A write or sync failed; no further work completes, and the node must stop.
    package var failed: @Sendable (LogError) -> Void
    /// Called with an error if there is no space for the next segment, and with nil once there is space again.
    ///
    /// Ordinary writes must be refused in between. The rest of the current segment and a few small segments are
    /// reserved for deletions, terms, votes and configurations.
    package var spaceChanged: @Sendable (FileError?) -> Void
    /// Called after a segment was dropped, which may have raised the first index of some groups.
    package var dropped: @Sendable () -> Void

    package init(
        failed: @escaping @Sendable (LogError) -> Void = { _ in },
        spaceChanged: @escaping @Sendable (FileError?) -> Void = { _ in },
        dropped: @escaping @Sendable () -> Void = {}
    ) {
        self.failed = failed
        self.spaceChanged = spaceChanged
        self.dropped = dropped
    }
}

/// A group that keeps the oldest segment from being dropped.
package struct PinnedLog: Equatable, Sendable {
    package var group: GroupID
    /// The index through which the group must flush before the oldest segment can be dropped.
    package var throughIndex: LogIndex
    /// How many bytes the log holds.
    package var bytes: UInt64
}

/// The log that all groups of a node share.
///
/// - `append` queues a group's entries and state. The log thread writes and syncs everything queued together, and posts
///   all completions to the home scheduler as one job.
/// - A sparse index of entry positions is kept in memory; `read` fetches old entries on the worker pool.
/// - Each segment opens with every group's term, vote, commit and truncation point. The oldest segment is dropped once
///   every group has truncated past it and the log exceeds `retainedBytes`. Each removal is synced before the next.
/// - After a failure, no further work completes.
///
/// Everything except `open` is called on the home scheduler.
// SENDABLE: mutable state is confined to the home scheduler. The log thread and the workers keep separate state, and
// post their results to the home scheduler.
package final class NodeLog: @unchecked Sendable {
    /// The error that stopped the log; nil while it works.
    package private(set) var failure: LogError?
    /// Why the next segment cannot be created; nil if there is room.
    package private(set) var spaceFailure: FileError?
    /// Whether there is no room for the next segment.
    package var isDiskFull: Bool { spaceFailure != nil }
    /// Whether the next segment cannot be created because the disk has no free inode.
    package var isOutOfInodes: Bool { spaceFailure?.isOutOfInodes ?? false }
    /// The number of bytes that are queued or being written.
    package private(set) var queuedBytes = 0
    package private(set) var segmentsDropped = 0
    /// How many batches became durable.
    package private(set) var batchCount = 0
    package private(set) var timings = LogTimings()
    /// When the latest write began and ended, in monotonic nanoseconds; completion handlers use this for metrics.
    package private(set) var lastWrite: (began: UInt64, ended: UInt64) = (0, 0)

    let fileSystem: any FileSystem
    let directory: String
    let pool: any WorkerPool
    let home: any Scheduler
    var groups: [GroupID: GroupLogIndex]
    /// For each group, the index through which the log may drop entries; set by `truncatePrefix`.
    private var released: [GroupID: LogIndex] = [:]
    private var options: NodeLogOptions
    private let preparer: SegmentPreparer
    private var segments: NodeLogSegments
    private var events = NodeLogEvents()
    private var thread: LogThread?
    private var isShortOfRoom = false
    /// Whether the current segment cannot be written for lack of disk space.
    private var isStuck = false
    private var isDropping = false
    private var isRetrying = false
    private var isClosing = false

    init(
        fileSystem: any FileSystem,
        directory: String,
        home: any Scheduler,
        pool: any WorkerPool,
        options: NodeLogOptions,
        preparer: SegmentPreparer,
        groups: [GroupID: GroupLogIndex],
        segments: NodeLogSegments
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.home = home
        self.pool = pool
        self.options = options
        self.preparer = preparer
        self.groups = groups
        self.segments = segments
    }

    func start(thread scheduler: any Scheduler, writer: LogWriter, states: [GroupID: GroupLogState]) {
        thread = LogThread(scheduler: scheduler, writer: writer, states: states, options: options) {
            [weak self] batch in
            guard let self else { return }
            home.execute { self.finish(batch) }
        }
    }

    /// Sets the callbacks, and reports any failure that occurred earlier.
    package func setEvents(_ events: NodeLogEvents) {
        self.events = events
        if let failure { events.failed(failure) }
        if let spaceFailure { events.spaceChanged(spaceFailure) }
    }

    // MARK: Writing

    /// Whether more than `queueBytesMax` bytes are queued.
    package var isOverloaded: Bool { queuedBytes > options.queueBytesMax }

    /// Whether the log must refuse new entries of this size because the disk is full.
    ///
    /// The remaining space is needed to record terms and votes. Set `areOrdinary` for regular client writes, which may
    /// not use the small reserve segments.
    package func takesNoEntries(_ bytes: Int, areOrdinary: Bool = false) -> Bool {
        guard isDiskFull else { return false }
        let smallCount = segments.smallCount(options.segmentBytes)
        if isStuck || smallCount > NodeLogOptions.smallSegmentsMax || areOrdinary && smallCount > 0 { return true }
        var (left, kept) = (segments.bytesLeftInNewest, (segments.segments.last?.capacity ?? 0) / 8)
        if !areOrdinary, smallCount < NodeLogOptions.smallSegmentsMax, preparer.hasSpare {
            // Count the spare segment as room. The newest segment can never be dropped, so entries must be able to
            // spill into the spare before the current segment can be freed.
            (left, kept) = (left + options.spareBytes, min(kept, options.spareBytes / 2))
        }
        return UInt64(queuedBytes + bytes) + kept > left
    }

    /// Queues a group's entries and state; the completion runs once they are durable, in the order of the calls.
    ///
    /// - Precondition: on the home scheduler; the entries' indexes are consecutive.
    package func append(_ work: NodeLogWork) { append([work]) }

    /// Queues several appends to share one write and one sync.
    ///
    /// - Precondition: on the home scheduler; each append's indexes are consecutive.
    package func append(_ work: [NodeLogWork]) {
        home.preconditionIsCurrent("the node's log")
        guard failure == nil, !isClosing else { return }
        for piece in work {
            for (number, entry) in piece.entries.enumerated() {
                precondition(
                    entry.index == piece.entries[0].index + UInt64(number),
                    "entry \(entry.index) at position \(number) of a run"
                )
            }
            queuedBytes += piece.size
        }
        thread?.submit(work.lazy.map(LogThread.Work.append))
    }

    /// Discards a group's entries after a snapshot was installed, and restarts its log after `truncation`.
    ///
    /// The completion runs once that is durable. Later appends are kept.
    package func reset(_ group: GroupID, to truncation: TruncationPoint, completion: @escaping @Sendable () -> Void) {
        home.preconditionIsCurrent("the node's log")
        guard failure == nil, !isClosing else { return }
        thread?.submit(.reset(group, truncation, completion: completion))
    }

    /// Allows the log to drop a group's entries through `truncation`.
    ///
    /// The group's manifest must already hold that point durably. The entries stay readable until their segment is
    /// dropped.
    package func truncatePrefix(_ group: GroupID, to truncation: TruncationPoint) {
        home.preconditionIsCurrent("the node's log")
        guard truncation.index > releasedThrough(group) else { return }
        released[group] = truncation.index
        thread?.submit(.truncatePrefix(group, truncation))
        dropSegments()
    }

    /// Discards the entries, term and vote of a group whose replica on this node is being deleted.
    ///
    /// The completion runs once that is durable. From then on the group pins no segment, and a new replica may use the
    /// log.
    package func forget(_ group: GroupID, completion: @escaping @Sendable () -> Void) {
        home.preconditionIsCurrent("the node's log")
        guard failure == nil, !isClosing else { return }
        thread?.submit(.forget(group, completion: completion))
    }

    /// Closes the log after all queued work.
    ///
    /// `completion` runs on the home scheduler, with an error if the log did not end cleanly.
    package func close(completion: @escaping @Sendable (LogError?) -> Void) {
        home.preconditionIsCurrent("the node's log")
        guard failure == nil, !isClosing else { return home.execute { [failure] in completion(failure ?? .closed) } }
        isClosing = true
        preparer.stop()
        thread?.submit(.close(completion: completion))
    }

    // MARK: Contents

    /// The first readable index of the group's log.
    package func firstIndex(_ group: GroupID) -> LogIndex { groups[group]?.firstIndex ?? 1 }

    /// The last durable index of the group's log.
    package func lastIndex(_ group: GroupID) -> LogIndex { groups[group]?.lastIndex ?? 0 }

    /// The term of a durable entry or of the truncation point; nil if the index is outside the log.
    package func term(_ group: GroupID, at index: LogIndex) -> Term? {
        (groups[group] ?? GroupLogIndex()).term(at: index)
    }

    /// The group's durable commit index.
    package func commit(_ group: GroupID) -> LogIndex { groups[group]?.hardState.commit ?? 0 }

    package var retainedBytes: UInt64 { segments.bytes }

    package var segmentCount: Int { segments.segments.count }

    /// Changes how much log is kept for slow followers; `NodeLogOptions` describes the limits.
    package func retain(bytes: UInt64, entries: UInt64, nanoseconds: UInt64) {
        (options.retainedBytes, options.retainedEntries, options.retainedNanoseconds) = (bytes, entries, nanoseconds)
    }

    /// How many bytes are kept for slow followers.
    private var retainedBytesMax: UInt64 { isShortOfRoom || isDiskFull ? 0 : options.retainedBytes }

    /// The groups that must flush their tablets so that the oldest segment can be dropped.
    ///
    /// Empty while the log is within its size limit.
    package var oldestPinned: [PinnedLog] {
        guard segments.bytes > retainedBytesMax, segments.segments.count > 1 || takesNoEntries(0) else { return [] }
        return segments.pins { releasedThrough($0) }
            .map { PinnedLog(group: $0.group, throughIndex: $0.through, bytes: segments.bytes) }
    }

    /// The index through which a group's entries may be dropped.
    private func releasedThrough(_ group: GroupID) -> LogIndex {
        max(released[group] ?? 0, groups[group]?.truncation.index ?? 0)
    }

    // MARK: Results

    private func finish(_ batch: LogThread.Batch) {
        for (number, start, bytes) in batch.begun {
            segments.begin(number, start: start, now: options.clock?.monotonicNanoseconds ?? 0, capacity: bytes)
        }
        segments.extend(to: batch.end)
        isStuck = batch.isStuck
        if batch.isSynced {
            batchCount += 1
            timings.record(batch)
            lastWrite = (batch.times.began, batch.times.synced)
            for (number, _, _) in batch.begun { segments.opened(number) }
            note(batch)
        }
        if let error = batch.error, failure == nil {
            failure = error
            preparer.stop()
            events.failed(error)
        }
        if batch.isStuck { preparer.giveUp() }
        if let reason = batch.waitsFor { spaceChanged(reason) }
        if batch.isSynced { complete(batch) }
        batch.closed?(batch.error)
        dropSegments()
    }

    private func note(_ batch: LogThread.Batch) {
        for done in batch.done {
            switch done {
            case .append(let work, let runs):
                // Change the index in place. In a copy, each new seek point would copy all earlier ones.
                note(work, runs, in: &groups[work.group, default: GroupLogIndex()])
            case .reset(let group, let truncation, _):
                groups[group, default: GroupLogIndex()].begin(after: truncation)
                segments.forget(group)
            case .forget(let group, _):
                groups[group] = nil
                released[group] = nil
                segments.forget(group)
            }
        }
    }

    private func note(_ work: NodeLogWork, _ runs: [LogThread.Batch.Run], in index: inout GroupLogIndex) {
        if let hardState = work.hardState { index.set(hardState) }
        for run in runs {
            let replaced = index.append(first: run.first, last: run.last, terms: run.terms, at: run.location)
            segments.note(work.group, last: run.last, in: run.location.number, replacing: replaced)
        }
    }

    private func complete(_ batch: LogThread.Batch) {
        for done in batch.done {
            switch done {
            case .append(let work, _):
                queuedBytes -= work.size
                work.completion()
            case .reset(_, _, let completion), .forget(_, let completion): completion()
            }
        }
    }

    // MARK: Room

    /// Tells the log whether the disk is full.
    ///
    /// `neededBytes` is the space needed to flush the memtables, or nil if the disk has room. Flushes have priority,
    /// because only flushed entries can be truncated. On a full disk, the log therefore creates a segment only if
    /// `neededBytes` would remain free. The log also retains nothing for slow followers, which get a snapshot instead.
    package func noteFullDisk(_ neededBytes: UInt64?) {
        isShortOfRoom = neededBytes != nil
        preparer.leaveRoom(neededBytes ?? 0)
    }

    /// Handles the outcome of creating the next segment's file; `reason` is the error, or nil if the file is ready.
    func preparerChanged(_ reason: FileError?) {
        if isStuck, reason != nil { thread?.retry() }
        spaceChanged(reason)
    }

    private func spaceChanged(_ reason: FileError?) {
        guard failure == nil, !isClosing else { return }
        let changed = (reason == nil) != (spaceFailure == nil)
        spaceFailure = reason
        if changed { events.spaceChanged(reason) }
        if reason == nil { thread?.retry() } else { scheduleRetry() }
    }

    private func scheduleRetry() {
        guard !isRetrying else { return }
        isRetrying = true
        _ = home.schedule(afterNanoseconds: options.retryNanoseconds) { [weak self] in
            guard let self else { return }
            isRetrying = false
            guard failure == nil, !isClosing, spaceFailure != nil else { return }
            if isStuck {
                thread?.retry()
                return scheduleRetry()
            }
            preparer.prepare()
            // Check directly, because `SegmentPreparer` does not call back if the next segment was already prepared.
            if preparer.isReady { spaceChanged(nil) } else { scheduleRetry() }
        }
    }

    // MARK: Dropping

    /// Drops the oldest segments that are no longer needed.
    ///
    /// Each removal is durable before the next begins; otherwise a crash could leave a gap in the log.
    private func dropSegments() {
        guard !isDropping, failure == nil, !isClosing, segments.bytes > retainedBytesMax || isOldestDispensable
        else {
            return
        }
        guard segments.canDropOldest({ releasedThrough($0) }) else { return }
        isDropping = true
        let segment = segments.dropOldest()
        for (group, last) in segment.lastIndexes {
            guard let term = groups[group]?.term(at: last) else { continue }
            groups[group]?.advance(to: TruncationPoint(index: last, term: term))
        }
        // The segment's entries are unavailable from now on, even if removing the file fails.
        events.dropped()
        remove(directory + "/" + LogFormat.segmentName(segment.number))
    }

    /// Removes a segment's file, and retries on failure.
    ///
    /// Segments must be removed in order, so this file cannot be skipped.
    private func remove(_ path: String) {
        pool.submit { [self] in
            let error: FileError?
            do throws(FileError) {
                if fileSystem.exists(path), options.keepsFile?(path) != true { try fileSystem.remove(path) }
                try fileSystem.synchronizeDirectory(directory)
                error = nil
            } catch let failure {
                error = failure
            }
            home.execute { self.removed(path, error) }
        }
    }

    /// Drops the segments that are past their retention time; call periodically.
    package func dropExpired() { dropSegments() }

    /// Whether `retainedEntries` or `retainedNanoseconds` allows dropping the oldest segment.
    private var isOldestDispensable: Bool {
        if options.retainedEntries > 0,
            segments.hasEntriesBehindOldest(options.retainedEntries, { groups[$0]?.lastIndex ?? 0 })
        {
            return true
        }
        guard options.retainedNanoseconds > 0, let clock = options.clock else { return false }
        return segments.endOfOldest.map { clock.monotonicNanoseconds >= $0 + options.retainedNanoseconds } ?? false
    }

    private func removed(_ path: String, _ error: FileError?) {
        guard failure == nil, !isClosing else { return }
        if let error {
            if error.operation == .synchronize, error.reason == .inputOutput {
                // Do not retry a failed sync: it could falsely succeed, and a crash could then leave a gap in the log.
                failure = .file(error)
                preparer.stop()
                return events.failed(.file(error))
            }
            _ = home.schedule(afterNanoseconds: options.retryNanoseconds) { [weak self] in
                // Do not retry after closing, because another process may own the directory by then.
                guard let self, self.failure == nil, !isClosing else { return }
                remove(path)
            }
            return
        }
        isDropping = false
        segmentsDropped += 1
        dropSegments()
    }
}

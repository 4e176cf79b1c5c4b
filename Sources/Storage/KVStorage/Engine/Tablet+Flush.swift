import KVEnvironment
import Synchronization

extension Tablet {
    /// Writes the oldest sealed memtable to level 0.
    ///
    /// This runs on a worker, and a tablet runs only one flush at a time.
    func runFlush() {
        let work = background.withLock { state -> (Memtable, UInt64)? in
            guard !state.isClosing, let memtable = state.sealed.first else {
                state.isFlushing = false
                return nil
            }
            defer { state.nextJob += 1 }
            state.firstFlushedNumber = state.nextFileNumber
            return (memtable, state.nextJob)
        }
        guard let (memtable, job) = work else { return scheduleWork() }
        if options.shared.reserve?.lend(Self.roomForTable(of: memtable)) == true { enter(.diskFull) }
        do throws(StorageError) {
            install(memtable, try memtable.isEmpty ? JobOutput() : writeLevelZero(memtable, job))
        } catch {
            flushFailed(error)
        }
    }

    /// An upper bound on the disk space needed to flush a memtable, including the manifest edit.
    private static func roomForTable(of memtable: Memtable) -> UInt64 {
        UInt64(memtable.used + memtable.used / 8) + roomForManifest
    }

    /// The approximate size of a new MANIFEST.
    private static let roomForManifest: UInt64 = 16 << 10

    private func writeLevelZero(_ memtable: Memtable, _ job: UInt64) throws(StorageError) -> JobOutput {
        let slots = slotsToKeep(under: memtable.mark)
        let files = makeFiles(.flush, job: job)
        files.helpers = options.flushHelpers
        let writing = SSTableWriting(
            files: files,
            options: writingOptions,
            level: 0,
            codec: options.upperCodec,
            tableBytesMax: nil,
            grandparents: [],
            slotCount: slots?.count,
            foreign: slots == durableMark.slots ? nil : ForeignRows(options.slots, outside: slots),
            isCancelled: { self.isClosing }
        )
        let held = snapshots.sequences
        // Keep older versions of a key only if an existing snapshot may need them. A snapshot taken later will see only
        // the newest versions, because the memtable is sealed.
        let newestOnly = !held.contains { $0 < memtable.lastSequence }
        let rules = DropRules(
            snapshots: held,
            ranges: memtable.rangeTombstones ?? RangeTombstoneSet([]),
            below: nil
        )
        return try writing.run(MergeCursor(memtables: [memtable], runs: [], newestOnly: newestOnly), rules)
    }

    private func install(_ memtable: Memtable, _ output: JobOutput) {
        var edit = VersionEdit()
        edit.added = output.added(at: 0)
        edit.mark = memtable.mark
        edit.lastSequence = memtable.lastSequence
        if memtable.logNumberAfter != 0 { edit.logNumber = memtable.logNumberAfter }
        let bytes = output.size
        let install = PendingInstall(
            edit: edit,
            added: edit.added.map { ($0.level, SSTableFile($0.table, environment)) },
            memtable: memtable
        ) { result in
            self.flushInstalled(result, bytes: bytes, mark: memtable.mark)
        }
        self.install(install)
    }

    private func flushInstalled(_ result: Result<Void, StorageError>, bytes: UInt64, mark: TabletMark) {
        switch result {
        case .success:
            counters.flushes.add(1, ordering: .relaxed)
            counters.flushedBytes.add(bytes, ordering: .relaxed)
            recover()
            options.onDurable?(mark)
            log?.removeSegments(before: background.withLock { $0.logNumber })
        case .failure: counters.failures.add(1, ordering: .relaxed)
        }
        // The next flush may start only now, so that durable marks are reported in order.
        background.withLock { $0.isFlushing = false }
        noteRoom()
        scheduleWork()
    }

    private func flushFailed(_ error: StorageError) {
        counters.failures.add(1, ordering: .relaxed)
        let room = background.withLock { $0.sealed.first.map(Self.roomForTable) } ?? 0
        let retryAt = nextTry(after: error, needing: room)
        background.withLock { state in
            state.isFlushing = false
            state.retryAt = retryAt
        }
        if error.isNoSpace { enter(.diskFull) } else if error != .closed { enter(.retrying(error)) }
        if error.isNoSpace, retryAt > options.clock.monotonicNanoseconds { endWaiting(with: error) }
        scheduleWork()
    }

    /// Reports `error` to callers that are waiting for a flush, unless they set `waitsForRoom`.
    private func endWaiting(with error: StorageError) {
        let waiters = background.withLock { state in
            defer { state.flushWaiters.removeAll { !$0.waitsForRoom } }
            return state.flushWaiters.filter { !$0.waitsForRoom }
        }
        for waiter in waiters { waiter.completion(.failure(error)) }
    }

    /// Returns the time at which to retry a failed job that needs `bytes` of disk space.
    ///
    /// The retry is immediate if the disk reserve could release space; otherwise it backs off.
    func nextTry(after error: StorageError, needing bytes: UInt64) -> UInt64 {
        let now = options.clock.monotonicNanoseconds
        if error.isNoSpace, options.shared.reserve?.lend(bytes, wasRefused: true) == true { return now }
        let free = error.isNoSpace ? freeSpace : 0
        return background.withLock { state in
            state.freeAtFailure = free
            defer { state.failuresInRow += 1 }
            return now + options.retryNanoseconds << min(UInt64(state.failuresInRow), Self.backOffMax)
        }
    }

    /// The retry delay doubles at most this many times.
    private static let backOffMax: UInt64 = 3

    /// Clears a transient failure state after a job succeeds.
    ///
    /// The state remains if the disk is still nearly full, or if a failed compaction still blocks writers.
    func recover() {
        if background.withLock({ $0.isStoppedByCompaction }) { return }
        background.withLock { $0.failuresInRow = 0 }
        if state == .diskFull, options.shared.reserve?.isShort == true { return }
        let isNew = background.withLock { state -> Bool in
            guard state.state != .healthy, state.state.isPassing else { return false }
            state.state = .healthy
            return true
        }
        if isNew {
            options.onStateChange?(.healthy)
            noteRoom()
        }
    }

    /// The free bytes on the disk; 0 if unknown.
    private var freeSpace: UInt64 { (try? options.fileSystem.freeSpace(options.directory)) ?? 0 }

    /// Lets a flush that failed on a full disk retry immediately, if enough space is free now.
    func retryInNewRoom() {
        guard isDiskFull else { return }
        let free = freeSpace
        let isNew = background.withLock { state in
            guard let oldest = state.sealed.first, !state.isFlushing, free > state.freeAtFailure,
                free >= UInt64(oldest.used)
            else { return false }
            state.retryAt = 0
            return true
        }
        if isNew { scheduleWork() }
    }

    /// Refills the disk space reserve, and marks the tablet as disk-full if the reserve is still too small.
    ///
    /// Otherwise, the tablet may recover from an earlier disk-full state.
    func lookAtDisk() {
        guard let reserve = options.shared.reserve else { return }
        reserve.look(memtableBytes: options.shared.memtableBytes)
        if reserve.isShort { return enter(.diskFull) }
        if isDiskFull, background.withLock({ $0.failuresInRow == 0 }) { recover() }
    }

    // MARK: Installing

    /// Queues a manifest edit, and drains the queue unless another thread is doing so.
    ///
    /// Edits become durable and visible in queue order.
    func install(_ install: PendingInstall) {
        let isMine = background.withLock { state -> Bool in
            state.installs.append(install)
            guard !state.isInstalling else { return false }
            state.isInstalling = true
            return true
        }
        if isMine { drainInstalls() }
    }

    /// Writes the queued edits one by one.
    ///
    /// The caller must have set `isInstalling`.
    func drainInstalls() {
        while true {
            let next = background.withLock { state -> PendingInstall? in
                if let first = state.installs.first { return first }
                state.isInstalling = false
                return nil
            }
            guard let next else { return scheduleWork() }
            do throws(StorageError) {
                try writeEdit(next)
            } catch {
                if installFailed(error) { return }
                continue
            }
            let waiters = apply(next)
            next.completion(.success(()))
            for (waiter, flushed) in waiters { waiter.completion(.success(flushed)) }
        }
    }

    /// Makes an edit durable by appending it to the MANIFEST.
    ///
    /// If the MANIFEST is too long or a write to it has failed, this starts a new MANIFEST instead.
    private func writeEdit(_ install: PendingInstall) throws(StorageError) {
        if !manifest.needsNewFile {
            var edit = install.edit
            edit.nextFileNumber = background.withLock { $0.nextFileNumber }
            do throws(StorageError) {
                return try manifest.append(edit)
            } catch {
                counters.failures.add(1, ordering: .relaxed)
                // The edit may or may not be on disk. Starting a new MANIFEST that includes it is correct either way.
            }
        }
        let number = makeFileNumber()
        let state = background.withLock { state in state.snapshotEdit(with: install) }
        try manifest.start(number: number, state: state)
    }

    /// Handles a failed manifest write, and returns whether to stop processing the queue.
    ///
    /// The edit's tables are kept, because the edit may have reached the disk.
    private func installFailed(_ error: StorageError) -> Bool {
        counters.failures.add(1, ordering: .relaxed)
        if error.isNoSpace {
            // The edit stays at the head of the queue and is tried again.
            let retryAt = nextTry(after: error, needing: Self.roomForManifest)
            background.withLock { state in
                state.isInstalling = false
                state.retryAt = retryAt
            }
            enter(.diskFull)
            if retryAt > options.clock.monotonicNanoseconds { endWaiting(with: error) }
            scheduleWork()
            return true
        }
        enter(.readOnly(error))
        let (installs, waiters, compactAll) = background.withLock { state in
            defer {
                state.installs = []
                state.flushWaiters = []
                state.compactAllWaiters = []
                state.compactsAll = false
                state.isInstalling = false
            }
            return (state.installs, state.flushWaiters, state.compactAllWaiters)
        }
        for install in installs { install.completion(.failure(error)) }
        for waiter in waiters { waiter.completion(.failure(error)) }
        for waiter in compactAll { waiter(.failure(error)) }
        scheduleWork()
        return true
    }

    /// Applies a durable edit to the in-memory state, and returns the waiters that it satisfies.
    private func apply(_ install: PendingInstall) -> [(FlushWaiter, FlushedState)] {
        background.withLock { state in
            let removed = Set(install.edit.removed)
            let old = state.version
            state.version = install.applied(to: old)
            if let violation = state.version.invariantViolation() { preconditionFailure(violation) }
            let kept = Set(install.edit.added.map(\.table.number))
            for (_, file) in old.allFiles where removed.contains(file.metadata.number) {
                if !kept.contains(file.metadata.number) { file.markObsolete() }
            }
            if let memtable = install.memtable {
                precondition(state.sealed.first === memtable, "memtables installed out of order")
                state.sealed.removeFirst()
                state.trails.removeAll { $0.trail == nil }
                for held in state.trails {
                    held.trail?.record(install.added, through: memtable.lastSequence, state.version)
                }
            }
            if let mark = install.edit.mark { state.durableMark = mark }
            if let sequence = install.edit.lastSequence { state.durableSequence = sequence }
            if let logNumber = install.edit.logNumber { state.logNumber = max(state.logNumber, logNumber) }
            publishView(state, active: state.active)
            state.installs.removeFirst()
            guard let id = install.memtable?.id else { return [] }
            let ready = state.flushWaiters.filter { $0.memtableID <= id }
            state.flushWaiters.removeAll { $0.memtableID <= id }
            let flushed = state.flushed
            return ready.map { ($0, flushed) }
        }
    }
}

extension BackgroundState {
    /// Builds the first edit of a new MANIFEST, which holds the tablet's full state with the pending edit (`install`)
    /// applied.
    func snapshotEdit(with install: PendingInstall?) -> VersionEdit {
        var edit = VersionEdit(listing: install?.applied(to: version) ?? version)
        edit.identity = identity
        edit.mark = install?.edit.mark ?? durableMark
        edit.lastSequence = install?.edit.lastSequence ?? durableSequence
        edit.logNumber = max(logNumber, install?.edit.logNumber ?? 0)
        edit.nextFileNumber = nextFileNumber
        return edit
    }
}

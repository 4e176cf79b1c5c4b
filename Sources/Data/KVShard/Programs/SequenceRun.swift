import KVBase
import KVRequests

/// Runs the jobs of one sequence in order, and stops before the first one that needs more than a short run.
///
/// Such a job is undone, and its connection sends it on its ordinary path. Locks, moves, limits and long replies thus
/// need no second treatment here. See docs/design/sequences.md.
struct SequenceRun<Store: RowStore> {
    /// No further job starts after this time, because the group's other writes wait.
    private static var nanosecondsMax: UInt64 { 10_000_000 }
    /// The reads of a job whose ordinary path would not hold up the executor.
    private static var plainReadBytesMax: Int { 1 << 20 }
    /// Every connection has room for this many short replies.
    private static var replyCountMin: Int { 16 }

    private(set) var afterCommit: [@Sendable () -> Void] = []
    private(set) var unlessDiscarded: [@Sendable () -> Void] = []
    /// How many jobs have a reply.
    private(set) var count = 0
    private let job: ExecutorJob<Store>
    private let trial: GroupTrial<Store>
    private var replies: [UInt8] = []
    private var spansSlots = false

    init(_ job: ExecutorJob<Store>, _ trial: GroupTrial<Store>) { (self.job, self.trial) = (job, trial) }

    mutating func run(_ encoded: UnsafeRawBufferPointer, now: () -> UInt64) -> OwnedReply {
        var (reader, jobs) = (ByteReader(encoded), [UnsafeRawBufferPointer]())
        while !reader.isAtEnd, let bytes = try? reader.readLengthPrefixed() { jobs.append(bytes) }
        let end = job.hasFullDisk ? SequenceEnd.declined : runInOrder(jobs, now: now)
        // The last job's failure or obstacle is not that of the sequence.
        trial.beginJob()
        trial.spansSlots = spansSlots
        return OwnedReply(.done, integer: end.rawValue, value: replies)
    }

    private mutating func runInOrder(_ jobs: [UnsafeRawBufferPointer], now: () -> UInt64) -> SequenceEnd {
        let deadline = now() + Self.nanosecondsMax
        // The connection's pipeline window has reserved this much for the replies.
        let reservedBytes = max(Self.replyCountMin, jobs.count) * ReplyBudget.chargedBytesMin
        let roundBytes: Limit = trial.pass == nil ? .executorRoundBytes : .coordinatorRoundBytes
        var prefetch = DeclaredKeyPrefetch(trial, job.runner)
        for (position, bytes) in jobs.enumerated() {
            prefetch.prepare(position, of: jobs.count) { $1(jobs[$0]) }
            if let end = trial.pass?.beginSequenced(at: position) { return end }
            let end = runOne(bytes, at: position)
            job.serveBlockedClients()
            let skips = end == .nextRunsAlone && job.plantedBugs.contains(.runsPastStoppedJob)
            // A dry run is discarded, and continues only to find further misses.
            if let end, trial.pass?.isDry != true, !skips { return end }
            guard replies.count < reservedBytes, Limit.sequenceReplyBytes.admits(replies.count + 1),
                roundBytes.admits(trial.writtenBytes + 1), now() < deadline, job.wakeups?.isBusy != true
            else { break }
        }
        return .resumable
    }

    /// Returns nil if the next job may follow.
    private mutating func runOne(_ bytes: UnsafeRawBufferPointer, at position: Int) -> SequenceEnd? {
        let operation = bytes.first.flatMap(Operation.init)
        let isPlain = operation != .program && operation != .across
        var isKept = false
        let answer = job.attempt(bytes, readBytesMax: isPlain ? Self.plainReadBytesMax : .max) { [job, trial] reply in
            isKept =
                !job.mustRepeat && !trial.needsParts && Limit.sequenceReplyBytes.admits(4 * (reply.value?.count ?? 0))
            return isKept
        }
        guard trial.failure == nil else { return .nextRunsAlone }
        switch answer {
        case .success(let reply):
            guard isKept else { return .nextRunsAlone }
            if !job.afterCommit.isEmpty { afterCommit += job.afterCommit }
            reply.lend { note($0, at: position) }
            return nil
        case .failure(let error) where operation == .program:
            // The script has met a limit of its own. A second run would only hold up the group again.
            note(.failed(error), at: position)
            return .resumable
        case .failure(let error):
            // Outside the log, a read-only transaction continues after a command's error.
            guard error.isCommandsOwn, operation != .transaction else { return .nextRunsAlone }
            note(.failed(error), at: position)
            return nil
        }
    }

    private mutating func note(_ reply: borrowing Reply, at position: Int) {
        ReplyFormat.append(reply, tag: UInt64(position), to: &replies)
        if !job.unlessDiscarded.isEmpty { unlessDiscarded += job.unlessDiscarded }
        count += 1
        spansSlots = spansSlots || trial.spansSlots
    }
}

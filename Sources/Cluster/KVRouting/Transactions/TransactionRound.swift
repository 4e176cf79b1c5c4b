import KVBase
import KVEnvironment
import KVReplication
import KVRequests
import KVShard
import Synchronization

/// One batch of jobs at the coordinator, from its first lock to its decision.
///
/// ```
///   lock and fetch ──▶ pass ──▶ (store parts) ──▶ decide
///         ▲─── missed ──┘
/// ```
///
/// Invariants:
/// 1. A pass runs, and the decision is sent, only while no call to a shard is open.
/// 2. The decision is sent at most once, and names only shards that the round has locked.
/// 3. Once the decision is sent, only its answer ends the round. The round ends once, and then calls no shard.
///
/// SENDABLE: touched on the home scheduler only; during a pass, `work` belongs to a worker.
final class TransactionRound: @unchecked Sendable {
    enum Ending {
        case committed(RoundWork.PassResult)
        /// The round was abandoned before its decision, so its jobs may run again; `silent` lists unresponsive shards.
        case givenUp(silent: [ShardID])
        /// The round was abandoned so that its first `count` jobs can each have a round of their own.
        case isolated(count: Int)
        /// A shard reported that the round is already closed; `generation` is the newest generation that the shard has
        /// seen.
        case closed(generation: UInt64)
        /// Nothing was decided, and the jobs that need the shard fail; all jobs fail if the shard is nil.
        case failed(ServiceError, ShardID?)
        /// The decision may or may not be committed; the shards' leaders will find out.
        case unknown(ServiceError, RoundWork.PassResult)
    }

    private enum Stage { case running, deciding, ended }

    /// The maximum total size of the write sets in a decision.
    ///
    /// Write sets that do not fit are sent to their shards beforehand, in parts of at most this size.
    private static let partBytes = 1 << 20

    let id: RoundID
    let work: RoundWork
    private(set) var jobs: [Job]
    /// The jobs that have left the round to wait for a later one.
    private(set) var deferred: [Job] = []
    private(set) var passCount = 0
    private let isShared: Bool
    private let ranges: ShardRanges
    private let host: GroupHost
    private let calls: RoundCalls
    private let canRun: (Job) -> Bool
    private let completion: (TransactionRound, Ending) -> Void
    /// The unanswered call to each shard; empty during a pass and while the round decides.
    private var open: [ShardID: UInt64] = [:]
    private var stage = Stage.running
    private var lastProgress: UInt64 = 0
    private var result = RoundWork.PassResult()
    /// Whether a pass waits for a worker; the thread that clears it owns `work`.
    private let isPassQueued = Atomic(false)

    init(
        _ id: RoundID,
        _ jobs: [Job],
        _ work: RoundWork,
        _ ranges: ShardRanges,
        _ host: GroupHost,
        _ calls: RoundCalls,
        canRun: @escaping (Job) -> Bool,
        completion: @escaping (TransactionRound, Ending) -> Void
    ) {
        (self.id, self.jobs, self.work, isShared) = (id, jobs, work, jobs.count > 1)
        self.ranges = ranges
        (self.host, self.calls, self.canRun, self.completion) = (host, calls, canRun, completion)
        if jobs.contains(where: { $0.forbidsSpeculation }) { work.speculation = .forbidden }
    }

    /// Abandons the round if no shard has answered for too long, or if the disk keeps all workers from the pass.
    ///
    /// The timeout doubles, up to three times, for each round that the first job has already lost in this way. A round
    /// that transfers much data starts with a longer timeout.
    func review(patienceNanoseconds: UInt64, now: UInt64) {
        assert(host.home.isCurrentOrIdle)
        if host.disk.failure == .readsHang, claimQueuedPass() { return end(.givenUp(silent: [])) }
        guard !open.isEmpty, let first = jobs.first else { return }
        let isLarge =
            work.fetchedBytes > Self.partBytes || !Limit.coordinatorRoundSlots.admits(work.slotCount)
            || !result.shares.isEmpty
        let doublings = UInt64(min(3, first.setbacks + (isLarge ? 2 : 0)))
        guard now >= lastProgress + patienceNanoseconds << doublings else { return }
        for position in jobs.indices { jobs[position].setbacks += 1 }
        end(.givenUp(silent: open.keys.ordered()))
    }

    private func end(_ ending: Ending, from expected: Stage = .running) {
        assert(stage == expected, "invariant 3: \(stage)")
        stage = .ended
        for call in exchange(&open, with: [:]).values { calls.cancel(call) }
        completion(self, ending)
    }

    private func call(_ shard: ShardID, _ step: RoundCommand.Step, then next: @escaping (OwnedReply) throws -> Void) {
        assert(stage == .running && open[shard] == nil, "invariant 3: \(stage)")
        lastProgress = host.clock.monotonicNanoseconds
        open[shard] = calls.send(RoundCommand(id, step), to: shard, repeatingUntil: .max) { [self] answer in
            (open[shard], lastProgress) = (nil, host.clock.monotonicNanoseconds)
            do {
                let reply = try answer.get()
                switch reply.outcome {
                case .done: try next(reply)
                // The group is busy with a slow script. Waiting for it would keep the other groups locked.
                case .conditionFailed: end(.givenUp(silent: [shard]))
                default: end(.closed(generation: reply.version))
                }
            } catch {
                let text = "the answer of shard \(shard) cannot be decoded: \(error)"
                end(.failed((error as? ServiceError)?.withoutEffect ?? ServiceError(.internalError, text), shard))
            }
        }
    }

    // MARK: Passes

    func begin() {
        assert(host.home.isCurrentOrIdle)
        guard let job = jobs.first, job.hasManyKeys else { return fetch() }
        onWorker { [work, keys = job.keys] in
            work.want(keys)
        } then: { [self] in
            fetch()
        }
    }

    /// Locks the slots and fetches the rows that the jobs still need, and then runs a pass.
    private func fetch() {
        for participant in work.participants { ask(participant) }
        runPassIfReady()
    }

    private func runPassIfReady() {
        guard open.isEmpty else { return }
        if work.settleTime() { runPass() } else { fetch() }
    }

    private func ask(_ participant: Participant) {
        guard let question = participant.nextQuestion() else { return }
        let askedAt = host.clock.wallMilliseconds
        call(participant.shard, question) { [self] reply in
            let grant = try (reply.value ?? []).withUnsafeBytes { try Grant($0) }
            guard grant.isOf(participant.shard, in: ranges) else { return end(.givenUp(silent: [])) }
            participant.accept(grant, during: askedAt...max(askedAt, host.clock.wallMilliseconds))
            participant.shortage = SpaceUse.Room(rawValue: reply.integer).map {
                DiskShortage($0, problem: "the disks that hold shard \(participant.shard) are full")
            }
            if let excess = work.excess {
                // A job is refused only for the rows that it has asked for itself.
                let hasSpeculated = work.speculation == .used
                if hasSpeculated, !isShared { jobs[0].forbidsSpeculation = true }
                let runsAgain = isShared || work.usesHints || hasSpeculated
                return end(runsAgain ? .isolated(count: jobs.count) : .failed(excess, nil))
            }
            ask(participant)
            runPassIfReady()
        }
    }

    private func claimQueuedPass() -> Bool { isPassQueued.exchange(false, ordering: .acquiringAndReleasing) }

    private func runPass() {
        assert(stage == .running && open.isEmpty, "invariant 1")
        passCount += 1
        let requests = jobs.map { ($0.request, $0.seed) }
        let writers = jobs.contains { $0.origin.writers != nil } ? jobs.map(\.origin.writers) : []
        onWorker { [work, clock = host.clock, runner = host.programRunner] in
            work.runPass(requests, writers: writers, runner) { clock.monotonicNanoseconds }
        } then: { [self] in
            judge($0)
        }
    }

    /// Lends `work` to a worker, unless the round ends before a worker is free.
    private func onWorker<Outcome: Sendable>(
        _ job: @escaping @Sendable () -> Outcome,
        then next: @escaping @Sendable (Outcome) -> Void
    ) {
        isPassQueued.store(true, ordering: .releasing)
        host.readers.submit { [self, home = host.home] in
            guard claimQueuedPass() else { return }
            let outcome = job()
            home.execute { next(outcome) }
        }
    }

    private func judge(_ result: RoundWork.PassResult) {
        for (position, outcome) in result.outcomes.enumerated() { jobs[position].shards.formUnion(outcome.shards) }
        let isLastLong = result.outcomes.last.map { $0.nanoseconds >= RoundWork.nanosecondsMax } ?? false
        if isLastLong { jobs[result.outcomes.count - 1].runsAlone = true }
        switch PassVerdict(
            pass: passCount,
            runCount: result.outcomes.count,
            completeCount: result.completeCount,
            isLastLong: isLastLong,
            isShared: isShared
        ) {
        case .commit(let count):
            keepJobs(count)
            commit(result)
        case .isolateFirst: end(.isolated(count: 1))
        case .runAgain(let count):
            keepJobs(count)
            runAgain()
        }
    }

    private func keepJobs(_ count: Int) {
        deferred.insert(contentsOf: jobs[count...], at: 0)
        jobs.removeLast(jobs.count - count)
    }

    private func runAgain() {
        if !isShared, let job = jobs.first, host.clock.monotonicNanoseconds >= job.lastDeadline {
            let text =
                "the request ran out of time while it still needed further keys or elements of several groups,"
                + " so nothing was done: declare its keys, give them a common {tag}, or raise request.timeout"
            return end(.failed(ServiceError(.tooLarge, text), nil))
        }
        let blocked = jobs.filter { !canRun($0) }
        guard !blocked.isEmpty else { return fetch() }
        // Some jobs need an unresponsive group. Defer them, and run the other jobs again to learn which of the missing
        // rows those still need.
        jobs = jobs.filter(canRun)
        deferred.insert(contentsOf: blocked, at: 0)
        if jobs.isEmpty { end(.givenUp(silent: [])) } else { runPass() }
    }

    // MARK: Deciding

    private func commit(_ passResult: RoundWork.PassResult) {
        result = passResult
        var room = min(Self.partBytes, work.inputs.limits.entryBytesMax)
        for (position, share) in result.shares.enumerated() {
            guard let requests = share.writes?.requests else { continue }
            if requests.count <= room {
                room -= requests.count
            } else {
                result.shares[position].writes?.requests = []
                store(requests[...], ofShare: position)
            }
        }
        if open.isEmpty { decide() }
    }

    /// Stores a write set in its shard, one part after the other.
    private func store(_ rest: ArraySlice<UInt8>, ofShare position: Int) {
        let (share, bytes) = (result.shares[position], min(Self.partBytes, 4 * work.inputs.limits.partBytes))
        call(share.shard, .part(number: share.writes?.partCount ?? 0, Array(rest.prefix(bytes)))) { [self] reply in
            result.shares[position].writes?.partCount += 1
            result.shares[position].index = reply.version
            if rest.count > bytes { store(rest.dropFirst(bytes), ofShare: position) }
            if open.isEmpty { decide() }
        }
    }

    /// Logs the decision in shard 0.
    ///
    /// A read-only round also needs a decision, as proof that the round held all its locks at the same time.
    private func decide() {
        if work.inputs.plantedBugs.contains(.readsWithoutDecision), result.shares.allSatisfy({ $0.writes == nil }) {
            return end(.committed(result))
        }
        assert(stage == .running && open.isEmpty, "invariants 1 and 2")
        assert(
            result.shares.allSatisfy { share in work.participants.contains { $0.shard == share.shard && $0.wasAsked } },
            "invariant 2"
        )
        stage = .deciding
        // Send the decision only once. A retry would report the round as closed even if the first attempt had committed
        // it.
        calls.send(RoundCommand(id, .decide(result.shares)), to: .ofCoordinator, repeatingUntil: nil) { [self] answer in
            let ending: Ending =
                switch answer {
                case .success(let reply):
                    reply.outcome == .done ? .committed(result) : .closed(generation: reply.version)
                case .failure(let error) where error.isRetryable && error.code != .timeout: .failed(error, nil)
                case .failure(let error): .unknown(ServiceError(.unknownOutcome, error.message), result)
                }
            end(ending, from: .deciding)
        }
    }
}

import KVBase
import KVEnvironment
import KVRequests
import KVShard
import Synchronization

/// A batch of requests that the leader executor runs in order and logs as one entry.
///
/// Each request sees the writes of the earlier requests.
///
/// SENDABLE: made on the home scheduler, then touched by one worker, and then on the home scheduler again.
final class ExecutorRound<Store: RowStore>: @unchecked Sendable {
    /// The result of one request.
    struct Outcome {
        let answer: Result<OwnedReply, ServiceError>
        let afterCommit: [@Sendable () -> Void]
        let spansSlots: Bool
        /// Set if the request had no effect, and must wait for a lock or go to the coordinator.
        let obstacle: GroupTrial<Store>.Obstacle?
        var changesNothing = false

        /// Whether the request needs a shard that is moving; if so, it had no effect and must be routed again.
        var isMoving: Bool { if case .failure(let error) = answer { error.code == .moving } else { false } }
    }

    /// Limits on a round's duration and on the bytes that it writes.
    ///
    /// Rounds must be short, because all other writes wait for them.
    private static var nanosecondsMax: UInt64 { 5_000_000 }
    private static var bytesMax: Int { 256 << 10 }

    let programs: [HeldRequest]
    /// The outcomes of the requests that ran, which are a prefix of `programs`.
    private(set) var outcomes: [Outcome] = []
    let trial: GroupTrial<Store>
    /// The writes of the last request that ran, if they are too large for one entry and must be logged in parts.
    var parted: PartedWrite?
    /// The changes that the round's entry makes, kept so that the leader need not recompute them to apply the entry.
    private(set) var changes: [ComputedChanges] = []
    /// How many entries with the coordinator's decisions were logged since the round began; home scheduler only.
    var overtakenCount: LogIndex = 0
    /// Whether the round's writes cannot be logged, so that all its requests must run again.
    private(set) var mustRunAgain = false
    /// Whether a decision has overtaken the round; nil once the worker has ended.
    private let isOvertaken = Mutex<Bool?>(false)
    private let millisecondsAhead: UInt64
    /// The error for scripts that add data, while a disk is full.
    private let growthRefusal: ServiceError?

    init(_ programs: [HeldRequest], _ trial: GroupTrial<Store>, millisecondsAhead: UInt64, growthRefusal: ServiceError?)
    {
        self.growthRefusal = growthRefusal
        (self.programs, self.trial, self.millisecondsAhead) = (programs, trial, millisecondsAhead)
    }

    var stamp: EntryStamp { trial.stamp }
    /// The index that the round's next entry must get.
    var nextIndex: LogIndex { (parted?.nextIndex ?? stamp.index) + overtakenCount }

    /// Tells the worker that a decision is logged ahead of the round; returns false if it is too late for that.
    func admitOvertaking() -> Bool {
        isOvertaken.withLock { state in
            if state != nil { state = true }
            return state != nil
        }
    }

    /// Ends the worker's part of the round.
    private func endRun() {
        guard isOvertaken.withLock({ $0.take() }) == true else {
            changes = trial.endRound()
            return
        }
        // A decision changes the random seed of shard 0. Parts carry the seed that the requests saw, unless a rollback
        // in a continued round has lost it.
        guard trial.writes.contains(where: { $0.shard == .ofCoordinator }) else {
            // If no decision gets into the log after all, the next round may continue from this one.
            _ = trial.endRound()
            return
        }
        if trial.needsAppliedState { mustRunAgain = true } else { parted = trial.takeParts() }
    }

    /// Runs requests in order until the round reaches a limit; call on a worker.
    ///
    /// At least one request runs, unless the first request must wait until the previous round's entry is applied.
    func run(_ runner: (any ProgramRunner)?, _ clock: some Clock) {
        let end = clock.monotonicNanoseconds + Self.nanosecondsMax
        defer { endRun() }
        for program in programs {
            let job = ExecutorJob(trial, runner, millisecondsAhead: millisecondsAhead, growthRefusal: growthRefusal)
            let writeCount = trial.writes.count
            let answer = program.bytes.withUnsafeBytes(job.run)
            if trial.needsAppliedState { return }
            outcomes.append(
                Outcome(
                    answer: answer,
                    afterCommit: job.afterCommit,
                    spansSlots: trial.spansSlots,
                    obstacle: trial.obstacle
                )
            )
            // Never report a request that can be a retry as having no effect, because an earlier attempt may have had one.
            let mayBeRetry = program.item.operation == .claim || program.item.operation == .inSession
            outcomes[outcomes.count - 1].changesNothing = trial.writes.count == writeCount && !mayBeRetry
            if trial.needsParts { parted = trial.takeParts() }
            if trial.needsParts || trial.writtenBytes >= Self.bytesMax || clock.monotonicNanoseconds >= end { return }
        }
    }

    /// Builds the round's entry: one placeholder command for each request that ran, followed by the writes.
    ///
    /// A request is answered when its placeholder is applied. Read-only requests are logged too, to prove that the
    /// state they read was current.
    func entry() -> Proposals.Filling {
        var filled = Proposals.Filling()
        for (program, outcome) in zip(programs, outcomes) where !outcome.isMoving && outcome.obstacle == nil {
            filled.entry.appendAdvanceTime(shard: program.shard, epoch: program.epoch)
            let sink = HeldAnswer(origin: program.origin, outcome)
            filled.origins.append(Origin(sink: sink, tag: 0, deadline: program.origin.deadline))
        }
        for write in trial.writes { filled.entry.append(write.request, shard: write.shard, epoch: write.epoch) }
        parted?.finish(&filled.entry)
        return filled
    }

    func failAll(_ error: ServiceError) { for program in programs { program.origin.fail(error) } }
}

/// Gives a request's answer to its caller once the request's entry is applied.
private final class HeldAnswer: ReplySink {
    private let origin: Origin
    private let answer: Result<OwnedReply, ServiceError>
    private let afterCommit: [@Sendable () -> Void]
    private let changesNothing: Bool

    init<Store>(origin: Origin, _ outcome: ExecutorRound<Store>.Outcome) {
        (self.origin, answer, afterCommit) = (origin, outcome.answer, outcome.afterCommit)
        changesNothing = outcome.changesNothing
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if changesNothing, let error = reply.error { return origin.fail(error.withoutEffect) }
        guard reply.outcome == .done else { return origin.complete(reply) }
        switch answer {
        case .failure(let error): origin.fail(error)
        case .success(let owned):
            for action in afterCommit { action() }
            owned.lend(origin.complete)
        }
    }
}

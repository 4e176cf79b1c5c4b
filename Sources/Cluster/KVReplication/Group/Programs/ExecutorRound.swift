import KVBase
import KVEnvironment
import KVRequests
import KVShard
import KVStorage
import Synchronization

/// A batch of requests that the leader executor runs in order and logs as one entry.
///
/// Each request sees the writes of the earlier requests.
///
/// SENDABLE: made on the home scheduler, then touched by one worker, and then on the home scheduler again.
final class ExecutorRound: @unchecked Sendable {
    /// Limits on a round's duration and on the bytes that it writes.
    ///
    /// Rounds must be short, because all other writes wait for them.
    private static var nanosecondsMax: UInt64 { 5_000_000 }
    private static var bytesMax: Int { Limit.executorRoundBytes.value }

    let programs: [HeldRequest]
    /// The outcomes of the requests that ran, which are a prefix of `programs`.
    private(set) var outcomes: [ExecutorOutcome] = []
    /// A batch that `Proposals` has lent to this round; it runs after the programs.
    let plainWrites: Proposals.Filling?
    /// The outcomes of all `plainWrites`; empty if the batch must be logged on its own.
    private var plainOutcomes: [ExecutorOutcome] = []
    /// How many of the programs used several slots.
    private(set) var spanningCount = 0
    /// The length of a string that one of the programs could have written only in pages.
    private(set) var refusedStringBytes: Int?
    let trial: GroupTrial<Tablet>
    /// The writes of the last request that ran, if they are too large for one entry and must be logged in parts.
    var parted: PartedWrite?
    /// The changes that the round's entry makes, kept so that the leader need not recompute them to apply the entry.
    private(set) var changes: [ComputedChanges] = []
    /// How many entries with the coordinator's decisions were logged since the round began; home scheduler only.
    var overtakenCount: LogIndex = 0
    /// Whether the programs were rerouted while the worker ran; home scheduler only.
    var isAbandoned = false
    /// Set while the round's large write is being logged in parts; home scheduler only.
    ///
    /// The round is given up if the next part is not logged by this time, in monotonic nanoseconds.
    var loggingDeadline: UInt64?
    /// When the round was given to a worker, in monotonic nanoseconds; home scheduler only.
    var began: UInt64 = 0
    /// Whether the round's writes cannot be logged, so that all its requests must run again.
    private(set) var mustRunAgain = false
    /// Whether a decision has overtaken the round; nil once the worker has ended.
    private let isOvertaken = Mutex<Bool?>(false)
    /// The tracking client behind each program, and then behind each plain write; set together with `ledger`.
    private var clients: [Writers?] = []
    private var ledger: WriterLedger?
    private var writers: Writers?
    private let millisecondsAhead: UInt64
    private let shortage: DiskShortage?

    init(
        _ programs: [HeldRequest],
        plainWrites: Proposals.Filling?,
        _ trial: GroupTrial<Tablet>,
        millisecondsAhead: UInt64,
        shortage: DiskShortage?
    ) {
        (self.plainWrites, self.shortage) = (plainWrites, shortage)
        (self.programs, self.trial, self.millisecondsAhead) = (programs, trial, millisecondsAhead)
    }

    var hasUnreadableKey: Bool {
        outcomes.contains { if case .failure(let error) = $0.answer { error.code == .corruption } else { false } }
    }

    var hasRunPlainWrites: Bool { !plainOutcomes.isEmpty }
    /// Whether the round has neither writes nor messages, whose order the log must decide.
    var changesNothing: Bool {
        trial.writes.isEmpty && parted == nil && !hasRunPlainWrites && overtakenCount == 0
            && outcomes.allSatisfy { $0.changesNothing && $0.afterCommit.isEmpty }
    }

    var stamp: EntryStamp { trial.stamp }
    /// The index that the round's next entry must get.
    var nextIndex: LogIndex { (parted?.nextIndex ?? stamp.index) + overtakenCount }

    /// Chooses the keyspace events of the round, before it runs.
    func recordEvents(_ demand: EventDemand) {
        trial.recordEvents(demand)
        guard !demand.isEmpty else { return }
        clients = programs.map(\.origin.writers) + (plainWrites?.origins.map(\.writers) ?? [])
        ledger = WriterLedger(for: clients)
    }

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
        // A decision changes the random seed of shard 0. Parts carry the seed that the requests saw.
        guard trial.writes.contains(where: { $0.shard == .ofCoordinator }) else {
            // If no decision gets into the log after all, the next round may continue from this one.
            _ = trial.endRound()
            return
        }
        // Plain writes must not depend on the feature level that parts need.
        if hasRunPlainWrites { mustRunAgain = true } else { parted = trial.takeParts() }
    }

    /// Runs requests in order until the round reaches a limit; call on a worker.
    ///
    /// At least one request runs.
    func run(_ runner: (any ProgramRunner)?, _ clock: some Clock, plantedBugs: PlantedBugs = []) {
        trial.dropAppliedRows()
        let end = clock.monotonicNanoseconds + Self.nanosecondsMax
        runPrograms(runner, clock, until: end, plantedBugs: plantedBugs)
        let writeCount = trial.writes.count
        // Behind a slow program, the plain writes may be about to time out, which would void the round.
        if let plainWrites, hasRoom, clock.monotonicNanoseconds < end + Self.nanosecondsMax,
            let answers = plainWrites.entry.payload.withUnsafeBytes({ trial.run(plainWrites: $0) })
        {
            plainOutcomes = zip(answers, plainWrites.origins).map { ExecutorOutcome(ofPlainWrite: $0, origin: $1) }
            if ledger != nil { noteWriters(of: plainWrites, trial.writes[writeCount...]) }
        }
        if ledger != nil { writers = ledger.take()?.result }
        endRun()
    }

    /// `writes` has those of the batch's commands that have changed something.
    private func noteWriters(of batch: Proposals.Filling, _ writes: ArraySlice<GroupTrial<Tablet>.Write>) {
        var rest = writes
        batch.entry.payload.forEachCommand { command, request in
            guard rest.first?.request.elementsEqual(request) == true else { return }
            ledger?.add(rest.removeFirst().request, of: clients[programs.count + Int(command.ordinal)])
        }
    }

    private var hasRoom: Bool { !trial.needsParts && Limit.executorRoundBytes.admits(trial.writtenBytes + 1) }

    private func runPrograms(
        _ runner: (any ProgramRunner)?,
        _ clock: some Clock,
        until end: UInt64,
        plantedBugs: PlantedBugs
    ) {
        outcomes.reserveCapacity(programs.count)
        let job = ExecutorJob(trial, runner, millisecondsAhead: millisecondsAhead, shortage: shortage)
        job.plantedBugs = plantedBugs
        var prefetch = DeclaredKeyPrefetch(trial, runner)
        for (position, program) in programs.enumerated() {
            prefetch.prepare(position, of: programs.count) { programs[$0].bytes.withUnsafeBytes($1) }
            let writeCount = trial.writes.count
            let answer = program.bytes.withUnsafeBytes { job.run(submitted: $0) { clock.monotonicNanoseconds } }
            // Never report a request that can be a retry as having no effect, because an earlier attempt may have had one.
            let mayBeRetry = program.item.operation == .claim || program.item.operation == .inSession
            outcomes.append(
                ExecutorOutcome(
                    origin: program.origin,
                    answer: answer,
                    afterCommit: job.afterCommit,
                    obstacle: trial.obstacle,
                    changesNothing: trial.writes.count == writeCount && !mayBeRetry,
                    isEmptySequence: job.sequencedCount == 0
                )
            )
            if case .failure(let error) = answer, let bytes = error.refusedStringBytes { refusedStringBytes = bytes }
            if ledger != nil {
                for write in trial.writes[writeCount...] { ledger?.add(write.request, of: clients[position]) }
            }
            if trial.spansSlots { spanningCount += 1 }
            if trial.needsParts { parted = trial.takeParts() }
            guard hasRoom, clock.monotonicNanoseconds < end else { return }
        }
    }

    /// Builds the round's entry: one placeholder command for each request that ran, followed by the writes.
    ///
    /// A request is answered when its placeholder is applied.
    func entry() -> Proposals.Filling {
        var filled = Proposals.Filling()
        filled.entry.reserveCapacity(min(trial.writtenBytes, Self.bytesMax) + 16 * outcomes.count)
        filled.origins.reserveCapacity(outcomes.count)
        let answers = HeldAnswers(hasRunPlainWrites ? outcomes + plainOutcomes : outcomes, writers: writers)
        for position in outcomes.indices where outcomes[position].isFinal {
            filled.entry.appendAdvanceTime(shard: programs[position].shard, epoch: programs[position].epoch)
            let deadline = programs[position].origin.deadline
            filled.origins.append(Origin(sink: answers, tag: UInt64(position), deadline: deadline))
        }
        if hasRunPlainWrites, let plainWrites {
            filled.bytes = plainWrites.bytes
            plainWrites.entry.payload.forEachCommand { command, _ in
                let position = Int(command.ordinal)
                let deadline = plainOutcomes[position].origin.deadline
                filled.entry.appendAdvanceTime(shard: command.shard, epoch: command.epoch)
                filled.origins.append(Origin(sink: answers, tag: UInt64(outcomes.count + position), deadline: deadline))
            }
        }
        for write in trial.writes { filled.entry.append(write.request, shard: write.shard, epoch: write.epoch) }
        parted?.finish(&filled.entry)
        return filled
    }

    /// Leaves a large trial to a worker to free; call it in the job of the home scheduler that ends the round.
    func releaseTrialIfLarge(on host: GroupHost) {
        if trial.isLarge { host.readers.release(Remains(trial: trial), after: host.home) }
    }

    // SENDABLE: the worker only releases the trial.
    private struct Remains: @unchecked Sendable {
        let trial: GroupTrial<Tablet>
    }

    func failAll(_ error: ServiceError) { for program in programs where !isAbandoned { program.origin.fail(error) } }
}

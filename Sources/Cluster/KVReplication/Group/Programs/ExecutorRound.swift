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
    /// The outcomes of the `plainWrites` that ran; only a batch that may wake blocked clients can run in part.
    private var plainOutcomes: [ExecutorOutcome] = []
    /// Set if such a batch has had its turn.
    private(set) var wakingWrites: WakingWrites?
    /// Nil if no client was blocked when the round began.
    private let wakeups: Wakeups<Tablet>?
    /// How many of the programs used several slots.
    private(set) var spanningCount = 0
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
    /// The tracking client behind each program, and then behind each plain write; empty if no events are recorded.
    private var clients: [Writers?] = []
    /// The trial's writes by job, with the job's position in `clients`; empty if there are no `clients`.
    private var owners: [(writes: Range<Int>, position: Int)] = []
    private var writers: Writers?
    private let millisecondsAhead: UInt64
    private let shortage: DiskShortage?

    init(
        _ programs: [HeldRequest],
        plainWrites: Proposals.Filling?,
        _ trial: GroupTrial<Tablet>,
        millisecondsAhead: UInt64,
        shortage: DiskShortage?,
        waitingClients: (any WaitingClients)?
    ) {
        wakeups = waitingClients.map { Wakeups($0, trial) }
        trial.listsFilledKeys = waitingClients != nil
        (self.plainWrites, self.shortage) = (plainWrites, shortage)
        (self.programs, self.trial, self.millisecondsAhead) = (programs, trial, millisecondsAhead)
    }

    var hasUnreadableKey: Bool {
        outcomes.contains { if case .failure(let error) = $0.answer { error.code == .corruption } else { false } }
    }

    var hasRunPlainWrites: Bool { !plainOutcomes.isEmpty }
    var plainWriteCount: Int { plainOutcomes.count }
    /// Whether the round has neither writes nor messages, whose order the log must decide.
    var changesNothing: Bool {
        trial.writes.isEmpty && parted == nil && !hasRunPlainWrites && overtakenCount == 0
            && wakeups?.served.isEmpty != false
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
        // Plain writes are not logged in parts, which would delay them.
        if hasRunPlainWrites { mustRunAgain = true } else { parted = trial.takeParts() }
    }

    /// Runs requests in order until the round reaches a limit; call on a worker.
    ///
    /// At least one request runs.
    func run(_ runner: (any ProgramRunner)?, _ clock: some Clock, plantedBugs: PlantedBugs = []) {
        trial.dropAppliedRows()
        let end = clock.monotonicNanoseconds + Self.nanosecondsMax
        let job = ExecutorJob(trial, runner, millisecondsAhead: millisecondsAhead, shortage: shortage)
        (job.plantedBugs, job.wakeups) = (plantedBugs, wakeups)
        runPrograms(with: job, runner, clock, until: end)
        // Behind a slow program, the plain writes may be about to time out, which would void the round.
        let plainEnd = end + Self.nanosecondsMax
        if let plainWrites, programs.isEmpty || hasRoom && clock.monotonicNanoseconds < plainEnd {
            let writeCount = trial.writes.count
            if plainWrites.wakesClients {
                wakingWrites = WakingWrites(plainWrites, with: job, on: trial) {
                    hasRoom && clock.monotonicNanoseconds < plainEnd
                }
            }
            let answers =
                wakingWrites?.answers ?? plainWrites.entry.payload.withUnsafeBytes { trial.run(plainWrites: $0) } ?? []
            if let wakingWrites, !clients.isEmpty {
                owners += wakingWrites.writes.map { ($0.range, programs.count + $0.position) }
            } else if !clients.isEmpty {
                noteOwners(of: plainWrites, from: writeCount)
            }
            job.serveBlockedClients()
            plainOutcomes = zip(answers, plainWrites.origins).map { ExecutorOutcome(ofPlainWrite: $0, origin: $1) }
        }
        if !clients.isEmpty, parted == nil { findWriters() }
        endRun()
    }

    /// Finds the batch's commands that have changed something among the writes from `start` on.
    private func noteOwners(of batch: Proposals.Filling, from start: Int) {
        var next = start
        batch.entry.payload.forEachCommand { command, request in
            guard next < trial.writes.count, trial.writes[next].request.elementsEqual(request) else { return }
            owners.append((next..<next + 1, programs.count + Int(command.ordinal)))
            next += 1
        }
    }

    /// Call it while the trial still has its writes.
    private func findWriters() {
        let woken = wakeups?.served.map { (writes: $0.writes, client: $0.sink.writers(of: 0)) } ?? []
        guard var ledger = WriterLedger(for: clients + woken.map(\.client)) else { return }
        var byWrite = [Writers?](repeating: nil, count: trial.writes.count)
        // A job's range includes the pops of the clients that it has woken, so those come last.
        for (writes, client) in owners.map({ (writes: $0.writes, client: clients[$0.position]) }) + woken {
            for index in writes { byWrite[index] = client }
        }
        for (write, client) in zip(trial.writes, byWrite) { ledger.add(write.request, of: client) }
        writers = ledger.result
    }

    private var hasRoom: Bool {
        !trial.needsParts && Limit.executorRoundBytes.admits(trial.writtenBytes + 1) && wakeups?.isBusy != true
    }

    private func runPrograms(
        with job: ExecutorJob<Tablet>,
        _ runner: (any ProgramRunner)?,
        _ clock: some Clock,
        until end: UInt64
    ) {
        outcomes.reserveCapacity(programs.count)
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
            if !clients.isEmpty { owners.append((writeCount..<trial.writes.count, position)) }
            if trial.spansSlots { spanningCount += 1 }
            job.serveBlockedClients()
            if trial.needsParts {
                if !clients.isEmpty { findWriters() }
                parted = trial.takeParts()
            }
            guard hasRoom, clock.monotonicNanoseconds < end else { return }
        }
    }

    /// Builds the round's entry: one placeholder command for each request that ran, followed by the writes.
    ///
    /// A request is answered when its placeholder is applied.
    func entry(on host: GroupHost) -> Proposals.Filling {
        var filled = Proposals.Filling()
        filled.entry.reserveCapacity(min(trial.writtenBytes, Self.bytesMax) + 16 * outcomes.count)
        filled.origins.reserveCapacity(outcomes.count)
        let answers = HeldAnswers(hasRunPlainWrites ? outcomes + plainOutcomes : outcomes, writers: writers, on: host)
        for position in outcomes.indices where outcomes[position].isFinal {
            filled.entry.appendAdvanceTime(shard: programs[position].shard, epoch: programs[position].epoch)
            let deadline = programs[position].origin.deadline
            filled.origins.append(Origin(sink: answers, tag: UInt64(position), deadline: deadline))
        }
        if hasRunPlainWrites, let plainWrites {
            plainWrites.entry.payload.forEachCommand { command, request in
                let position = Int(command.ordinal)
                guard position < plainOutcomes.count else { return }
                filled.bytes += request.count
                let deadline = plainOutcomes[position].origin.deadline
                filled.entry.appendAdvanceTime(shard: command.shard, epoch: command.epoch)
                filled.origins.append(Origin(sink: answers, tag: UInt64(outcomes.count + position), deadline: deadline))
            }
        }
        if let wakeups { addPlaceholders(for: wakeups.served, to: &filled, on: host) }
        for write in trial.writes { filled.entry.append(write.request, shard: write.shard, epoch: write.epoch) }
        parted?.finish(&filled.entry)
        return filled
    }

    private func addPlaceholders(
        for served: [Wakeups<Tablet>.Served],
        to filled: inout Proposals.Filling,
        on host: GroupHost
    ) {
        guard !served.isEmpty else { return }
        // A client is woken by a write, which has a placeholder.
        let deadline = filled.origins.last?.deadline ?? .max
        let answers = HeldAnswers(
            served.map {
                ExecutorOutcome(ofPlainWrite: $0.answer, origin: Origin(sink: $0.sink, tag: 0, deadline: deadline))
            },
            writers: writers,
            on: host
        )
        for (position, client) in served.enumerated() {
            filled.entry.appendAdvanceTime(shard: client.shard, epoch: client.epoch)
            filled.origins.append(Origin(sink: answers, tag: UInt64(position), deadline: deadline))
        }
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

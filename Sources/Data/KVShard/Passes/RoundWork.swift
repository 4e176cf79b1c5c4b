package import KVBase
import KVCollections
package import KVRequests

/// Holds the rows that one of the coordinator's rounds has fetched, and runs passes over them.
///
/// SENDABLE: used by the home scheduler and by one worker, but never by both at the same time.
package final class RoundWork: @unchecked Sendable {
    /// The inputs that stay the same in every pass.
    package struct Inputs: Sendable {
        let locate: ShardLocator
        package let limits: AtomicLimits
        /// The coordinator's time at the start of the round, in milliseconds since 1970.
        let time: UInt64
        let secret: UInt64
        package var hints = PageHints()
        /// Set if the disks of shard 0 are full; that shard stores every decision's writes.
        package var shortage: DiskShortage?
        package var plantedBugs: PlantedBugs = []

        package init(locate: @escaping ShardLocator, limits: AtomicLimits, time: UInt64, secret: UInt64) {
            (self.locate, self.limits, self.time, self.secret) = (locate, limits, time, secret)
        }
    }

    /// One job's result in one pass.
    package struct Outcome: Sendable {
        package let answer: Result<OwnedReply, ServiceError>
        /// The callbacks to run before the job is answered.
        package let actions: [@Sendable () -> Void]
        package let shards: Set<ShardID>
        package let hasWrites: Bool
        package let nanoseconds: UInt64
    }

    package struct PassResult: Sendable {
        /// The outcomes of the first jobs; the other jobs did not fit into the round.
        package var outcomes: [Outcome] = []
        /// The number of jobs before the first miss, whose outcomes can be committed.
        package var completeCount = 0
        /// Each shard's part of the decision that commits the first `completeCount` jobs.
        package var shares: [RoundCommand.Share] = []
        package var usedPages = PageHints()
        /// The tracking clients behind each share's writes.
        package var writers: [ShardID: Writers] = [:]

        package init() {}
    }

    /// The limits on a pass's duration and written bytes, after which it starts no further job.
    ///
    /// They keep rounds short, because a round's locks also delay plain requests.
    package static let nanosecondsMax: UInt64 = 20_000_000

    package let inputs: Inputs
    /// The shards that the round has used, in the order of their first use.
    package private(set) var participants: [Participant] = []
    private var byShard: [Participant?] = []
    /// The number of slots that the round has asked for.
    package private(set) var slotCount = 0
    /// Whether the round has asked for pages only because earlier rounds used them.
    package private(set) var usesHints = false
    package var speculation = Speculation.allowed
    private(set) var passCount = 0
    /// How many jobs have begun, counted over all passes.
    var jobCount = 0
    /// For each sequence, by its seed: the position of the last request that began before a miss.
    var sequenceEnds: [UInt64: Int] = [:]
    /// The time that the jobs see in all shards, in milliseconds since 1970.
    private(set) var time: UInt64
    /// Whether the time stays the same although further slots are locked, because a job's keys depend on the time.
    private var holdsTime = false
    /// The `Pass.usesBeforeMiss` of the last pass that missed a key.
    private var lastMiss = -1

    package init(_ inputs: Inputs) { (self.inputs, time) = (inputs, inputs.time) }

    var hasFullParticipant: Bool { participants.contains { $0.shortage != nil } }

    func participant(_ shard: ShardID) -> Participant {
        let number = Int(shard.rawValue)
        while byShard.count <= number { byShard.append(nil) }
        if let known = byShard[number] { return known }
        let new = Participant(shard)
        byShard[number] = new
        participants.append(new)
        return new
    }

    /// Notes that a job's known keys must be locked and fetched before the first pass.
    package func want(_ keys: KnownKeys) {
        for (slot, rowKey) in keys.all {
            let participant = participant(inputs.locate(slot).shard)
            want(slot, of: participant)
            if let rowKey { participant.want(row: rowKey) }
        }
    }

    /// Notes that a slot must be locked; returns false if the slot was already locked or noted.
    @discardableResult
    func want(_ slot: Slot, of participant: Participant) -> Bool {
        guard !participant.holds(slot), participant.want(slot) else { return false }
        slotCount += 1
        for page in inputs.hints[slot] {
            participant.want(row: page.rowKey)
            usesHints = true
        }
        return true
    }

    // MARK: Memory

    package var fetchedBytes: Int { participants.reduce(0) { $0 + $1.fetchedBytes } }

    /// The error to report if the round has fetched more than one job may read or hold.
    package var excess: ServiceError? {
        guard fetchedBytes > fetchedBytesMax else { return nil }
        return fetchedBytes > inputs.limits.readBytesMax ? inputs.limits.tooMuchWork : inputs.limits.working.exceeded
    }

    private var fetchedBytesMax: Int {
        min(inputs.limits.readBytesMax, max(inputs.limits.working.bytesMax, 2 * inputs.limits.bytesMax))
    }

    /// The limit on one read-ahead, in bytes.
    ///
    /// It shrinks as the round nears `fetchedBytesMax`, so that pages that were read ahead cannot exhaust that limit.
    /// After `Speculation` it stays large, because an excess then only repeats the round.
    var readAheadBytesMax: Int { (fetchedBytesMax / 8 * 7 - (speculation == .used ? 0 : fetchedBytes)) / 4 }

    // MARK: Time

    /// Chooses the time of the next pass, once no participant has a question.
    ///
    /// Returns false if a shard must first log that time. Otherwise the round could see a key as expired, and a later
    /// read could find that key again.
    package func settleTime() -> Bool {
        let sharing = participants.filter(\.clock.isOnTime)
        let latest = sharing.reduce(time) { max($0, $1.clock.lockedAt) }
        let moves = !holdsTime || sharing.contains { $0.clock.hasExpiry(after: time, through: latest) }
        if moves, passCount == 0 || !inputs.plantedBugs.contains(.keepsFirstTime) { time = latest }
        let behind = sharing.filter { $0.clock.hasExpiry(after: $0.clock.reached, through: time) }
        for participant in behind { participant.wantsTime = true }
        return behind.isEmpty
    }

    /// The logged time at which the jobs run in a shard; a shard whose clock is off keeps its own time.
    private func loggedTime(of participant: Participant) -> UInt64 {
        guard !inputs.plantedBugs.contains(.expiresByCoordinator) else { return inputs.time }
        return participant.clock.isOnTime ? time + participant.clock.millisecondsAhead : participant.stamp?.time ?? time
    }

    // MARK: Passes

    func emptyWriteSet(of participant: Participant) -> WriteSet {
        WriteSet(time: loggedTime(of: participant), revision: participant.stamp?.revision ?? 0, secret: inputs.secret)
    }

    /// Runs the jobs in order, and notes what they miss; call it on a worker.
    ///
    /// `writers` has an element for each job, or none. `now` returns the monotonic time in nanoseconds.
    package func runPass(
        _ jobs: [(request: [UInt8], seed: UInt64)],
        writers: [Writers?] = [],
        _ runner: (any ProgramRunner)?,
        now: () -> UInt64
    ) -> PassResult {
        for participant in participants { participant.forgetMisses() }
        passCount += 1
        let pass = Pass(self)
        let (trial, start) = (GroupTrial(pass), now())
        var (result, completeWrites, elapsed) = (PassResult(), 0, UInt64(0))
        var writeEnds: [Int] = []
        for (request, seed) in jobs
        where elapsed < Self.nanosecondsMax && Limit.coordinatorRoundBytes.admits(trial.writtenBytes + 1) {
            pass.beginJob(seed: seed)
            let job = ExecutorJob(trial, runner, millisecondsAhead: 0, shortage: inputs.shortage)
            let writeCount = trial.writes.count
            let answer = request.withUnsafeBytes { job.run(submitted: $0, now: now) }
            let began = exchange(&elapsed, with: now() - start)
            result.outcomes.append(
                Outcome(
                    answer: answer,
                    actions: job.unlessDiscarded + ((try? answer.get()) == nil ? [] : job.afterCommit),
                    shards: pass.jobShards,
                    hasWrites: trial.writes.count > writeCount,
                    nanoseconds: elapsed - began
                )
            )
            if !writers.isEmpty { writeEnds.append(trial.writes.count) }
            if !pass.isDry { (result.completeCount, completeWrites) = (result.outcomes.count, trial.writes.count) }
        }
        // With the same inputs, a pass gets past the key that the last one missed.
        if let miss = pass.usesBeforeMiss, exchange(&lastMiss, with: miss) >= miss { holdsTime = true }
        guard result.completeCount > 0 else { return result }
        result.usedPages = pass.usedPages
        for changes in trial.pageChanges { result.usedPages.note(changes) }
        withExtendedLifetime(trial) {
            result.shares = shares(of: trial.writes[..<completeWrites])
            guard let empty = WriterLedger(for: writers) else { return }
            var (ledgers, start) = ([ShardID: WriterLedger](), 0)
            for (client, end) in zip(writers, writeEnds.prefix(result.completeCount)) {
                for write in trial.writes[exchange(&start, with: end)..<end] {
                    ledgers[write.shard, default: empty].add(write.request, of: client)
                }
            }
            result.writers = ledgers.compactMapValues(\.result)
        }
        return result
    }

    private func shares(of writes: ArraySlice<GroupTrial<BorrowedRows>.Write>) -> [RoundCommand.Share] {
        var sets: [ShardID: WriteSet] = [:]
        for write in writes {
            sets[write.shard, default: emptyWriteSet(of: participant(write.shard))].requests.append(
                lengthPrefixed: write.request
            )
        }
        return participants.compactMap { participant in
            participant.stamp.map {
                .init(shard: participant.shard, group: $0.group, index: $0.index, writes: sets[participant.shard])
            }
        }
    }
}

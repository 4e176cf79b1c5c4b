package import KVBase
package import KVStorage

/// Paces a leader's removal of expired rows during one term.
///
/// A worker searches for expired rows in *steps*. The removals are queued here until proposed, and count as in flight
/// until applied. A leader never loses entries of its own term, so each row needs to be found only once.
package struct ExpirySweep {
    /// One bounded step of the search for expired rows, which runs on a worker.
    package struct SweepStep: Sendable {
        /// The budget in row lookups; the forward search and the backward search each get this much.
        package static let workMax = 8_192

        var sweepers: [Sweeper]
        let time: UInt64
        var purged: [Removals.Hash] = []
        var removals = Removals()
        var isComplete = true
        /// As an input, whether to look for rows that expire soon; as an output, whether the step found none.
        var isClearAhead = false

        @export(interface)
        package mutating func run(workMax: Int = Self.workMax) {
            var (forward, backward) = (workMax, workMax)
            for index in sweepers.indices {
                for hash in purged where hash.shard == sweepers[index].shard && hash.epoch == sweepers[index].epoch {
                    sweepers[index].recheck(hash, at: time, into: &removals)
                }
                if !sweepers[index].advance(to: time, work: &forward, into: &removals) { isComplete = false }
                if !sweepers[index].catchUp(at: time, work: &backward, into: &removals) { isComplete = false }
            }
            let end = time + ExpirySweep.lookAheadMilliseconds
            isClearAhead = isClearAhead && isComplete && sweepers.allSatisfy { $0.findsNothing(through: end) }
        }
    }

    /// The limit on in-flight removals, in bytes, when there are few client writes.
    ///
    /// It is small because client writes queue behind the removals.
    static let windowMin = 256 << 10
    static let windowMax = 8 << 20
    /// A search that is stalled for this long is restarted, because its open scans pin memtables and files.
    private static let stallMillisecondsMax: UInt64 = 5_000

    /// How far an idle leader looks ahead; this exceeds the interval between a sleeping leader's steps.
    static let lookAheadMilliseconds: UInt64 = 5_000

    /// Whether the last step found that no row expires soon, and nothing was written since.
    package private(set) var isClearAhead = false
    /// The term in which this replica leads; nil if it does not.
    package private(set) var term: Term?
    /// The cutoff time of the search, which looks for rows that have expired by this time.
    ///
    /// Only `tick` advances the cutoff. Between ticks it is fixed, so the search can reach it and go idle.
    package private(set) var time: UInt64 = 0
    /// The number of the current search step.
    ///
    /// It is used to ignore the result of a step that started before a reset.
    package private(set) var stepNumber = 0
    private var isRunning = false
    private var isStepDue = false
    private var lastStepTime: UInt64 = 0
    private var sweptThrough: UInt64?
    private var sweepers: [ShardID: Sweeper] = [:]
    private var queue = RemovalQueue()
    private var purged: [Removals.Hash] = []
    /// The recent peak of the total size of client writes in flight, in bytes.
    private var clientBytes = 0

    package init() {}

    package var hasWork: Bool { isStepDue || queue.cost > 0 }

    /// How far the search for expired rows lags behind the time that was last passed to `tick`.
    package var delayMilliseconds: UInt64 { time - min(time, sweptThrough ?? time) }

    /// Discards all state.
    ///
    /// Nothing is lost, because the next search finds the remaining expired rows again.
    package mutating func reset() {
        let number = stepNumber + 1
        self = ExpirySweep()
        stepNumber = number
    }

    package mutating func tick(term: Term, time: UInt64) {
        if term != self.term || time < self.time { reset() }
        if !isRunning, time - lastStepTime > Self.stallMillisecondsMax { sweepers = [:] }
        (self.term, self.time, isStepDue) = (term, time, true)
        clientBytes /= 2
    }

    /// Records the volume of client writes.
    ///
    /// A higher write volume allows more removals to be in flight. This keeps clients from creating expiring keys
    /// faster than the sweep can remove them.
    package mutating func noteWrites(bytes: Int) { (clientBytes, isClearAhead) = (max(clientBytes, bytes), false) }

    package var wantsStep: Bool {
        isStepDue && !isRunning && queue.cost < min(Self.windowMin + 2 * clientBytes, Self.windowMax)
    }

    /// Starts a sweep of the shards that contain expiring data; returns nil if there are no such shards.
    package mutating func beginStep(
        over shards: [ShardStateMachine<Tablet>.Seed],
        looksAhead: Bool = false
    ) -> SweepStep? {
        let (known, purged) = (exchange(&sweepers, with: [:]), exchange(&self.purged, with: []))
        (isStepDue, lastStepTime) = (false, time)
        guard !shards.isEmpty else {
            (sweptThrough, isClearAhead) = (nil, true)
            return nil
        }
        isRunning = true
        stepNumber += 1
        // Rotate the starting shard, so that no shard always uses up the budget first.
        let first = stepNumber % shards.count
        let sweepers = (shards[first...] + shards[..<first]).map { seed in
            if let old = known[seed.shard], old.tablet === seed.store, old.epoch == seed.mark.epoch { return old }
            return Sweeper(seed.store, shard: seed.shard, epoch: seed.mark.epoch, time: time)
        }
        return SweepStep(sweepers: sweepers, time: time, purged: purged, isClearAhead: looksAhead)
    }

    package mutating func endStep(_ step: SweepStep, number: Int) {
        guard number == stepNumber else { return }
        (isRunning, lastStepTime) = (false, time)
        isClearAhead = step.isClearAhead
        if !step.isComplete { isStepDue = true }
        for sweeper in step.sweepers { sweepers[sweeper.shard] = sweeper }
        sweptThrough = step.sweepers.map(\.sweptThrough).min()
        queue.append(step.removals)
    }

    package var nextPayload: [UInt8]? { queue.nextPayload }

    /// Records that `nextPayload` has been appended to the log at the given index.
    package mutating func proposed(at index: LogIndex) { queue.proposed(at: index) }

    package mutating func applied(through index: LogIndex) {
        while let batch = queue.takeApplied(through: index) {
            purged += batch.hashes
            if batch.hashes.contains(where: { !$0.isStuck }) { isStepDue = true }
        }
    }
}

import KVBase
import KVEnvironment
import KVNodeCore
package import KVReplication
import KVRequests
package import KVShard

/// Runs the requests that span groups, one round at a time, while this node leads shard 0.
///
/// Each new coordinator gets a higher *generation* number from shard 0's log, and only the newest generation can
/// commit. Safety therefore does not depend on this node still being the leader. See docs/design/transactions.md.
///
/// Invariants:
/// 1. At most one round runs, and its id is higher than that of every earlier round of this node.
/// 2. A job is in one place: `listings`, `queue`, the running round or `finisher`.
/// 3. A job succeeds only in a round whose decision is committed, and runs again only after one that cannot commit.
/// 4. After a decision with an unknown outcome, the next round has a new generation.
///
/// SENDABLE: touched on the home scheduler only.
package final class Coordinator: @unchecked Sendable {
    private enum Phase {
        case idle
        /// Waiting for shard 0 to assign a new generation.
        case beginning
        case running(TransactionRound)
    }

    /// How many request timeouts a job's passes may take; all other jobs and its slots' requests wait meanwhile.
    private static let timeoutsPerJobMax: UInt64 = 12

    private let core: NodeCore
    private let router: Router
    private let calls: RoundCalls
    private let finisher: Finisher
    private var phase = Phase.idle
    private var queue = JobQueue()
    /// The requests whose keys a worker is listing, by number.
    private var listings: [UInt64: Origin] = [:]
    private var lastListing: UInt64 = 0
    /// The silent groups at the time when the queue last skipped jobs.
    private var silentGroups: Set<GroupID> = []
    /// The last round of this node's generation; nil if the node must begin a new generation.
    private var lastRound: RoundID?
    private var newestGeneration: UInt64 = 0
    /// The id of the last round that has begun, in any generation.
    private var newestRound = RoundID()
    /// When the running round began, or last told its jobs' nodes to keep waiting; in monotonic nanoseconds.
    private var lastSignOfLife: UInt64 = 0
    private var hints = PageHints()
    package private(set) var counters = TransactionCounters()

    init(_ core: NodeCore, _ router: Router, _ calls: RoundCalls) {
        self.core = core
        self.router = router
        self.calls = calls
        finisher = Finisher(core, calls)
    }

    package var waitingCount: Int { queue.count + listings.count }
    package var isIdle: Bool { if case .idle = phase { waitingCount == 0 && calls.isIdle } else { false } }

    package func isRunning(_ id: RoundID) -> Bool {
        assert(core.home.isCurrentOrIdle)
        guard case .running(let round) = phase else { return false }
        return round.id == id && !core.settings.plantedBugs.contains(.abortsWhileDeciding)
    }

    private var timeoutNanoseconds: UInt64 { core.settings.group.requestTimeoutNanoseconds }

    private var electionNanoseconds: UInt64 {
        UInt64(core.settings.group.electionTicks) * core.settings.group.tickNanoseconds
    }

    /// The deadline of a job that begins to wait for a round now.
    private var nextDeadline: UInt64 { core.clock.monotonicNanoseconds + timeoutNanoseconds / 4 * 3 }

    /// A job ends before its request times out, so that its client and those that wait for its locks get a clear answer.
    private func firstDeadline(of origin: Origin) -> UInt64 {
        origin.deadline - min(origin.deadline, timeoutNanoseconds / 4)
    }

    private var ownGroup: GroupReplica? { core.groups[core.cluster.shardMap.owner(of: .ofCoordinator).group] }
    private var isLeading: Bool { ownGroup?.isLeader == true && !core.lifecycle.isStopping }

    // MARK: Jobs

    /// Sends the coordinator a request that a group's leader could not run alone.
    package func passOn(_ request: RoutedRequest, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        var batch = RequestBatch()
        batch.coordinate(request.bytes, like: request.item, tag: origin.tag)
        router.routeAdmitted(batch, to: origin.sink)
    }

    /// Queues a `coordinated` request.
    package func add(_ request: RoutedRequest, origin: Origin) {
        guard case .coordinated(let inner) = try? Request(request.bytes, from: .logged).body else {
            return origin.fail(ServiceError(.badRequest, "the request across groups cannot be decoded"))
        }
        let isOptional = Request.isOptional(request.bytes, request.item.operation)
        guard !isOptional || hasTimeToSpare else { return decline(origin) }
        guard !queue.isFull else { return origin.fail(queueIsFull) }
        let (bytes, item, map, runner) = (Array(inner), request.item, core.cluster.shardMap, core.host.programRunner)
        @Sendable func findKeys() -> (KnownKeys, Set<ShardID>) {
            var keys = bytes.withUnsafeBytes { KnownKeys($0, runner) }
            // A lock in shard 0 proves that its group still has a majority. A decision without one would leave the
            // other groups' slots locked.
            if isOptional { keys.add(.ofCoordinator) }
            return (keys, Set(keys.all.lazy.map { map.shard(of: $0.slot) }))
        }
        // A request of this size may have too many keys for one step of the home scheduler.
        guard !isOptional, bytes.count > 8 * Limit.stepKeys.value else {
            return enqueue(bytes, item, origin, findKeys(), isOptional: isOptional)
        }
        lastListing += 1
        listings[lastListing] = origin
        core.host.readers.submit { [self, home = core.home, number = lastListing] in
            let found = findKeys()
            home.execute { [self] in
                guard listings.removeValue(forKey: number) != nil else { return }
                guard !queue.isFull else { return origin.fail(queueIsFull) }
                enqueue(bytes, item, origin, found, isOptional: false)
                core.turnEnd.ask()
            }
        }
    }

    private var queueIsFull: ServiceError {
        let text = "\(queue.count) requests across groups are already waiting; try again, or reduce the load"
        return ServiceError(.overloaded, text)
    }

    private func enqueue(
        _ request: [UInt8],
        _ item: RequestBatch.Item,
        _ origin: Origin,
        _ found: (keys: KnownKeys, shards: Set<ShardID>),
        isOptional: Bool
    ) {
        let now = core.clock.monotonicNanoseconds
        var deadline = firstDeadline(of: origin)
        if isOptional { deadline = min(deadline, now + electionNanoseconds) }
        guard !isOptional || finisher.silentGroup(among: found.shards) == nil else { return decline(origin) }
        var job = Job(
            request: request,
            item: item,
            origin: origin,
            keys: found.keys,
            isOptional: isOptional,
            seed: core.host.randomness.next(),
            deadline: deadline,
            lastDeadline: now + Self.timeoutsPerJobMax * timeoutNanoseconds,
            shards: found.shards
        )
        job.runsAlone = job.hasManyKeys
        queue.add(job)
    }

    private var hasTimeToSpare: Bool {
        guard case .running(let round) = phase, round.jobs.first?.runsAlone == true else { return queue.isShort }
        return false
    }

    private func decline(_ origin: Origin) {
        counters.declinedOptionalSequences += 1
        origin.complete(.declined)
    }

    /// Ends a job that has had no effect.
    private func refuse(_ job: Job, _ error: ServiceError) {
        if job.isOptional { decline(job.origin) } else { job.origin.fail(error) }
    }

    /// Requeues the jobs of a round that was not decided; an optional sequence gets no second attempt.
    private func retry(_ jobs: [Job]) {
        queue.putBack(jobs.filter { !$0.isOptional })
        for job in jobs where job.isOptional { decline(job.origin) }
    }

    package func tick(now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        if lastRound != nil, !isLeading { lastRound = nil }
        guard !isIdle else { return }
        calls.review()
        if case .running(let round) = phase { round.review(patienceNanoseconds: electionNanoseconds, now: now) }
        if case .running(let round) = phase, now >= lastSignOfLife + timeoutNanoseconds / 8 {
            lastSignOfLife = now
            for job in round.jobs { job.origin.sendSignOfLife() }
        }
        failLateJobs(now)
    }

    private func failLateJobs(_ now: UInt64) {
        for (number, origin) in listings.ordered(by: { $0.key < $1.key }) where firstDeadline(of: origin) <= now {
            listings[number] = nil
            let text = "no worker was free for the request across groups, so nothing was done; try again"
            origin.fail(ServiceError(.overloaded, text))
        }
        for job in queue.take(where: { $0.deadline <= now }) {
            guard let group = finisher.silentGroup(among: job.shards) else {
                let text = "the request across groups did not get its locks in time, so nothing was done; try again"
                refuse(job, ServiceError(.overloaded, text))
                continue
            }
            let text = "group \(group) holds some of the keys and does not answer, so nothing was done; try again"
            refuse(job, ServiceError(.noLeader, text))
        }
    }

    private func giveBack() {
        for job in queue.take(where: { _ in true }) {
            var batch = RequestBatch()
            job.request.withUnsafeBytes { batch.coordinate($0, like: job.item, tag: job.item.tag) }
            batch.bytes.withUnsafeBytes { router.reroute($0, item: job.item, origin: job.origin) }
        }
    }

    // MARK: Rounds

    /// Starts the next round if jobs wait; called at the end of each turn, so that the turn's jobs share the round.
    package func advance() {
        assert(core.home.isCurrentOrIdle)
        guard queue.count > 0 else { return }
        guard isLeading else { return giveBack() }
        guard case .idle = phase else { return }
        guard let previous = lastRound else { return beginGeneration() }
        var inputs = RoundWork.Inputs(
            locate: core.cluster.shardLocator,
            limits: core.settings.group.atomicLimits,
            time: core.host.clock.wallMilliseconds,
            secret: core.host.randomness.next()
        )
        (inputs.hints, inputs.plantedBugs) = (hints, core.settings.plantedBugs)
        inputs.shortage = ownGroup?.diskShortage
        let work = RoundWork(inputs)
        let canRun = { [finisher] (job: Job) in finisher.silentGroup(among: job.shards) == nil }
        let now = core.clock.monotonicNanoseconds
        if exchange(&silentGroups, with: finisher.silentGroups) != silentGroups { queue.reconsiderSkipped() }
        let jobs = queue.takeRound(for: work) { $0.deadline > now && canRun($0) }
        guard !jobs.isEmpty else { return }
        let id = previous.next(withSequence: jobs.contains(where: \.isSequence))
        assert(id > newestRound, "invariant 1")
        newestRound = id
        let round = TransactionRound(id, jobs, work, core.cluster.shardMap.ranges, core.host, calls, canRun: canRun) {
            [weak self] in
            self?.ended($0, $1)
        }
        (lastRound, phase, lastSignOfLife) = (id, .running(round), now)
        round.begin()
    }

    private func beginGeneration() {
        phase = .beginning
        let command = RoundCommand(RoundID(generation: newestGeneration), .begin)
        let deadline = core.clock.monotonicNanoseconds + core.settings.leaderWaitNanoseconds
        calls.send(command, to: .ofCoordinator, repeatingUntil: deadline) { [weak self] answer in
            guard let self else { return }
            guard case .beginning = phase else { preconditionFailure("invariant 1") }
            phase = .idle
            switch answer {
            case .success(let reply): lastRound = RoundID(generation: reply.version)
            case .failure(let error) where error.code == .timeout: break
            case .failure(let error):
                for job in queue.take(where: { _ in true }) { refuse(job, error.withoutEffect) }
            }
            core.turnEnd.ask()
        }
    }

    private func ended(_ round: TransactionRound, _ ending: TransactionRound.Ending) {
        guard case .running(let running) = phase, running === round else { preconditionFailure("invariant 1") }
        phase = .idle
        core.turnEnd.ask()
        counters.passes += UInt64(round.passCount)
        counters.fetchedBytes += UInt64(round.work.fetchedBytes)
        queue.putBack(round.deferred)
        switch ending {
        case .committed(let result):
            assert(result.outcomes.count >= round.jobs.count, "invariant 3")
            counters.committedRounds += 1
            counters.jobs += UInt64(round.jobs.count)
            counters.committedOptionalSequences += UInt64(round.jobs.count(where: \.isOptional))
            hints.update(with: result.usedPages)
            return finisher.commit(round, result)
        case .givenUp(let silent):
            finisher.abort(round, silent: silent)
            var jobs = round.jobs
            // A job that has spent its time on passes may wait for a round again.
            if jobs.count == 1, round.passCount > 2 {
                jobs[0].deadline = max(jobs[0].deadline, min(nextDeadline, jobs[0].lastDeadline))
                jobs[0].origin.sendSignOfLife()
            }
            retry(jobs)
        case .isolated(let count):
            finisher.abort(round)
            if round.work.excess != nil { hints = PageHints() }
            // These jobs have spent their time on passes, so their wait for a round starts again.
            var jobs = round.jobs
            for position in 0..<count {
                (jobs[position].runsAlone, jobs[position].deadline) = (true, nextDeadline)
                jobs[position].origin.sendSignOfLife()
            }
            retry(jobs)
        case .closed(let generation):
            (lastRound, newestGeneration) = (nil, max(newestGeneration, generation))
            finisher.abort(round)
            retry(round.jobs)
        case .failed(let error, let shard):
            finisher.abort(round)
            let isAffected = { (job: Job) in shard.map(job.shards.contains) ?? true }
            retry(round.jobs.filter { !isAffected($0) })
            for job in round.jobs where isAffected(job) { refuse(job, error) }
        case .unknown(let error, let result):
            lastRound = nil
            for (job, outcome) in zip(round.jobs, result.outcomes) {
                // Keep a claim's outcome unknown even if this round wrote nothing, because an earlier attempt may have
                // popped an element.
                let isClaim = job.request.first == Operation.claim.rawValue
                job.origin.fail(outcome.hasWrites || isClaim ? error : error.withoutEffect)
            }
        }
        counters.abandonedRounds += 1
    }
}

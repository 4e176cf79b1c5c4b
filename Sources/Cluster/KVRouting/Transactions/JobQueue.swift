import DequeModule
import KVBase
import KVReplication
import KVRequests
import KVShard

/// A client's request at the coordinator.
struct Job {
    /// The request inside the `coordinated` request that `item` describes.
    let request: [UInt8]
    let item: RequestBatch.Item
    let origin: Origin
    let keys: KnownKeys
    /// Whether the job is a sequence that the groups can also run without the coordinator.
    let isOptional: Bool
    let seed: UInt64
    /// The time at which the job fails if it is waiting for a round, in monotonic nanoseconds.
    var deadline: UInt64
    /// The time at which the job fails even if its passes are still finding further keys.
    let lastDeadline: UInt64
    /// The shards that the job is known to need.
    var shards: Set<ShardID>
    /// Whether the job needs a round of its own, so that it does not keep other jobs' slots locked for long.
    var runsAlone = false
    /// Set once a round of this job alone has speculated and fetched too much.
    var forbidsSpeculation = false
    /// How often a round with this job was given up because a group did not answer.
    var setbacks = 0

    var queuedBytes: Int { min(request.count, Limits.batchBytesMax) + 64 * keys.all.count }
    /// Whether a worker must register the keys with the round; such a job runs alone.
    var hasManyKeys: Bool { !isOptional && !Limit.stepKeys.admits(keys.all.count) }
    var isSequence: Bool { request.first == Operation.sequence.rawValue }
}

/// The jobs that wait for a round, oldest first.
struct JobQueue {
    static var countMax: Int { Limit.coordinatorJobs.value }
    static var bytesMax: Int { Limit.coordinatorBytes.value }

    private var jobs: Deque<Job> = []
    /// The jobs that could not run; they are kept apart, because every turn would otherwise examine them again.
    private var skipped: [Job] = []
    private var bytes = 0

    var count: Int { jobs.count + skipped.count }
    var isFull: Bool { count >= Self.countMax || bytes >= Self.bytesMax }
    /// Whether the next round probably has room for a further job.
    var isShort: Bool { bytes <= Limit.coordinatorRoundBytes.value / 8 }

    mutating func add(_ job: Job) {
        jobs.append(job)
        bytes += job.queuedBytes
    }

    mutating func putBack(_ returned: some Collection<Job>) {
        jobs.prepend(contentsOf: returned)
        bytes += returned.reduce(0) { $0 + $1.queuedBytes }
    }

    mutating func take(where isTaken: (Job) -> Bool) -> [Job] {
        guard skipped.contains(where: isTaken) || jobs.contains(where: isTaken) else { return [] }
        var taken: [Job] = []
        for job in exchange(&skipped, with: []) {
            if isTaken(job) { taken.append(job) } else { skipped.append(job) }
        }
        for job in exchange(&jobs, with: []) {
            if isTaken(job) { taken.append(job) } else { jobs.append(job) }
        }
        bytes -= taken.reduce(0) { $0 + $1.queuedBytes }
        return taken
    }

    /// Makes the next `takeRound` examine the skipped jobs again.
    mutating func reconsiderSkipped() { jobs.prepend(contentsOf: exchange(&skipped, with: [])) }

    /// Takes the oldest jobs that can run, and registers their keys with `work` to be locked and fetched.
    ///
    /// The round itself registers those of a job with many keys. A job that cannot run is skipped until
    /// `reconsiderSkipped` is called.
    mutating func takeRound(for work: RoundWork, where canRun: (Job) -> Bool) -> [Job] {
        var taken: [Job] = []
        while let job = jobs.popFirst() {
            guard canRun(job) else {
                skipped.append(job)
                continue
            }
            guard taken.isEmpty || !job.runsAlone else {
                jobs.prepend(job)
                break
            }
            bytes -= job.queuedBytes
            if !job.hasManyKeys { work.want(job.keys) }
            taken.append(job)
            if job.runsAlone || !Limit.coordinatorRoundJobs.admits(taken.count + 1)
                || !Limit.coordinatorRoundSlots.admits(work.slotCount + 1)
            {
                break
            }
        }
        assert(count > 0 || bytes == 0, "the size of a waiting job has changed")
        return taken
    }
}

import KVBase
import KVRequests
import KVShard
import KVStorage

/// The queue of programs that wait to run at the leader.
///
/// While it has programs, the leader logs no other writes. Once the log is applied, a worker runs the programs on
/// exactly the state to which their entry will be applied. The waiting writes follow that entry, so neither kind can
/// starve the other. If no write follows, the next round continues on the same overlays without waiting for the entry.
struct LeaderExecutor {
    static let countMax = 4_096
    static let bytesMax = 64 << 20
    /// Fewer programs than this run faster than a commit, so they are not split into two rounds.
    private static let sharedRoundMin = 16

    private var waiting: [HeldRequest] = []
    private var waitingBytes = 0
    /// Garbage collection and trim entries that were held back because they would invalidate the running round.
    private var postponed: [[UInt8]] = []
    private(set) var isRunning = false
    /// The trial of the last round, while its entry is not applied.
    var lastTrial: GroupTrial<Tablet>?
    /// The number of programs in the last round; nil if the next round could not continue it.
    var lastCount: Int?
    /// The running round while its parts are being logged; it is given up if no part follows by the deadline.
    var logging: (round: ExecutorRound<Tablet>, deadline: UInt64)?

    var hasWaiting: Bool { !waiting.isEmpty }
    var holdsWrites: Bool { isRunning || hasWaiting }

    /// Queues a program, or refuses it if the queue is full.
    mutating func add(_ program: HeldRequest) {
        guard waiting.count < Self.countMax, waitingBytes + program.item.queuedBytes <= Self.bytesMax else {
            let text =
                "\(waiting.count) scripts or requests over several slots are already waiting; try again, or reduce the load"
            return program.origin.fail(ServiceError(.overloaded, text))
        }
        waiting.append(program)
        waitingBytes += program.item.queuedBytes
    }

    mutating func takeWaiting() -> [HeldRequest] {
        defer { (waiting, waitingBytes) = ([], 0) }
        return waiting
    }

    /// Whether enough programs wait to be worth a second entry in flight.
    var isWorthContinuing: Bool { waiting.count * 2 >= lastCount ?? 0 }

    /// Takes the programs for a round.
    ///
    /// If rounds can overlap, it takes half of all waiting and in-flight programs, or `sharedRoundMin` if that is more.
    /// One half can then run while the other is being committed.
    mutating func takeRound() -> [HeldRequest] {
        guard let lastCount else { return takeWaiting() }
        let busy = waiting.count + (lastTrial == nil ? 0 : lastCount)
        let taken = Array(waiting.prefix(max(Self.sharedRoundMin, (busy + 1) / 2)))
        waiting.removeFirst(taken.count)
        waitingBytes -= taken.reduce(0) { $0 + $1.item.queuedBytes }
        return taken
    }

    mutating func beginRound() { isRunning = true }

    /// Ends the round, puts the programs that did not get to run back in front, and returns the postponed entries.
    mutating func endRound(unfinished: some Collection<HeldRequest>) -> [[UInt8]] {
        (isRunning, logging) = (false, nil)
        waiting.insert(contentsOf: unfinished, at: 0)
        waitingBytes += unfinished.reduce(0) { $0 + $1.item.queuedBytes }
        defer { postponed = [] }
        return postponed
    }

    /// Abandons a round whose parts are being logged, and requeues its programs; parts alone have no effect.
    mutating func stopLogging() {
        if let round = logging?.round { postponed = endRound(unfinished: round.programs) }
    }

    /// Holds back an upkeep entry until the round ends.
    ///
    /// At most two are kept; later searches find the rows of the dropped ones again.
    mutating func postpone(_ payload: [UInt8]) { if postponed.count < 2 { postponed.append(payload) } }

    /// Fails the waiting programs whose deadline has passed, which have had no effect.
    ///
    /// A round whose parts are not logged in time is abandoned first.
    mutating func expire(at now: UInt64) {
        if let logging, logging.deadline <= now { stopLogging() }
        guard let first = waiting.first, first.origin.deadline <= now else { return }
        for program in takeWaiting() {
            if program.origin.deadline > now {
                add(program)
            } else {
                program.origin.fail(ServiceError(.overloaded, "the request did not get its turn in time; try again"))
            }
        }
    }
}

extension RequestBatch.Item {
    /// The size that a write counts for in the leader's queues; capped, so that one large write cannot fill them.
    var queuedBytes: Int { min(Int(length), Limits.batchBytesMax) }
}

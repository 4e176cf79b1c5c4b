import KVBase
import KVRequests
import KVShard
import KVStorage

/// The queue of programs that wait to run at the leader.
///
/// A worker runs a batch of programs (a round), and the leader logs their changes as one entry. Other writes are held
/// back meanwhile. They run in the next round or are logged before it, so neither programs nor writes starve.
struct LeaderExecutor {
    static var countMax: Int { Limit.executorJobs.value }
    static var bytesMax: Int { Limit.executorBytes.value }
    /// If at most this many programs are queued, they run in one round instead of being split into two.
    ///
    /// Running so few programs takes less time than a commit.
    private static let sharedRoundMin = 16

    private var waiting: [HeldRequest] = []
    private var waitingBytes = 0
    private var cold = ColdSequences()
    /// The overlays with the earlier rounds' writes, kept until the last of their entries, at `index`, is applied.
    var lastTrial: (trial: GroupTrial<Tablet>, index: LogIndex)?

    var hasWaiting: Bool { !waiting.isEmpty }
    var hasColdSequences: Bool { !cold.isEmpty }

    /// Queues a program, or refuses it if the queue is full.
    mutating func add(_ program: HeldRequest) {
        guard admit(program) else { return }
        waiting.append(program)
        waitingBytes += program.item.queuedBytes
    }

    /// Keeps a sequence until `jobCount` jobs have read its keys, and returns their ticket; nil if it was refused.
    mutating func addCold(_ sequence: HeldRequest, jobCount: Int, until deadline: UInt64 = .max) -> UInt64? {
        admit(sequence) ? cold.add(sequence, jobCount: jobCount, until: deadline) : nil
    }

    /// Queues a cold sequence if this was its last job, and returns whether it did.
    mutating func endWarmingJob(_ ticket: UInt64) -> Bool {
        guard let sequence = cold.endJob(ticket) else { return false }
        // Keep the order of the deadlines, because `expire` checks only the first.
        let position = waiting.firstIndex { $0.origin.deadline > sequence.origin.deadline } ?? waiting.count
        waiting.insert(sequence, at: position)
        waitingBytes += sequence.item.queuedBytes
        return true
    }

    /// Returns whether the queue has room for a program, and fails the program otherwise.
    private func admit(_ program: HeldRequest) -> Bool {
        let (count, bytes) = (waiting.count + cold.count, waitingBytes + cold.bytes)
        if count < Self.countMax, bytes + program.item.queuedBytes <= Self.bytesMax { return true }
        let text = "\(count) transactions and scripts are already waiting; try again, or reduce the load"
        program.origin.fail(ServiceError(.overloaded, text))
        return false
    }

    mutating func takeAll() -> [HeldRequest] { takeWaiting() + cold.take(dueBy: .max) }

    private mutating func takeWaiting() -> [HeldRequest] {
        defer { (waiting, waitingBytes) = ([], 0) }
        return waiting
    }

    /// Whether enough programs are queued to justify a new round before the previous round is synced.
    func isWorthContinuing(after lastCount: Int?) -> Bool { waiting.count * 2 >= lastCount ?? 0 }

    /// Removes the programs for the next round from the queue, and returns them.
    ///
    /// If rounds can overlap, the load is split in half, so that one half runs while the other half is being committed.
    /// The load is the number of waiting and in-flight programs. A round is never limited to fewer than
    /// `sharedRoundMin` programs.
    mutating func takeRound(after lastCount: Int?) -> [HeldRequest] {
        guard let lastCount else { return takeWaiting() }
        let busy = waiting.count + (lastTrial == nil ? 0 : lastCount)
        let countMax = max(Self.sharedRoundMin, (busy + 1) / 2)
        guard waiting.count > countMax else { return takeWaiting() }
        let taken = Array(waiting.prefix(countMax))
        waiting.removeFirst(taken.count)
        waitingBytes -= taken.reduce(0) { $0 + $1.item.queuedBytes }
        return taken
    }

    mutating func relocate(by locate: ShardLocator) {
        waiting = waiting.map { $0.relocated(by: locate) }
        cold.relocate(by: locate)
    }

    /// Requeues a round's unfinished programs at the front.
    mutating func putBack(_ unfinished: some Collection<HeldRequest>) {
        waiting.insert(contentsOf: unfinished, at: 0)
        waitingBytes += unfinished.reduce(0) { $0 + $1.item.queuedBytes }
    }

    /// Fails the queued programs whose deadline has passed; those programs have had no effect.
    mutating func expire(at now: UInt64) {
        for sequence in cold.take(dueBy: now) {
            sequence.origin.fail(ServiceError(.overloaded, "the keys were not read from the disk in time; try again"))
        }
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
    /// The size of this write, as counted against the leader's queue limits.
    ///
    /// The value is capped, so that one large write cannot fill a queue.
    var queuedBytes: Int { min(Int(length), Limits.batchBytesMax) }
}

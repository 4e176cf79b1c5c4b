import KVEnvironment

/// The virtual clock and job queue that all nodes share.
///
/// Jobs run in time order, and simultaneous jobs in submission order.
///
/// `SimulatedWorld` is not used, because its overhead would be a third of a single write's instructions. It also orders
/// simultaneous jobs at random, so any code change would alter the batches.
// SENDABLE: the program has one thread.
final class VirtualTime: Clock, @unchecked Sendable {
    struct Job {
        let thread: VirtualThread
        let body: @Sendable () -> Void
    }

    private(set) var monotonicNanoseconds: UInt64 = 1_000_000_000
    /// The thread whose job runs now.
    private(set) var current: VirtualThread?

    private var ready: [Job] = []
    private var running: [Job] = []
    /// Sorted by descending time, so the next job is at the end.
    private var waiting: [(time: UInt64, job: Job)] = []

    var wallMilliseconds: UInt64 { 1_700_000_000_000 + monotonicNanoseconds / 1_000_000 }

    func add(_ job: Job, afterNanoseconds delay: UInt64) {
        guard delay > 0 else { return ready.append(job) }
        let time = monotonicNanoseconds + delay
        waiting.insert((time, job), at: (waiting.lastIndex { $0.time > time } ?? -1) + 1)
    }

    /// Runs jobs until `condition` holds, for at most this many virtual seconds.
    /// - Returns: whether the condition holds.
    @discardableResult
    func run(seconds: UInt64 = 10, until condition: () -> Bool = { false }) -> Bool {
        let end = monotonicNanoseconds + seconds * 1_000_000_000
        while !condition() {
            if ready.isEmpty {
                guard let time = waiting.last?.time, time <= end else { return false }
                monotonicNanoseconds = time
                while waiting.last?.time == time { ready.append(waiting.removeLast().job) }
            }
            swap(&ready, &running)
            for job in running {
                current = job.thread
                job.body()
            }
            current = nil
            running.removeAll(keepingCapacity: true)
        }
        return true
    }
}

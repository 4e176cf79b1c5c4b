import KVEnvironment

/// The clock and the jobs of all nodes. Jobs run in the order of their times, and otherwise in the order given.
///
/// `SimulatedWorld` would take a third of the instructions of a single write. It also orders simultaneous jobs at
/// random, so that any change of the code would change the batches.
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
    /// The earliest job is the last.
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

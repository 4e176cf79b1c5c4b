import Glibc
package import KVEnvironment

/// A scheduler with a dedicated thread.
///
/// 1. `execute` queues the job under a mutex, and wakes the thread if it sleeps.
/// 2. The thread takes the whole queue, runs it outside the mutex, and then runs the timers that are due.
/// 3. `stop` lets queued jobs finish, drops timers and later jobs, and joins the thread.
///
/// The queue is unbounded, so callers must limit their outstanding jobs.
// SENDABLE: `gate` guards all mutable state, except `thread`, which is set in `init` and read by `stop`.
package final class ThreadScheduler: Scheduler, @unchecked Sendable {
    private let gate = ThreadGate()
    private var jobs: [@Sendable () -> Void] = []
    private var timers = TimerHeap()
    private var isStopping = false
    private var isJoined = false
    private var isSleeping = false
    private var identity: pthread_t?
    private var thread = pthread_t()

    /// Starts the thread, named `name`.
    package init(name: String) {
        thread = startThread(name) { [self] in run() }
    }

    package func execute(_ job: @escaping @Sendable () -> Void) {
        gate.lock()
        guard !isStopping else { return gate.unlock() }
        jobs.append(job)
        let sleeps = isSleeping
        // Signal only once, however many jobs arrive before the thread wakes.
        isSleeping = false
        gate.unlock()
        // Signal after unlocking, or the woken thread would immediately block on the lock.
        if sleeps { gate.signal() }
    }

    package func schedule(
        afterNanoseconds nanoseconds: UInt64,
        _ job: @escaping @Sendable () -> Void
    ) -> any ScheduledJob {
        let (deadline, overflow) = now(CLOCK_MONOTONIC).addingReportingOverflow(nanoseconds)
        let timer = ThreadTimer(deadline: overflow ? .max : deadline, job: job, owner: self)
        gate.lock()
        defer { gate.unlock() }
        guard !isStopping else { return timer }
        timers.insert(timer)
        if isSleeping { gate.signal() }
        return timer
    }

    package var isCurrent: Bool {
        gate.lock()
        defer { gate.unlock() }
        guard let identity else { return false }
        return pthread_equal(identity, pthread_self()) != 0
    }

    /// Lets the jobs given so far finish, ends the thread and waits for it.
    ///
    /// Idempotent.
    /// - Precondition: not called from a job of this scheduler.
    package func stop() {
        precondition(!isCurrent, "a scheduler cannot wait for itself")
        gate.lock()
        isStopping = true
        let isFirst = !isJoined
        isJoined = true
        gate.signal()
        gate.unlock()
        if isFirst { pthread_join(thread, nil) }
    }

    fileprivate func forget(_ timer: ThreadTimer) {
        gate.lock()
        defer { gate.unlock() }
        timer.job = nil
        timers.remove(timer)
    }

    private func run() {
        gate.lock()
        identity = pthread_self()
        var taken: [@Sendable () -> Void] = []
        while true {
            swap(&taken, &jobs)
            if !isStopping {
                let moment = timers.isEmpty ? 0 : now(CLOCK_MONOTONIC)
                while let timer = timers.popDue(at: moment) {
                    if let job = timer.job { taken.append(job) }
                    timer.job = nil
                }
            }
            if taken.isEmpty {
                if isStopping { break }
                isSleeping = true
                gate.wait(until: timers.earliest)
                isSleeping = false
                continue
            }
            gate.unlock()
            for job in taken { job() }
            taken.removeAll(keepingCapacity: true)
            gate.lock()
        }
        timers = TimerHeap()
        identity = nil
        gate.unlock()
    }
}

// SENDABLE: `job` and `heapIndex` are touched under the owner's gate only.
private final class ThreadTimer: ScheduledJob, @unchecked Sendable {
    let deadline: UInt64
    var job: (@Sendable () -> Void)?
    /// -1 if the timer is not in the heap.
    var heapIndex = -1
    var sequence: UInt64 = 0
    private weak var owner: ThreadScheduler?

    init(deadline: UInt64, job: @escaping @Sendable () -> Void, owner: ThreadScheduler) {
        self.deadline = deadline
        self.job = job
        self.owner = owner
    }

    func cancel() { owner?.forget(self) }

    func isBefore(_ other: ThreadTimer) -> Bool {
        deadline != other.deadline ? deadline < other.deadline : sequence < other.sequence
    }
}

/// A binary heap of timers, earliest first.
///
/// Timers with the same deadline fire in creation order.
private struct TimerHeap {
    private var timers: [ThreadTimer] = []
    private var nextSequence: UInt64 = 0

    var isEmpty: Bool { timers.isEmpty }
    var earliest: UInt64? { timers.first?.deadline }

    mutating func insert(_ timer: ThreadTimer) {
        timer.sequence = nextSequence
        nextSequence += 1
        timer.heapIndex = timers.count
        timers.append(timer)
        rise(timer.heapIndex)
    }

    mutating func popDue(at moment: UInt64) -> ThreadTimer? {
        guard let first = timers.first, first.deadline <= moment else { return nil }
        remove(first)
        return first
    }

    mutating func remove(_ timer: ThreadTimer) {
        let heapIndex = timer.heapIndex
        guard heapIndex >= 0 else { return }
        timer.heapIndex = -1
        let last = timers.removeLast()
        guard heapIndex < timers.count else { return }
        timers[heapIndex] = last
        last.heapIndex = heapIndex
        sink(heapIndex)
        rise(last.heapIndex)
    }

    private mutating func rise(_ start: Int) {
        var heapIndex = start
        while heapIndex > 0 {
            let parent = (heapIndex - 1) / 2
            guard timers[heapIndex].isBefore(timers[parent]) else { return }
            exchange(heapIndex, parent)
            heapIndex = parent
        }
    }

    private mutating func sink(_ start: Int) {
        var heapIndex = start
        while true {
            var least = heapIndex
            for child in [2 * heapIndex + 1, 2 * heapIndex + 2]
            where child < timers.count && timers[child].isBefore(timers[least]) {
                least = child
            }
            guard least != heapIndex else { return }
            exchange(heapIndex, least)
            heapIndex = least
        }
    }

    private mutating func exchange(_ a: Int, _ b: Int) {
        timers.swapAt(a, b)
        timers[a].heapIndex = a
        timers[b].heapIndex = b
    }
}

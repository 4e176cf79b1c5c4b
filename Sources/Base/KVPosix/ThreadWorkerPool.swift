import Glibc
import KVEnvironment

/// Threads that share one `JobQueue`.
///
/// The queue is unbounded, so callers must limit their outstanding jobs.
// SENDABLE: `gate` guards all mutable state; `threads` no longer changes once the pool is stopping.
package final class ThreadWorkerPool: WorkerPool, @unchecked Sendable {
    typealias Start = (_ name: String, _ body: @escaping @Sendable () -> Void) -> pthread_t?

    private let start: Start
    private let name: String
    private let niceness: Int32
    private let gate = ThreadGate()
    private var jobs = JobQueue<@Sendable () -> Void>()
    private var runningCount = 0
    /// How many jobs may run together; the pool keeps surplus threads, but they stay idle.
    private var runningMax = 0
    /// While all threads are busy, `submit` adds threads up to this number.
    private var grownCountMax = 0
    private var isStopping = false
    private var isJoined = false
    private var threads: [pthread_t] = []

    /// Starts `count` threads, named `NAME-0`, `NAME-1` and so on.
    ///
    /// `niceness` (0 … 19) lowers the priority of these threads only.
    /// - Precondition: `count > 0`.
    package convenience init(name: String, count: Int, niceness: Int32 = 0) {
        self.init(name: name, count: count, niceness: niceness, start: startThreadIfPossible)
    }

    /// Starts one thread, and another whenever a job would have to wait, up to `countMax` threads.
    package convenience init(name: String, growingTo countMax: Int) {
        self.init(name: name, count: 1)
        gate.lock()
        grownCountMax = countMax
        gate.unlock()
    }

    init(name: String, count: Int, niceness: Int32, start: @escaping Start) {
        precondition((0...19).contains(niceness), "niceness \(niceness) is outside 0 … 19")
        (self.name, self.niceness, self.start) = (name, niceness, start)
        guard resize(to: count) else {
            preconditionFailure(
                "cannot start \(count) \(name) threads; raise the limit on threads (TasksMax, ulimit -u)"
            )
        }
    }

    /// Changes how many jobs run together; running jobs are not interrupted.
    /// - Returns: false if the system allows too few threads. The pool then keeps its size.
    /// - Precondition: `count > 0`.
    @discardableResult
    package func resize(to count: Int) -> Bool {
        precondition(count > 0, "a pool of \(count) threads runs nothing")
        gate.lock()
        let (isComplete, added) = isStopping ? (true, []) : addThreads(upTo: count)
        if isComplete, !isStopping {
            threads += added
            runningMax = count
            gate.broadcast()
        }
        gate.unlock()
        // If the system ran out of threads, let the new ones exit, so that some remain for the rest of the process.
        if !isComplete { for thread in added { pthread_join(thread, nil) } }
        return isComplete
    }

    /// Starts the missing threads under the lock; each ends immediately unless the caller adds it to `threads`.
    private func addThreads(upTo count: Int) -> (isComplete: Bool, added: [pthread_t]) {
        var added: [pthread_t] = []
        for number in threads.count..<max(threads.count, count) {
            guard let thread = start("\(name)-\(number)", { [self] in run(as: number) }) else { return (false, added) }
            added.append(thread)
        }
        return (true, added)
    }

    package func submit(_ job: @escaping @Sendable () -> Void) { add(job, for: nil) }

    package func submit(for client: ObjectIdentifier, _ job: @escaping @Sendable () -> Void) { add(job, for: client) }

    private func add(_ job: @escaping @Sendable () -> Void, for client: ObjectIdentifier?) {
        gate.lock()
        defer { gate.unlock() }
        guard !isStopping else { return }
        jobs.append(job, for: client)
        if threads.count < grownCountMax, runningCount + jobs.count > threads.count {
            threads += addThreads(upTo: threads.count + 1).added
            runningMax = threads.count
        }
        gate.signal()
    }

    package func rest(nanoseconds: UInt64) {
        gate.lock()
        let isNeeded = isStopping || jobs.count > 0
        gate.unlock()
        if !isNeeded { usleep(UInt32(clamping: nanoseconds / 1_000)) }
    }

    /// Lets the jobs submitted so far finish, ends the threads and waits for them.
    ///
    /// Jobs submitted later are dropped. Idempotent.
    /// - Precondition: not called from a job of this pool.
    package func stop() {
        gate.lock()
        isStopping = true
        let isFirst = !isJoined
        isJoined = true
        gate.broadcast()
        gate.unlock()
        if isFirst {
            for thread in threads { pthread_join(thread, nil) }
        }
    }

    private func run(as number: Int) {
        gate.lock()
        let isKept = number < threads.count && threads[number] == pthread_self()
        gate.unlock()
        guard isKept else { return }
        // An id of 0 means the calling thread. A failure affects only performance.
        if niceness > 0 { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness) }
        var hasRun = false
        while let job = take(afterJob: hasRun) {
            job()
            hasRun = true
        }
    }

    private func take(afterJob: Bool) -> (@Sendable () -> Void)? {
        gate.lock()
        defer { gate.unlock() }
        if afterJob { runningCount -= 1 }
        while jobs.count == 0 || runningCount >= runningMax {
            // This thread may exit even if jobs are queued, because the threads that are running jobs drain the queue.
            if isStopping { return nil }
            gate.wait()
        }
        runningCount += 1
        return jobs.popFirst()
    }
}

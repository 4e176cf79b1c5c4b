import KVEnvironment

/// Runs parallel loops on dedicated threads, which are named `NAME-1`, `NAME-2` and so on.
///
/// The caller waits only for jobs that are already running, and never for a thread to wake up.
// SENDABLE: `job`, `isPending` and `runningCount` are accessed only while the `gate` lock is held.
package final class ThreadLoops: ParallelLoops, @unchecked Sendable {
    private let threads: [ThreadScheduler]
    private let gate = ThreadGate()
    private var job: (@Sendable (Int, Int) -> Void)?
    private var isPending: [Bool]
    private var runningCount = 0

    /// Starts `count - 1` threads.
    package init(name: String, count: Int) {
        threads = (1..<count).map { ThreadScheduler(name: "\(name)-\($0)") }
        isPending = Array(repeating: false, count: count)
    }

    package var count: Int { threads.count + 1 }

    package func run(_ loops: [Int], _ job: @escaping @Sendable (_ loop: Int, _ runner: Int) -> Void) {
        gate.lock()
        self.job = job
        for loop in loops { isPending[loop] = true }
        gate.unlock()
        // The caller runs the lowest loop's job itself, so that loop's thread is not woken.
        let ascending = loops.sorted()
        for loop in ascending.dropFirst() { threads[loop - 1].execute { [self] in runIfPending(loop, on: loop) } }
        for loop in ascending { runIfPending(loop, on: 0) }
        gate.lock()
        while runningCount > 0 { gate.wait() }
        self.job = nil
        gate.unlock()
    }

    /// Ends the threads and waits for them.
    package func stop() { for thread in threads { thread.stop() } }

    private func runIfPending(_ loop: Int, on runner: Int) {
        gate.lock()
        guard isPending[loop], let job else { return gate.unlock() }
        isPending[loop] = false
        runningCount += 1
        gate.unlock()
        job(loop, runner)
        gate.lock()
        runningCount -= 1
        let isLast = runningCount == 0
        gate.unlock()
        if isLast, runner != 0 { gate.signal() }
    }
}

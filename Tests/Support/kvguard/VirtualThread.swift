import KVEnvironment

/// A scheduler or a pool in virtual time, whose jobs all start after the same delay.
final class VirtualThread: Scheduler, WorkerPool {
    // SENDABLE: the program has one thread.
    private final class Timer: ScheduledJob, @unchecked Sendable {
        var job: (@Sendable () -> Void)?

        func cancel() { job = nil }
    }

    let time: VirtualTime
    private let delayNanoseconds: UInt64

    init(in time: VirtualTime, delayNanoseconds: UInt64 = 0) {
        self.time = time
        self.delayNanoseconds = delayNanoseconds
    }

    var isCurrent: Bool { time.current === self }

    func execute(_ job: @escaping @Sendable () -> Void) { execute(afterNanoseconds: delayNanoseconds, job) }

    func submit(_ job: @escaping @Sendable () -> Void) { execute(job) }

    func execute(afterNanoseconds delay: UInt64, _ job: @escaping @Sendable () -> Void) {
        time.add(VirtualTime.Job(thread: self, body: job), afterNanoseconds: delay)
    }

    func schedule(afterNanoseconds delay: UInt64, _ job: @escaping @Sendable () -> Void) -> any ScheduledJob {
        let timer = Timer()
        timer.job = job
        execute(afterNanoseconds: delay) { timer.job.take()?() }
        return timer
    }
}

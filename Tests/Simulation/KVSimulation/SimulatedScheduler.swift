package import KVEnvironment

/// A scheduler in virtual time: one job after another, in the order given.
// SENDABLE: the simulator runs in one thread.
package final class SimulatedScheduler: Scheduler, @unchecked Sendable {
    package let name: String
    /// The delay before each job starts, in virtual nanoseconds, which simulates a busy or slow thread.
    package var jobCost: () -> UInt64 = { 0 }
    package private(set) var jobCount = 0

    private let world: SimulatedWorld
    private let domain: SimulatedDomain
    private var jobs: [@Sendable () -> Void] = []
    private var isQueued = false
    private var nextJobDelay: UInt64?
    /// The virtual time at which the work that jobs have been charged for is done.
    private var busyUntil: UInt64 = 0

    init(name: String, world: SimulatedWorld, domain: SimulatedDomain) {
        self.name = name
        self.world = world
        self.domain = domain
        domain.add(self)
    }

    /// Discards all queued jobs.
    func dropJobs() { jobs = [] }

    /// Lets the next job arrive late, as if the thread that sends it had worked for that long.
    package func delayNextJob(byNanoseconds nanoseconds: UInt64) { nextJobDelay = nanoseconds }

    /// Makes the running job take longer, so that the next one starts later.
    func charge(nanoseconds: UInt64) { busyUntil = max(busyUntil, world.now) + nanoseconds }

    package func execute(_ job: @escaping @Sendable () -> Void) {
        guard domain.isAlive else { return }
        if let delay = nextJobDelay.take() {
            _ = schedule(afterNanoseconds: delay, job)
            return
        }
        jobs.append(job)
        queueIfNeeded()
    }

    package func schedule(
        afterNanoseconds nanoseconds: UInt64,
        _ job: @escaping @Sendable () -> Void
    ) -> any ScheduledJob {
        let timer = SimulatedTimer(job)
        world.push(at: world.now &+ nanoseconds) { [self] in timerFired(timer) }
        return timer
    }

    package var isCurrent: Bool { world.current === self }

    /// A test runs between jobs, and may then use any scheduler's state.
    package var isCurrentOrIdle: Bool { world.current == nil || isCurrent }

    private func timerFired(_ timer: SimulatedTimer) {
        guard !timer.isCancelled else { return }
        guard domain.admits(again: { [self] in timerFired(timer) }) else { return }
        // The timer can still be cancelled while this job is queued.
        execute { timer.run() }
    }

    private func queueIfNeeded() {
        guard !isQueued, !jobs.isEmpty else { return }
        isQueued = true
        world.push(at: world.now &+ jobCost()) { [self] in runOne() }
    }

    private func runOne() {
        guard domain.admits(again: { [self] in runOne() }) else { return }
        guard world.now >= busyUntil else { return world.push(at: busyUntil) { [self] in runOne() } }
        isQueued = false
        let job = jobs.removeFirst()
        jobCount += 1
        world.runAsCurrent(self, job)
        queueIfNeeded()
    }
}

/// A job that waits for its virtual time.
// SENDABLE: the simulator runs in one thread.
private final class SimulatedTimer: ScheduledJob, @unchecked Sendable {
    private var job: (@Sendable () -> Void)?

    init(_ job: @escaping @Sendable () -> Void) {
        self.job = job
    }

    var isCancelled: Bool { job == nil }

    func cancel() { job = nil }

    func run() {
        let job = self.job
        self.job = nil
        job?()
    }
}

/// A worker pool in virtual time, whose jobs finish in an order that the seed determines.
// SENDABLE: the simulator runs in one thread.
package final class SimulatedWorkerPool: WorkerPool, @unchecked Sendable {
    package let name: String
    /// Virtual nanoseconds that pass before each job starts.
    ///
    /// 0 unless set.
    package var jobCost: () -> UInt64 = { 0 }
    /// If set, it gets each job that is due, and the pool does not run that job.
    package var intercept: ((@escaping @Sendable () -> Void) -> Void)?

    private let world: SimulatedWorld
    private let domain: SimulatedDomain

    init(name: String, world: SimulatedWorld, domain: SimulatedDomain) {
        self.name = name
        self.world = world
        self.domain = domain
    }

    package func submit(_ job: @escaping @Sendable () -> Void) {
        world.push(at: world.now &+ jobCost()) { [self] in run(job) }
    }

    private func run(_ job: @escaping @Sendable () -> Void) {
        guard domain.admits(again: { [self] in run(job) }) else { return }
        if let intercept { return intercept(job) }
        world.runAsCurrent(self, job)
    }
}

/// A clock in virtual time that can drift and jump.
// SENDABLE: the simulator runs in one thread.
package final class SimulatedClock: Clock, @unchecked Sendable {
    private let world: SimulatedWorld
    /// The speed relative to virtual time; 1.01 gains 1 %.
    ///
    /// Changing it never moves the clock backwards.
    package var rate: Double = 1 {
        willSet { rebase() }
    }
    /// The wall time minus the time since boot; change it to make the wall clock jump.
    package var wallOffsetMilliseconds: UInt64
    /// Each reading advances the clock by this much, so that time can pass within a single job.
    package var nanosecondsPerReading: UInt64 = 0
    private var baseWorld: UInt64 = 0
    private var baseShown: UInt64

    /// Creates an accurate clock whose monotonic time is the world's time plus `boot` nanoseconds.
    package init(_ world: SimulatedWorld, boot: UInt64 = 1_000_000_000, wallMilliseconds: UInt64 = 1_700_000_000_000) {
        self.world = world
        baseShown = boot
        wallOffsetMilliseconds = wallMilliseconds
    }

    package var monotonicNanoseconds: UInt64 {
        baseShown += nanosecondsPerReading
        return baseShown + UInt64(Double(world.now - baseWorld) * rate)
    }

    package var wallMilliseconds: UInt64 { wallOffsetMilliseconds &+ monotonicNanoseconds / 1_000_000 }

    private func rebase() {
        baseShown = monotonicNanoseconds
        baseWorld = world.now
    }
}

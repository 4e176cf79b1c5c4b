/// A timer that has not fired yet.
package protocol ScheduledJob: AnyObject, Sendable {
    /// Prevents the job from running, unless it has already started.
    ///
    /// Calling this again has no effect.
    func cancel()
}

/// A serial executor: jobs never overlap, and start in the order of submission.
///
/// It is backed by a NIO event loop, a dedicated thread, or the simulator.
package protocol Scheduler: AnyObject, Sendable {
    /// Queues `job` after all earlier jobs, and never runs it inline; thread-safe.
    func execute(_ job: @escaping @Sendable () -> Void)
    /// Like `execute`, but `job` may overtake jobs that were queued with `execute`, so that no backlog delays it.
    func executeAhead(_ job: @escaping @Sendable () -> Void)
    /// Runs `job` no earlier than `nanoseconds` from now. Thread-safe.
    func schedule(afterNanoseconds nanoseconds: UInt64, _ job: @escaping @Sendable () -> Void) -> any ScheduledJob
    /// Whether the caller runs on this scheduler now.
    var isCurrent: Bool { get }
    /// Whether the caller may use this scheduler's state: it runs on the scheduler, or no job can run meanwhile.
    ///
    /// Components assert this at their entry points.
    var isCurrentOrIdle: Bool { get }
}

extension Scheduler {
    package func executeAhead(_ job: @escaping @Sendable () -> Void) { execute(job) }

    package var isCurrentOrIdle: Bool { isCurrent }

    /// Traps unless the caller runs on this scheduler.
    package func preconditionIsCurrent(_ what: StaticString = "state") {
        precondition(isCurrent, "\(what) touched outside its scheduler")
    }
}

/// A bounded pool of threads for jobs that block: block reads, flushes, compactions.
///
/// Jobs may overlap and finish in any order.
package protocol WorkerPool: AnyObject, Sendable {
    /// Runs `job` on one of the pool's threads. Thread-safe.
    func submit(_ job: @escaping @Sendable () -> Void)
    /// Like `submit`, for a job that serves a client; clients take turns, however many jobs each one has.
    func submit(for client: ObjectIdentifier, _ job: @escaping @Sendable () -> Void)
    /// Makes the calling job sleep, unless other jobs are waiting for a thread.
    func rest(nanoseconds: UInt64)
}

extension WorkerPool {
    /// The default suits a pool without a queue, and one that picks its jobs at random.
    package func submit(for client: ObjectIdentifier, _ job: @escaping @Sendable () -> Void) { submit(job) }

    /// Does nothing by default, because a pool without its own threads must not sleep.
    package func rest(nanoseconds: UInt64) {}
}

import KVEnvironment
import KVListening
import NIOCore

/// Adapts a NIO event loop to `Scheduler`, so that groups run on the same thread as that loop's connections.
///
/// SENDABLE: the only state is the event loop, which is thread-safe.
final class NIOScheduler: Scheduler, @unchecked Sendable {
    private let loop: any EventLoop

    init(_ loop: any EventLoop) {
        self.loop = loop
    }

    var isCurrent: Bool { loop.inEventLoop }

    func execute(_ job: @escaping @Sendable () -> Void) {
        loop.executeFairly(.node, job)
    }

    func executeAhead(_ job: @escaping @Sendable () -> Void) {
        loop.executeFairly(.consensus, job)
    }

    func schedule(afterNanoseconds nanoseconds: UInt64, _ job: @escaping @Sendable () -> Void) -> any ScheduledJob {
        let task = loop.scheduleTask(in: .nanoseconds(Int64(clamping: nanoseconds))) {
            // A timer never waits for the budget, because it may be the tick.
            _ = TurnBudget.beginSlice(of: .node)
            job()
        }
        return NIOScheduledJob(task)
    }
}

private final class NIOScheduledJob: ScheduledJob {
    private let task: Scheduled<Void>

    init(_ task: Scheduled<Void>) {
        self.task = task
    }

    func cancel() {
        task.cancel()
    }
}

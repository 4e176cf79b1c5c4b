import KVEnvironment
import KVListening
import NIOCore
import Synchronization

/// Adapts a NIO event loop to `Scheduler`, so that groups run on the same thread as that loop's connections.
///
/// SENDABLE: the event loop is thread-safe, and the flag is atomic.
final class NIOScheduler: Scheduler, @unchecked Sendable {
    private let loop: any EventLoop
    private let hasStarted = Atomic(false)

    init(_ loop: any EventLoop) {
        self.loop = loop
    }

    var isCurrent: Bool { loop.inEventLoop }

    /// The thread that opens a node sets up its components, before the loop runs any of them.
    var isCurrentOrIdle: Bool { isCurrent || !hasStarted.load(ordering: .relaxed) }

    /// Call it before the node starts; only the loop may use the node's state afterwards.
    func noteStart() { hasStarted.store(true, ordering: .relaxed) }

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

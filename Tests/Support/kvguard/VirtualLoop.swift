import Dispatch
import KVEnvironment
import NIOCore

/// A node's home scheduler as an event loop, so that the node and its connections share one thread as in `kvnode`.
final class VirtualLoop: EventLoop {
    private let scheduler: VirtualThread

    init(_ scheduler: VirtualThread) {
        self.scheduler = scheduler
    }

    /// Always true, because there is no other thread.
    var inEventLoop: Bool { true }

    var now: NIODeadline { .uptimeNanoseconds(scheduler.time.monotonicNanoseconds) }

    func execute(_ task: @escaping @Sendable () -> Void) { scheduler.execute(task) }

    func scheduleTask<T>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        scheduleTask(in: deadline - now, task)
    }

    func scheduleTask<T>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        let promise = makePromise(of: T.self)
        let job = scheduler.schedule(afterNanoseconds: UInt64(clamping: delay.nanoseconds)) {
            promise.assumeIsolated().completeWith(Result(catching: task))
        }
        return Scheduled(promise: promise) { job.cancel() }
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        callback(nil)
    }
}

import Dispatch
import KVEnvironment
import KVSimulation
import NIOCore

/// A simulated scheduler as an event loop of SwiftNIO.
// SENDABLE: the simulator runs in one thread.
final class SimulatedEventLoop: EventLoop, @unchecked Sendable {
    /// Fails a timer's promise if the timer is dropped, as in a crash; SwiftNIO traps if a promise is never completed.
    private final class Timer<Value>: Sendable {
        let promise: EventLoopPromise<Value>
        private let loop: SimulatedEventLoop

        init(on loop: SimulatedEventLoop) { (self.loop, promise) = (loop, loop.makePromise()) }

        deinit {
            loop.isDroppingTimer = true
            promise.fail(EventLoopError.cancelled)
            loop.isDroppingTimer = false
        }
    }

    private let scheduler: SimulatedScheduler
    private let clock: SimulatedClock
    private var isDroppingTimer = false

    init(_ scheduler: SimulatedScheduler, _ clock: SimulatedClock) { (self.scheduler, self.clock) = (scheduler, clock) }

    var inEventLoop: Bool { scheduler.isCurrent || isDroppingTimer }

    /// A test runs between jobs, and may then use the loop's connections.
    func preconditionInEventLoop(file: StaticString, line: UInt) {
        precondition(inEventLoop || scheduler.isCurrentOrIdle, file: file, line: line)
    }

    var now: NIODeadline { .uptimeNanoseconds(clock.monotonicNanoseconds) }

    func execute(_ task: @escaping @Sendable () -> Void) { scheduler.execute(task) }

    func scheduleTask<T>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        scheduleTask(in: deadline - now, task)
    }

    func scheduleTask<T>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        let timer = Timer<T>(on: self)
        let job = scheduler.schedule(afterNanoseconds: UInt64(clamping: delay.nanoseconds)) {
            timer.promise.assumeIsolated().completeWith(Result(catching: task))
        }
        return Scheduled(promise: timer.promise) { job.cancel() }
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        callback(nil)
    }
}

package import NIOCore
package import NIOPosix

/// Makes an event loop poll its sockets even while chains of tasks keep it busy.
///
/// SwiftNIO polls only when no task is left, so tasks that queue further tasks can starve all clients and peers.
/// Pausing each chain separately is not enough, because another chain would run during the pause. This class pauses all
/// chains of a loop together.
///
/// SENDABLE: each loop has its own instance, which only that loop touches.
package final class SocketTurns: @unchecked Sendable {
    /// Enables `SocketTurns` on an event loop group when passed as the group's metrics delegate.
    package struct Observer: NIOEventLoopMetricsDelegate {
        package init() {}

        /// A loop calls this just before it polls.
        package func processedTick(info: NIOEventLoopTickInfo) {
            if let turns = current.currentValue { turns.sliceEnd = nil } else { current.currentValue = SocketTurns() }
        }
    }

    private static let current = ThreadSpecificVariable<SocketTurns>()
    /// How long a loop may run tasks before it must poll its sockets again.
    private static let slice = TimeAmount.milliseconds(2)

    /// When the current time slice for tasks ends; nil if no task has run since the last poll.
    private var sliceEnd: NIODeadline?
    private var held = CircularBuffer<@Sendable () -> Void>()
    private var signal: PollSignal?

    /// The current loop's instance if tasks must wait for the next poll, or nil if a task may run now.
    ///
    /// If the result is not nil, pass the task to its `hold` method.
    package static var due: SocketTurns? {
        guard let turns = current.currentValue, !turns.held.isEmpty || turns.isSliceOver() else { return nil }
        return turns
    }

    /// Runs a task after the next poll, and after all tasks that are already held.
    package func hold(on loop: any EventLoop, _ task: @escaping @Sendable () -> Void) {
        if held.isEmpty { resumeAfterPoll(on: loop) }
        held.append(task)
    }

    private func isSliceOver() -> Bool {
        let now = NIODeadline.now()
        if let sliceEnd { return now >= sliceEnd }
        sliceEnd = now + Self.slice
        return false
    }

    private func resumeAfterPoll(on loop: any EventLoop) {
        // A weak reference would slow down the retain of this object for every task.
        signal = signal ?? PollSignal(on: loop) { Self.current.currentValue?.resume(on: loop) }
        if signal?.raise() == true { return }
        // Without a signal, a pause also lets the loop poll.
        loop.scheduleTask(in: .milliseconds(1)) { self.resume(on: loop) }
    }

    private func resume(on loop: any EventLoop) {
        while !isSliceOver(), let task = held.popFirst() { task() }
        if !held.isEmpty { resumeAfterPoll(on: loop) }
    }
}

extension EventLoop {
    /// Like `execute`, but lets the loop poll its sockets even if tasks keep queuing further tasks.
    ///
    /// Tasks submitted this way run in order.
    package func executeFairly(_ task: @escaping @Sendable () -> Void) {
        execute { if let turns = SocketTurns.due { turns.hold(on: self, task) } else { task() } }
    }
}

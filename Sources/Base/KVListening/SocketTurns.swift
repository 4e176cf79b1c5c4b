package import NIOCore
package import NIOPosix

/// Makes an event loop look at its sockets while chains of tasks keep it busy.
///
/// SwiftNIO polls only when no task is left, so tasks that queue further tasks can shut out all clients and peers. A
/// delay in each chain is not enough, because one chain works while another pauses. Here, all chains of a loop pause
/// together.
///
/// SENDABLE: each loop has its own instance, which only that loop touches.
package final class SocketTurns: @unchecked Sendable {
    /// Pass this to an event loop group; the loops of other groups never pause.
    package struct Observer: NIOEventLoopMetricsDelegate {
        package init() {}

        /// A loop calls this just before it polls.
        package func processedTick(info: NIOEventLoopTickInfo) {
            if let turns = current.currentValue { turns.sliceEnd = nil } else { current.currentValue = SocketTurns() }
        }
    }

    private static let current = ThreadSpecificVariable<SocketTurns>()
    /// How long tasks may follow each other between two polls.
    private static let slice = TimeAmount.milliseconds(2)
    private static let pauseMin = TimeAmount.microseconds(20)
    private static let pauseMax = TimeAmount.milliseconds(1)

    /// Nil if no task has run since the last poll.
    private var sliceEnd: NIODeadline?
    private var held = CircularBuffer<@Sendable () -> Void>()

    /// The instance of the caller's loop if a task must wait for the next poll; nil if the task may run now.
    package static var due: SocketTurns? {
        guard let turns = current.currentValue, !turns.held.isEmpty || turns.isSliceOver() else { return nil }
        return turns
    }

    /// Runs a task after the next poll, and after all tasks that are already held.
    package func hold(on loop: any EventLoop, _ task: @escaping @Sendable () -> Void) {
        if held.isEmpty { resume(on: loop, after: Self.pauseMin) }
        held.append(task)
    }

    private func isSliceOver() -> Bool {
        let now = NIODeadline.now()
        if let sliceEnd { return now >= sliceEnd }
        sliceEnd = now + Self.slice
        return false
    }

    private func resume(on loop: any EventLoop, after pause: TimeAmount) {
        loop.scheduleTask(in: pause) { [self] in
            // The timer can be due before the loop runs out of tasks.
            guard sliceEnd == nil else { return resume(on: loop, after: min(pause * 2, Self.pauseMax)) }
            while !isSliceOver(), let task = held.popFirst() { task() }
            if !held.isEmpty { resume(on: loop, after: Self.pauseMin) }
        }
    }
}

extension EventLoop {
    /// Like `execute`, for a task that may lead to further tasks; such tasks keep their order among themselves.
    package func executeFairly(_ task: @escaping @Sendable () -> Void) {
        execute { if let turns = SocketTurns.due { turns.hold(on: self, task) } else { task() } }
    }
}

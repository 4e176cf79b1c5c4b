package import NIOCore
package import NIOPosix

/// Limits the time that an event loop spends on one kind of work before it serves the others.
///
/// A *turn* lasts from one poll of the sockets to the next. Each kind of `TurnWork` gets a *slice* of it. Work that does
/// not fit waits for the next turn, in a queue of its own kind, so that a flood of one kind delays no other kind.
/// See "The turn budget" in docs/design/fairness.md.
///
/// SENDABLE: each loop has its own instance, which only that loop touches.
package final class TurnBudget: @unchecked Sendable {
    package typealias Task = @Sendable () -> Void

    /// Gives each loop of a group a budget, when passed as the group's metrics delegate.
    package struct Observer: NIOEventLoopMetricsDelegate {
        package init() {}

        /// A loop calls this just before it polls.
        package func processedTick(info: NIOEventLoopTickInfo) { TurnBudget.made().endTurn() }
    }

    /// The time for a loop over many connections, which must stop when it is over, and continue in a later task.
    package struct Slice {
        /// On a loop without a budget, such as a simulated one, a slice lasts this many steps.
        private static var stepsMax: Int { 256 }

        fileprivate let end: NIODeadline?
        private var steps = 0

        fileprivate init(end: NIODeadline?) { self.end = end }

        /// Counts a step that was done, and returns whether another may follow.
        package mutating func hasRoom() -> Bool {
            if let end { return NIODeadline.now() < end }
            steps += 1
            return steps < Self.stepsMax
        }
    }

    private static let ofThread = ThreadSpecificVariable<TurnBudget>()
    private static var sliceTime: TimeAmount { .milliseconds(2) }

    /// When the slice ends that all tasks share until they are held; nil if no task has run in this turn.
    private var sharedEnd: NIODeadline?
    /// The waiting tasks of each kind of work.
    private var held = TurnWork.allCases.map { _ in CircularBuffer<Task>() }
    private var signal: PollSignal?
    private var isResumeAsked = false
    private var meter: TurnMeter?

    private static func made() -> TurnBudget {
        if let budget = ofThread.currentValue { return budget }
        let budget = TurnBudget()
        ofThread.currentValue = budget
        return budget
    }

    // MARK: Sharing a turn

    /// Begins a slice of the current loop's turn.
    package static func beginSlice(of work: TurnWork) -> Slice {
        Slice(end: ofThread.currentValue.map { $0.begin(work) + sliceTime })
    }

    /// Returns nil if a task may run now; otherwise pass the task to `hold` of the result.
    package static func holding(_ work: TurnWork) -> TurnBudget? {
        guard let budget = ofThread.currentValue else { return nil }
        guard budget.held[work.rawValue].isEmpty else { return budget }
        let now = budget.begin(work)
        if let end = budget.sharedEnd { return now < end ? nil : budget }
        budget.sharedEnd = now + sliceTime
        return nil
    }

    /// Runs a task after the next poll, and after all held tasks of the same kind.
    package func hold(_ work: TurnWork, on loop: any EventLoop, _ task: @escaping Task) {
        held[work.rawValue].append(task)
        resumeAfterPoll(on: loop)
    }

    private func resumeAfterPoll(on loop: any EventLoop) {
        guard !isResumeAsked else { return }
        isResumeAsked = true
        // A weak reference would slow down the retain of this object for every task.
        signal = signal ?? PollSignal(on: loop) { Self.ofThread.currentValue?.resume(on: loop) }
        if signal?.raise() == true { return }
        // Without a signal, a pause also lets the loop poll.
        loop.scheduleTask(in: .milliseconds(1)) { self.resume(on: loop) }
    }

    private func resume(on loop: any EventLoop) {
        isResumeAsked = false
        for work in TurnWork.allCases where !held[work.rawValue].isEmpty {
            var slice = Self.beginSlice(of: work)
            while let task = held[work.rawValue].popFirst() {
                task()
                guard slice.hasRoom() else { break }
            }
        }
        if held.contains(where: { !$0.isEmpty }) { resumeAfterPoll(on: loop) }
    }

    // MARK: Measuring

    /// Passes the long turns of the current loop to `report`, which runs on that loop.
    package static func measureTurns(_ report: @escaping (MeasuredTurn) -> Void) { made().meter = TurnMeter(report) }

    /// Names a command that may explain a long turn.
    package static func noteLongCommand(_ name: String) { ofThread.currentValue?.meter?.command = name }

    private func begin(_ work: TurnWork) -> NIODeadline {
        let now = NIODeadline.now()
        meter?.begin(work, at: now)
        return now
    }

    private func endTurn() {
        sharedEnd = nil
        meter?.endTurn(at: .now())
    }
}

extension EventLoop {
    /// Like `execute`, but within the loop's `TurnBudget`; tasks of one kind run in order.
    package func executeFairly(_ work: TurnWork = .replies, _ task: @escaping TurnBudget.Task) {
        execute { if let budget = TurnBudget.holding(work) { budget.hold(work, on: self, task) } else { task() } }
    }
}

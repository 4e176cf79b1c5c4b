import Glibc
import NIOCore

/// One turn of an event loop.
package struct MeasuredTurn: Equatable, Sendable {
    /// The thread's processor time, which may include a few milliseconds of the short turns before this one.
    package let nanoseconds: UInt64
    /// The work that took most of the turn.
    package let cause: TurnWork
    /// The last long command that ran in the turn, if any.
    package let command: String?

    package init(nanoseconds: UInt64, cause: TurnWork, command: String? = nil) {
        (self.nanoseconds, self.cause, self.command) = (nanoseconds, cause, command)
    }
}

/// Measures the turns of the thread that created it.
final class TurnMeter {
    /// Reading the processor time is a system call, so short turns share one reading.
    private static let readingInterval = TimeAmount.milliseconds(2)

    var command: String?
    private let report: (MeasuredTurn) -> Void
    /// The time of each kind of work since the last reading.
    private var spent = TurnWork.allCases.map { _ in TimeAmount.zero }
    private var running: (work: TurnWork, since: NIODeadline)?
    private var reading = (nanoseconds: processorNanoseconds(), at: NIODeadline.now())

    init(_ report: @escaping (MeasuredTurn) -> Void) { self.report = report }

    func begin(_ work: TurnWork?, at now: NIODeadline) {
        if let running { spent[running.work.rawValue] += now - running.since }
        running = work.map { ($0, now) }
    }

    func endTurn(at now: NIODeadline) {
        begin(nil, at: now)
        guard now - reading.at >= Self.readingInterval else { return }
        let before = exchange(&reading, with: (processorNanoseconds(), now))
        var cause = TurnWork.node
        for work in TurnWork.allCases where spent[work.rawValue] > spent[cause.rawValue] { cause = work }
        for index in spent.indices { spent[index] = .zero }
        let nanoseconds = reading.nanoseconds - before.nanoseconds
        report(MeasuredTurn(nanoseconds: nanoseconds, cause: cause, command: command.take()))
    }
}

private func processorNanoseconds() -> UInt64 {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

package import KVEnvironment

/// Runs one job at the end of a scheduler's current turn, however often it is requested.
///
/// This batches the input of many connections into one proposal, one read round and one frame per peer.
///
/// SENDABLE: touched on its scheduler only; `job` is set once before use.
package final class TurnEnd: @unchecked Sendable {
    /// The number of turns that may run back to back before a pause.
    static let successiveMax = 8
    /// How long to pause after `successiveMax` consecutive turns.
    ///
    /// The pause is needed because an event loop polls its sockets only when it has no jobs.
    static let pauseNanoseconds: UInt64 = 20_000

    private let scheduler: any Scheduler
    private var isAsked = false
    private var isRunning = false
    /// How many times in a row the job has rescheduled itself.
    private var successive = 0
    private var job: (() -> Void)?

    package init(_ scheduler: any Scheduler) {
        self.scheduler = scheduler
    }

    package func onEnd(_ job: @escaping () -> Void) {
        self.job = job
    }

    /// Schedules the job to run after the events that are already queued, unless they are a backlog.
    ///
    /// If the job keeps rescheduling itself, it is occasionally delayed so that the event loop can poll its sockets.
    package func ask() {
        guard !isAsked else { return }
        isAsked = true
        if !isRunning { scheduler.executeAhead(run) }
    }

    @Sendable private func run() {
        isAsked = false
        isRunning = true
        job?()
        isRunning = false
        successive = isAsked ? successive + 1 : 0
        guard isAsked else { return }
        if successive % Self.successiveMax == 0 {
            // Start the timer only after the job has finished. Otherwise the timer could expire before the loop gets to
            // poll its sockets.
            _ = scheduler.schedule(afterNanoseconds: Self.pauseNanoseconds, run)
        } else {
            scheduler.executeAhead(run)
        }
    }

    /// Prevents further runs of the job.
    package func stop() {
        job = nil
    }
}

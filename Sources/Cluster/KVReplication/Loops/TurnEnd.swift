package import KVEnvironment

/// Runs one job at the end of the current turn of a scheduler, however often it is asked for: what many connections brought
/// in one turn becomes one proposal, one read round and one frame a peer.
///
/// SENDABLE: touched on its scheduler only; `job` is set once before use.
package final class TurnEnd: @unchecked Sendable {
    /// So many turns in a row may follow one another at once.
    static let successiveMax = 8
    /// How long a scheduler then has nothing to run, in nanoseconds: an event loop hears its sockets only when no job is left.
    static let pauseNanoseconds: UInt64 = 20_000

    private let scheduler: any Scheduler
    private var isAsked = false
    private var isRunning = false
    /// How many turns followed because the one before had asked.
    private var successive = 0
    private var job: (() -> Void)?

    /// Ends the turns of `scheduler`.
    package init(_ scheduler: any Scheduler) {
        self.scheduler = scheduler
    }

    /// Sets what runs.
    package func onEnd(_ job: @escaping () -> Void) {
        self.job = job
    }

    /// The job will run after the events that are already queued; where it asks for itself again and again, after what others sent, too.
    package func ask() {
        guard !isAsked else { return }
        isAsked = true
        if !isRunning { scheduler.execute(run) }
    }

    @Sendable private func run() {
        isAsked = false
        isRunning = true
        job?()
        isRunning = false
        successive = isAsked ? successive + 1 : 0
        guard isAsked else { return }
        if successive % Self.successiveMax == 0 {
            // The last act of the turn, or it would be due before the loop looks at its sockets.
            _ = scheduler.schedule(afterNanoseconds: Self.pauseNanoseconds, run)
        } else {
            scheduler.execute(run)
        }
    }

    /// Nothing runs any more.
    package func stop() {
        job = nil
    }
}

package import KVBase
package import KVEnvironment

/// Applies entries and looks up keys for a node's groups in parallel, on several event loops.
///
/// Each round has three steps. The home scheduler picks each group's next job. The loops run the jobs in parallel, and
/// each job touches only its own group's tablets. The home scheduler then answers the callers. It does nothing else in
/// between, so no other code can see a group in the middle of a job.
///
/// Home scheduler only.
package final class GroupLoops {
    /// How many jobs one loop has run, and how long they took.
    package struct Counters: Sendable, Equatable {
        package var jobs: UInt64 = 0
        package var busyNanoseconds: UInt64 = 0

        package init() {}
    }

    /// The usual threshold for running work in parallel.
    ///
    /// Waking a thread costs about as much as applying this many bytes of log entries.
    package static let usualWorkMin = 1_024

    /// The counters, indexed by loop.
    package private(set) var counters: [Counters]
    private let threads: any ParallelLoops
    private let clock: any Clock
    private let workMin: Int
    private var balance: LoopBalance

    /// Creates the loops with `workMin` as the threshold for parallel execution.
    ///
    /// Work runs in parallel only if at least two loops or two groups each have that many bytes of work.
    package init(_ threads: any ParallelLoops, clock: any Clock, workMin: Int) {
        self.threads = threads
        self.clock = clock
        self.workMin = workMin
        balance = LoopBalance(loopCount: threads.count)
        counters = Array(repeating: Counters(), count: threads.count)
    }

    /// The loop of a group; nil until the group has had work.
    package func loop(of group: GroupID) -> Int? { balance.currentLoop(of: group) }

    /// Runs the groups' pending work in parallel, if there is enough of it.
    ///
    /// The caller must then call `GroupReplica.apply` on each group to finish the remaining work.
    package func work(for groups: [GroupReplica]) {
        guard groups.count > 1 else { return }
        while runRound(groups, work: \.entryWork, begin: { $0.beginEntryJob() }) {}
        _ = runRound(groups, work: \.readWork, begin: { $0.beginReadJob() })
    }

    /// Moves a group to another loop if the load is uneven; call it about once a second.
    package func rebalance(_ groups: [GroupReplica]) { balance.endPeriod(keeping: Set(groups.map(\.id))) }

    /// Runs one round of the groups' jobs on the event loops.
    ///
    /// Returns false, and runs nothing, if there is too little work to justify a round.
    private func runRound(
        _ groups: [GroupReplica],
        work: (GroupReplica) -> Int,
        begin: (GroupReplica) -> LoopJob?
    ) -> Bool {
        var due: [(group: GroupReplica, work: Int)] = []
        for group in groups { if case let amount = work(group), amount > 0 { due.append((group, amount)) } }
        guard due.count > 1 else { return false }
        var workByLoop = Array(repeating: 0, count: threads.count)
        for (group, amount) in due { workByLoop[balance.loop(of: group.id)] += amount }
        let isWorthWaking = workByLoop.count { $0 >= workMin } > 1
        guard isWorthWaking || due.count(where: { $0.work >= workMin }) > 1 else { return false }

        // Run the jobs even if all busy groups share one loop. `LoopBalance` needs their measured load to spread them
        // over the loops.
        let jobs = due.compactMap { group, _ in
            begin(group).map { (job: $0, group: group.id, loop: balance.loop(of: group.id)) }
        }
        threads.run(workByLoop.indices.filter { workByLoop[$0] > 0 }) { [clock] loop, runner in
            for seated in jobs where seated.loop == loop { seated.job.run(on: runner, clock) }
        }
        for (job, group, _) in jobs {
            balance.note(group, workedFor: job.nanoseconds)
            counters[job.runner].jobs += 1
            counters[job.runner].busyNanoseconds += job.nanoseconds
            job.finish()
        }
        return !jobs.isEmpty
    }
}

/// The work that one group runs on its event loop in one parallel round.
// SENDABLE: one event loop runs the job while the home scheduler waits. At all other times, only the home scheduler
// uses the job.
final class LoopJob: @unchecked Sendable {
    /// Runs on the home scheduler, after all jobs of the round.
    let finish: () -> Void
    private(set) var runner = 0
    private(set) var nanoseconds: UInt64 = 0
    private let work: () -> Void

    init(work: @escaping () -> Void, finish: @escaping () -> Void) {
        self.work = work
        self.finish = finish
    }

    func run(on runner: Int, _ clock: any Clock) {
        let began = clock.monotonicNanoseconds
        work()
        self.runner = runner
        nanoseconds = clock.monotonicNanoseconds - began
    }
}

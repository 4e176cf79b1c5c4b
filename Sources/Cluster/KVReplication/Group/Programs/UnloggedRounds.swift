import DequeModule
import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

/// The leader executor's rounds that changed nothing, and wait like reads instead of logging an entry.
///
/// A round is answered once a majority has confirmed the leader, and the entries that the round saw are applied. Those
/// entries can be overwritten in a later term, so the rounds belong to one term.
struct UnloggedRounds {
    struct Round {
        /// Identifies the request for a read index.
        let context: UInt64
        /// The last entry whose changes the round saw.
        let seenIndex: LogIndex
        var jobs: [(program: HeldRequest, outcome: ExecutorOutcome)]
        var isConfirmed = false
    }

    private var rounds: Deque<Round> = []

    var isEmpty: Bool { rounds.isEmpty }

    mutating func add(_ round: Round) { rounds.append(round) }

    /// Notes that a majority has confirmed a read index; other readers' contexts are ignored.
    mutating func confirm(_ context: UInt64) {
        guard let position = rounds.firstIndex(where: { $0.context == context }) else { return }
        rounds[position].isConfirmed = true
    }

    mutating func takeReady(applied: LogIndex) -> Round? {
        guard let first = rounds.first, first.isConfirmed, first.seenIndex <= applied else { return nil }
        return rounds.removeFirst()
    }

    /// Removes and returns the programs whose deadline is at most `time`.
    mutating func take(dueBy time: UInt64) -> [HeldRequest] {
        var due: [HeldRequest] = []
        for position in rounds.indices {
            due += rounds[position].jobs.lazy.map { $0.program }.filter { $0.origin.deadline <= time }
            rounds[position].jobs.removeAll { $0.program.origin.deadline <= time }
        }
        if !due.isEmpty { rounds.removeAll { $0.jobs.isEmpty } }
        return due
    }
}

extension LeaderTerm {
    /// Lets a round wait for a read index; returns false if the round must log its entry instead.
    func awaitReadIndex(for round: ExecutorRound, in group: GroupReplica) -> Bool {
        let bugs = group.settings.plantedBugs
        guard round.changesNothing else { return false }
        // Without an entry that records the time, a later leader could return a key that this round found expired.
        guard !round.trial.mayHaveSeenExpiry(after: group.lastLoggedTime) || bugs.contains(.leavesExpiryUnlogged) else {
            return false
        }
        let jobs = zip(round.programs, round.outcomes).filter { $1.isFinal }.map { (program: $0, outcome: $1) }
        guard !jobs.isEmpty else { return false }
        let context = group.reads.makeContext()
        group.catchUp()
        // The Raft core refuses if too many reads are waiting.
        guard group.isLeader, (try? group.core.readIndex(context: context)) != nil else { return false }
        let seenIndex = bugs.contains(.answersFromUncommittedRound) ? 0 : round.stamp.index - 1
        unloggedRounds.add(UnloggedRounds.Round(context: context, seenIndex: seenIndex, jobs: jobs))
        group.counters.programs += UInt64(jobs.count)
        group.counters.unloggedPrograms += UInt64(jobs.count)
        return true
    }

    func answerUnloggedRounds(in group: GroupReplica) {
        guard group.isLeader, group.term == number else { return }
        while let round = unloggedRounds.takeReady(applied: group.appliedIndex) {
            for job in round.jobs { job.outcome.deliver() }
        }
    }

    func expireUnloggedRounds(at now: UInt64) {
        for program in unloggedRounds.take(dueBy: now) {
            program.origin.fail(
                ServiceError(.timeout, "the read was not confirmed in time, and nothing was changed; try again")
            )
        }
    }
}

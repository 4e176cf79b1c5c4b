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
        /// When the read index was requested, in monotonic nanoseconds.
        let began: UInt64
        var isConfirmed = false
    }

    private static let countMax = 32

    private var rounds: Deque<Round> = []

    var isEmpty: Bool { rounds.isEmpty }
    /// Whether the executor must pause, because each waiting round holds its requests and replies.
    var isFull: Bool { rounds.count >= Self.countMax }

    mutating func add(_ round: Round) { rounds.append(round) }

    /// Notes a confirmed read index, and returns when it was requested; nil if `context` is another reader's.
    mutating func confirm(_ context: UInt64) -> UInt64? {
        guard let position = rounds.firstIndex(where: { $0.context == context }) else { return nil }
        rounds[position].isConfirmed = true
        return rounds[position].began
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
        // The Raft core refuses if too many reads are waiting.
        guard (try? group.requestReadIndex(context)) != nil else { return false }
        let seenIndex = bugs.contains(.answersFromUncommittedRound) ? 0 : round.stamp.index - 1
        let now = group.host.clock.monotonicNanoseconds
        unloggedRounds.add(UnloggedRounds.Round(context: context, seenIndex: seenIndex, jobs: jobs, began: now))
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

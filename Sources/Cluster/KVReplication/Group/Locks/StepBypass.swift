import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

/// Keeps a slow round of the leader executor from delaying the coordinator, whose locks would delay other groups.
///
/// The executor holds back all of the group's writes. Once its round is slow, the coordinator's steps stop waiting:
/// decisions are logged ahead of the round, and locks are refused. See docs/design/transactions.md.
struct StepBypass {
    /// How long a round of the executor may hold back the coordinator's steps.
    private static let patienceNanoseconds: UInt64 = 20_000_000

    let term: LeaderTerm
    let group: GroupReplica

    /// Logs or refuses the waiting steps if the executor's round is slow; call it in every turn while that round runs.
    func advance() {
        guard let round = group.executorWorker.round else { return }
        let now = group.host.clock.monotonicNanoseconds
        let duration = now - round.began
        guard duration >= Self.patienceNanoseconds else { return }
        var hasRefused = false
        if group.executorWorker.hasNewSteps {
            hasRefused = refuseLocks()
            if logDecisions(aheadOf: round) { group.executorWorker.hasNewSteps = false }
        }
        group.executorWorker.pause.noteSlowRound(lasting: duration, hasRefused: hasRefused, now: now, group.settings)
    }

    /// Refuses the steps that a round needs before its decision; returns whether there were any.
    private func refuseLocks() -> Bool {
        let refused =
            term.locks.queue.takeFirstLocks()
            + term.proposals.takeSteps {
                switch RoundCommand(request: $0)?.step {
                case .lock, .part: true
                default: false
                }
            }
        for step in refused { step.origin.complete(Reply(.conditionFailed, integer: RoundCommand.busyMark)) }
        return !refused.isEmpty
    }

    /// Logs the steps that only close rounds; returns false if that is not possible now.
    ///
    /// They change no key, and their entry does not advance the time. The executor's results therefore stay valid.
    private func logDecisions(aheadOf round: ExecutorRound) -> Bool {
        let isLogging = round.loggingDeadline != nil
        // The final entry of a large write waits until the log is committed, so further entries could starve it.
        guard term.takesWrites(in: group), !isLogging || round.parted?.hasParts == true else { return false }
        let steps = term.proposals.takeSteps {
            switch RoundCommand(request: $0)?.step {
            case .begin, .decide, .resolve: true
            default: false
            }
        }
        guard isLogging || steps.isEmpty || round.admitOvertaking() else {
            // The worker has just ended, so the steps are about to be proposed as usual.
            for step in steps { step.withRequest { term.proposals.add(step: $0, origin: step.origin) } }
            return true
        }
        for step in steps {
            var filled = Proposals.Filling(isOfRounds: true)
            step.withRequest { filled.add($0, origin: step.origin) }
            // The step does not count toward the limit on pending bytes.
            filled.bytes = 0
            guard (try? group.propose(filled.entry.payload, for: filled, time: round.entryTime(in: group))) != nil
            else {
                step.origin.fail(LeaderTerm.logIsFull)
                continue
            }
            round.overtakenCount += 1
        }
        return true
    }
}

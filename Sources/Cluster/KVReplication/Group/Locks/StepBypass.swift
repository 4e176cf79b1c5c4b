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
    struct State {
        /// The executor's latest round, and when it began in monotonic nanoseconds.
        fileprivate weak var round: ExecutorRound?
        fileprivate var began: UInt64 = 0
        /// Whether a step has arrived since the waiting steps were last examined.
        var hasNewSteps = false
        var pause = ExecutorPause()

        mutating func note(_ round: ExecutorRound, beginningAt now: UInt64) {
            (self.round, began) = (round, now)
        }
    }

    /// How long a round of the executor may hold back the coordinator's steps.
    private static let patienceNanoseconds: UInt64 = 20_000_000

    let group: GroupReplica

    /// Logs or refuses the waiting steps if the executor's round is slow; call it in every turn while that round runs.
    func advance() {
        let now = group.host.clock.monotonicNanoseconds
        let duration = now - group.locks.bypass.began
        guard duration >= Self.patienceNanoseconds, let round = group.locks.bypass.round else { return }
        var hasRefused = false
        if group.locks.bypass.hasNewSteps {
            hasRefused = refuseLocks()
            if logDecisions(aheadOf: round) { group.locks.bypass.hasNewSteps = false }
        }
        group.locks.bypass.pause.noteSlowRound(lasting: duration, hasRefused: hasRefused, now: now, group.settings)
    }

    /// Refuses the steps that a round needs before its decision; returns whether there were any.
    private func refuseLocks() -> Bool {
        let refused =
            group.locks.queue.takeFirstLocks()
            + group.proposals.takeSteps {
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
        let isLogging = group.executor.logging != nil
        // The final entry of a large write waits until the log is committed, so further entries could starve it.
        guard group.takesWrites, !isLogging || round.parted?.hasParts == true else { return false }
        let steps = group.proposals.takeSteps {
            switch RoundCommand(request: $0)?.step {
            case .begin, .decide, .resolve: true
            default: false
            }
        }
        guard isLogging || steps.isEmpty || round.admitOvertaking() else {
            // The worker has just ended, so the steps are about to be proposed as usual.
            for step in steps { step.withRequest { group.proposals.add(step: $0, origin: step.origin) } }
            return true
        }
        for step in steps {
            var filled = Proposals.Filling(isOfRounds: true)
            step.withRequest { filled.add($0, origin: step.origin) }
            // `takeSteps` has already subtracted the step from the pending bytes.
            filled.bytes = 0
            let time = max(round.stamp.time, group.core.log.lastTime)
            guard let proposed = try? group.propose(.commands, filled.entry.payload, time: time) else {
                step.origin.fail(GroupReplica.logIsFull)
                continue
            }
            group.proposals.wait(filled, index: proposed.index, term: proposed.term)
            round.overtakenCount += 1
        }
        return true
    }
}

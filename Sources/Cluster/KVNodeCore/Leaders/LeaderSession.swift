package import KVBase
import KVEnvironment
package import KVRequests

/// Routes the calls of one long-running command, such as BLPOP, to the leaders of the groups involved.
///
/// Such a command may wait forever, but the router's queues limit both the number of requests and how long they wait.
/// So the command gets its own session, which finds the leaders, notices leader changes, and paces the retries.
///
/// SENDABLE: touched on the home scheduler only.
package final class LeaderSession: @unchecked Sendable {
    package typealias Question = (topic: PeerTopic, payload: [UInt8], timeoutNanoseconds: UInt64)
    /// Restarts the command if the error is nil, and fails the command otherwise.
    package typealias Retry = @Sendable (ServiceError?) -> Void

    package static let retryNanoseconds: UInt64 = 50_000_000

    private let leaders: LeaderDirectory
    private let calls: PeerCalls
    private let home: any Scheduler
    private let clock: any Clock
    /// The deadline on the monotonic clock, in nanoseconds.
    private let deadline: UInt64
    /// The minimum time for which a failing call is retried, even if the command's deadline has passed.
    private let patienceNanoseconds: UInt64

    /// The number of the command's current step.
    ///
    /// Answers and timers that belong to earlier steps are ignored.
    package private(set) var step: UInt64 = 0
    /// The leaders that have not answered yet, or that may still keep state for the command.
    private var asked: [GroupID: (leader: NodeID, isOpen: Bool)] = [:]
    /// When the current series of retries began, in monotonic nanoseconds.
    private var failingSince: UInt64?

    package init(
        _ leaders: LeaderDirectory,
        _ calls: PeerCalls,
        _ environment: NodeEnvironment,
        deadline: UInt64,
        patienceNanoseconds: UInt64
    ) {
        (self.leaders, self.calls, home, clock) = (leaders, calls, environment.home, environment.clock)
        (self.deadline, self.patienceNanoseconds) = (deadline, patienceNanoseconds)
    }

    /// Whether a call is still waiting for a node that has since been replaced as leader.
    package var awaitsFormerLeader: Bool {
        asked.contains { group, call in call.isOpen && (leaders.leader(of: group) ?? call.leader) != call.leader }
    }

    package func beginStep() { step += 1 }

    /// Calls a group's leader, or schedules a retry if no leader is reachable.
    ///
    /// The `question` closure builds the request, and runs only if there is a leader. If it returns nil, nothing is
    /// sent.
    package func call(
        leaderOf group: GroupID,
        orRetry retry: @escaping Retry,
        question: () -> Question?,
        answered: @escaping CallCompletion
    ) {
        assert(home.isCurrentOrIdle)
        guard let leader = leaders.reachableLeader(of: group) else {
            return fail(with: noLeaderError(of: group), orRetry: retry)
        }
        guard let (topic, payload, timeout) = question() else { return }
        asked[group] = (leader, true)
        calls.call(leader, topic, payload, timeoutNanoseconds: timeout) { [self, step] result in
            if step == self.step { answered(result) }
        }
    }

    /// Records that a leader has answered; if `keepsState` is set, `tellLeaders` will still notify that leader.
    package func noteServed(by group: GroupID, keepsState: Bool) {
        assert(home.isCurrentOrIdle)
        if keepsState { asked[group]?.isOpen = false } else { asked[group] = nil }
        failingSince = nil
    }

    /// Schedules a retry after the called node has answered that it is not the leader for these keys.
    package func noteRefused(by group: GroupID, retry: @escaping Retry) {
        assert(home.isCurrentOrIdle)
        asked[group] = nil
        let text = "no leader of group \(group) took the command in time; try again"
        fail(with: ServiceError(.moving, text), orRetry: retry)
    }

    /// Sends a notice to each leader that has an open call or keeps state for the command.
    package func tellLeaders(_ topic: PeerTopic, payload: (GroupID) -> [UInt8]) {
        assert(home.isCurrentOrIdle)
        for (group, call) in asked.ordered(by: { $0.key < $1.key }) { calls.tell(call.leader, topic, payload(group)) }
    }

    /// Forgets which leaders were contacted, and clears the record of failures.
    package func reset() { (asked, failingSince) = ([:], nil) }

    /// Runs a job after the retry interval, unless another step has begun by then.
    package func later(_ job: @escaping @Sendable () -> Void) {
        assert(home.isCurrentOrIdle)
        _ = home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self, step] in
            if step == self.step { job() }
        }
    }

    package func noLeaderError(of group: GroupID) -> ServiceError { leaders.noLeaderError(of: group) }

    private func fail(with error: ServiceError, orRetry retry: @escaping Retry) {
        beginStep()
        let now = clock.monotonicNanoseconds
        let began = failingSince ?? now
        failingSince = began
        guard now < deadline || now - began < patienceNanoseconds else { return retry(error) }
        later { retry(nil) }
    }
}

import KVRequests
import KVShard
import KVStorage

struct ExecutorOutcome {
    let origin: Origin
    let answer: Result<OwnedReply, ServiceError>
    let afterCommit: [@Sendable () -> Void]
    /// Set if the request had no effect, and must wait for a lock or go to the coordinator.
    let obstacle: GroupTrial<Tablet>.Obstacle?
    let changesNothing: Bool
    /// Whether `answer` is the request's reply, once the round is committed or confirmed.
    private(set) var isFinal = false

    init(
        origin: Origin,
        answer: Result<OwnedReply, ServiceError>,
        afterCommit: [@Sendable () -> Void],
        obstacle: GroupTrial<Tablet>.Obstacle?,
        changesNothing: Bool,
        isEmptySequence: Bool
    ) {
        (self.origin, self.answer, self.afterCommit) = (origin, answer, afterCommit)
        (self.obstacle, self.changesNothing) = (obstacle, changesNothing)
        isFinal = obstacle == nil && !isMoving && lackOfRoom == nil && !isEmptySequence
    }

    init(ofPlainWrite answer: Result<OwnedReply, ServiceError>, origin: Origin) {
        (self.origin, self.answer, afterCommit, obstacle) = (origin, answer, [], nil)
        (changesNothing, isFinal) = (false, true)
    }

    /// Whether the request needs a shard that is moving; if so, it had no effect and must be routed again.
    var isMoving: Bool { if case .failure(let error) = answer { error.code == .moving } else { false } }

    /// The error of a request that needs more disk space; it is not logged, because that would take space too.
    var lackOfRoom: ServiceError? {
        if case .failure(let error) = answer, error.code == .diskFull { error } else { nil }
    }

    /// Answers the caller, given the reply to the request's placeholder in the entry.
    fileprivate func deliver(after reply: borrowing Reply, on host: GroupHost) {
        if changesNothing, let error = reply.error { return origin.fail(error.withoutEffect) }
        guard reply.outcome == .done else { return origin.complete(reply) }
        guard !afterCommit.isEmpty, case .success(let owned) = answer else { return deliver() }
        host.answerAfter(afterCommit) { [origin] in owned.lend { origin.complete($0) } }
    }

    /// - Precondition: a successful request has no `afterCommit` actions.
    func deliver() {
        switch answer {
        case .failure(let error): origin.fail(error)
        case .success(let owned): owned.lend { origin.complete($0) }
        }
    }
}

/// Keeps a round's outcomes until its entry is applied; a tag is an outcome's position.
final class HeldAnswers: ReplySink {
    private let outcomes: [ExecutorOutcome]
    /// The tracking clients behind all of the round's writes.
    let writers: Writers?
    private let host: GroupHost

    init(_ outcomes: [ExecutorOutcome], writers: Writers?, on host: GroupHost) {
        (self.outcomes, self.writers, self.host) = (outcomes, writers, host)
    }

    func writers(of tag: UInt64) -> Writers? { writers }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) { outcomes[Int(tag)].deliver(after: reply, on: host) }
}

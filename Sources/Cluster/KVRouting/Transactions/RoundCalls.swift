import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRequests
import KVShard

/// Sends the steps of rounds through the router, and repeats them until a shard's leader gives a final answer.
///
/// SENDABLE: touched on the home scheduler only.
package final class RoundCalls: @unchecked Sendable {
    typealias Answer = Result<OwnedReply, ServiceError>

    private struct Call {
        let batch: RequestBatch
        let shard: ShardID
        let writers: Writers?
        /// When to stop repeating the step, in monotonic nanoseconds; nil if it must be sent only once.
        let deadline: UInt64?
        let completion: (Answer) -> Void
        var attempts = 0
        /// The node that led the shard at the last attempt.
        var leader: NodeID?
    }

    private let core: NodeCore
    private let router: Router
    private var open: [UInt64: Call] = [:]
    private var lastID: UInt64 = 0
    private var arrived: [(id: UInt64, attempt: Int, answer: Answer)] = []

    init(_ core: NodeCore, _ router: Router) {
        self.core = core
        self.router = router
    }

    var isIdle: Bool { open.isEmpty }

    /// Whether this node's map has the shard; a local replica may already have a split that the map lacks.
    func canAddress(_ shard: ShardID) -> Bool { core.cluster.owner(of: shard) != nil }

    /// Sends a step, and returns an id for `cancel`; `completion` never runs within this call.
    ///
    /// - Precondition: `canAddress(shard)`.
    @discardableResult
    func send(
        _ command: RoundCommand,
        to shard: ShardID,
        writers: Writers? = nil,
        repeatingUntil deadline: UInt64?,
        _ completion: @escaping (Answer) -> Void
    ) -> UInt64 {
        assert(core.home.isCurrentOrIdle)
        let slot = Slot(rawValue: UInt16(core.cluster.shardMap.slots(of: shard).lowerBound))
        lastID += 1
        open[lastID] = Call(
            batch: command.batch(in: slot),
            shard: shard,
            writers: writers,
            deadline: deadline,
            completion: completion
        )
        attempt(lastID)
        return lastID
    }

    func cancel(_ id: UInt64) { open[id] = nil }

    /// Fails the calls that have timed out, and resends a call if its shard has a new leader.
    ///
    /// The former leader may never answer.
    func review() {
        assert(core.home.isCurrentOrIdle)
        let now = core.clock.monotonicNanoseconds
        for id in open.keys.ordered() {
            guard let call = open[id], let deadline = call.deadline else { continue }
            if now >= deadline {
                end(id, .failure(ServiceError(.timeout, "the leader of shard \(call.shard) did not answer in time")))
            } else if let leader = leader(of: call.shard), leader != call.leader {
                attempt(id)
            }
        }
    }

    /// Ends all calls, because the node is closing.
    package func abandonAll() {
        assert(core.home.isCurrentOrIdle)
        let error = ServiceError(.unknownOutcome, "the coordinator has stopped; the write may or may not take effect")
        while let id = open.keys.min() { end(id, .failure(error)) }
    }

    private func leader(of shard: ShardID) -> NodeID? {
        core.leaders.leader(of: core.cluster.shardMap.owner(of: shard).group)
    }

    private func attempt(_ id: UInt64) {
        guard var call = open[id] else { return }
        (call.attempts, call.leader) = (call.attempts + 1, leader(of: call.shard))
        open[id] = call
        let sink = CallbackSink(writers: call.writers) { [weak self, attempt = call.attempts] reply in
            self?.receive((id, attempt, reply.owned))
        }
        // Use the standard request timeout, because the requests in one log entry or peer message share a single
        // deadline.
        let deadline = core.requestDeadline
        let origin = Origin(sink: sink, tag: 0, deadline: deadline, arrival: router.takeArrivals(1))
        call.batch.bytes.withUnsafeBytes { router.route($0, item: call.batch.items[0], origin: origin) }
        core.turnEnd.ask()
    }

    /// Defers handling an answer, because the answer may arrive while an entry is being applied.
    private func receive(_ arrival: (id: UInt64, attempt: Int, answer: Answer)) {
        arrived.append(arrival)
        guard arrived.count == 1 else { return }
        core.home.execute { [self] in
            for (id, attempt, answer) in exchange(&arrived, with: []) { judge(answer, to: id, attempt: attempt) }
        }
    }

    private func judge(_ answer: Answer, to id: UInt64, attempt number: Int) {
        guard let call = open[id] else { return }
        guard call.deadline != nil, !Self.isFinal(answer) else { return end(id, answer) }
        _ = core.home.schedule(afterNanoseconds: 1_000_000 << UInt64(min(number, 5))) { [weak self] in
            if self?.open[id]?.attempts == number { self?.attempt(id) }
        }
    }

    private static func isFinal(_ answer: Answer) -> Bool {
        switch answer {
        case .success(let reply): reply.outcome != .conditionFailed || reply.integer == RoundCommand.busyMark
        case .failure(let error): error.code == .diskFull || !(error.isRetryable || error.code == .unknownOutcome)
        }
    }

    private func end(_ id: UInt64, _ answer: Answer) { open.removeValue(forKey: id)?.completion(answer) }
}

import KVBase
import KVController
import KVEnvironment
import KVEtcd
import KVNodeCore
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// Finds an etcd keyspace in the cluster, and sends it commands through the router.
///
/// Use it only on the home scheduler.
struct KeyspaceLink: Sendable {
    typealias Completion = @Sendable (Result<EtcdResult, EtcdFailure>) -> Void

    let number: Int
    let router: Router

    var home: any Scheduler { router.core.home }
    var now: UInt64 { router.core.clock.monotonicNanoseconds }
    var settings: NodeSettings { router.core.settings }
    var shard: ShardID { ShardID(UInt32(truncatingIfNeeded: min(number.magnitude, UInt(ShardRanges.countMax)))) }

    /// The shard's first slot, which stays in the shard through every split; nil if there is no such keyspace.
    var slot: Slot? {
        ShardRanges.initialSlots(of: shard, among: number < 0 ? 0 : router.core.cluster.shardMap.ranges.initialCount)
            .map { Slot(rawValue: UInt16($0.lowerBound)) }
    }

    private var group: GroupID? { router.core.cluster.owner(of: shard)?.group }
    var replica: GroupReplica? { group.flatMap { router.core.groups[$0] } }
    var leader: NodeID? { group.flatMap(router.core.leaders.reachableLeader) }

    /// The shard's state machine at this node, if it is in working order.
    var machine: ShardStateMachine<Tablet>? {
        guard let replica, replica.stopReason == nil, !replica.isQuarantined, !replica.defersReads else { return nil }
        return router.core.groups.shardMachine(of: replica.id)?.machine(of: shard).flatMap { $0.isReleased ? nil : $0 }
    }

    /// The revision of this node's replica; 0 if the replica has applied no change since it was opened.
    var appliedRevision: Int64 { machine?.etcd?.state?.revision ?? 0 }

    /// The Raft term that etcd clients see: the shard's epoch in the upper bits, and the group's term in the lower 40.
    ///
    /// The epoch keeps the value increasing if the shard moves to a group with a lower term.
    var term: UInt64 {
        guard let owner = router.core.cluster.owner(of: shard) else { return 0 }
        let term = max(router.core.groups[owner.group]?.term ?? 0, router.core.leaders.claimedTerm(of: owner.group))
        return (max(owner.epoch.rawValue, 1) - 1) << 40 &+ term
    }

    /// The error for a keyspace without a `slot`.
    var missingError: ServiceError {
        let last = router.core.cluster.shardMap.ranges.initialCount - 1
        return ServiceError(
            .notFound,
            "there is no etcd keyspace \(number); this cluster has the keyspaces 0 to \(last)"
        )
    }

    var noLeaderError: ServiceError { router.core.leaders.noLeaderError(of: group ?? .controller) }

    /// Sends a command once; a refusal arrives as a failure.
    func submit(
        _ command: EtcdCommand,
        _ consistency: Consistency = .linearizable,
        completion: @escaping Completion
    ) {
        guard let slot else { return completion(.failure(.failed(missingError))) }
        let batch = command.request(in: slot, consistency)
        guard batch.bytes.count <= EtcdLimits.commandBytesMax else {
            return completion(.failure(.refused(.requestTooLarge)))
        }
        let sink = CallbackSink { [home, budget = router.memory?.budget] reply in
            let result = Self.result(of: reply, budget)
            // Defer the completion. The replica is in the middle of its work when it replies, and the completion may
            // submit the next command.
            home.execute { completion(result) }
        }
        router.route(batch, to: sink)
    }

    func after(nanoseconds: UInt64, _ job: @escaping @Sendable () -> Void) {
        _ = home.schedule(afterNanoseconds: nanoseconds, job)
    }

    private static func result(of reply: borrowing Reply, _ budget: ReplyBudget?) -> Result<EtcdResult, EtcdFailure> {
        if let error = reply.error { return .failure(.failed(error)) }
        return Result.success(reply.value ?? .empty).decoding(EtcdResult.init).flatMap { decoded in
            var result = decoded
            if let budget, result.message.count >= ReplyBudget.chargedBytesMin {
                result.charge = ReplyCharge(result.message.count, to: budget)
            }
            return result.refusal.map { .failure(.refused($0)) } ?? .success(result)
        }
    }
}

extension Result where Failure == EtcdFailure {
    func decoding<Value>(_ decode: (Success) throws -> Value) -> Result<Value, EtcdFailure> {
        flatMap { answer in
            Result<Value, any Error> { try decode(answer) }.mapError { error in
                if let refusal = error as? EtcdRefusal { return .refused(refusal) }
                let text = "a replica's answer cannot be read (\(error)); is its node newer?"
                return .failed(ServiceError(.internalError, text))
            }
        }
    }
}

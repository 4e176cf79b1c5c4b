package import KVBase
import KVRaft
package import KVRequests
package import KVShard

/// The proof that `index` covers every write that was acknowledged before some reads arrived.
package struct PassedBarrier: Sendable {
    package let group: GroupID
    /// A read that is handed back must not see less than this index, even on a rebuilt replica.
    let index: LogIndex
    /// The time that the leader gave to a follower; nil at a leader.
    let leaderTime: UInt64?
    let isByLease: Bool

    /// Whether the barrier is proof enough for a read; a linearizable read must not depend on clocks.
    package func suffices(for item: RequestBatch.Item) -> Bool { !isByLease || item.consistency == .lease }
}

/// Stands in `PendingReads` for all reads of one group that a connection's thread will look up itself.
///
/// See "Direct reads" in docs/design/core.md.
package struct ViewRequest {
    package enum Outcome {
        /// The reads may see the replica's present state. `publish` is valid only during the call.
        case passed(PassedBarrier, publish: ShardPublisher)
        /// The replica cannot serve the reads, so they must be routed.
        case withdrawn
        case failed(ServiceError)
    }

    let readCount: Int
    /// When the reads time out, in monotonic nanoseconds.
    let deadline: UInt64
    /// The first of the reads, which represents them in the slow log.
    let sample: (batch: RequestBatch, item: RequestBatch.Item, shard: ShardID)
    let completion: (Outcome) -> Void

    /// `completion` is called once, on the home scheduler, and must not call the replica.
    package init(
        readCount: Int,
        deadline: UInt64,
        sample: (batch: RequestBatch, item: RequestBatch.Item, shard: ShardID),
        completion: @escaping (Outcome) -> Void
    ) {
        (self.readCount, self.deadline, self.sample, self.completion) = (readCount, deadline, sample, completion)
    }
}

/// Publishes the shards of a replica, at a moment between two entries.
package struct ShardPublisher {
    /// Nil if only the replica can serve the reads, for example because replies need their timestamps shifted.
    fileprivate let shards: ShardGroupMachine?
    fileprivate let wallTime: UInt64
    fileprivate let plantedBugs: PlantedBugs

    /// Returns nil if the replica does not serve the shard in this epoch.
    package func callAsFunction(_ shard: ShardID, _ epoch: Epoch) -> PublishedShard? {
        guard let shards, let machine = shards.machine(of: shard),
            machine.serves(epoch) || plantedBugs.contains(.publishesMovedShard)
        else { return nil }
        let heedsLocks = !plantedBugs.contains(.readsLockedSlot) && !plantedBugs.contains(.checksLockOnArrival)
        return PublishedShard(machine, loggedTime: shards.loggedTime, wallTime: wallTime, heedsLocks: heedsLocks)
    }
}

extension GroupReplica {
    /// Makes the request wait for this turn's round of reads; returns false if its reads must be routed instead.
    package func submit(_ request: ViewRequest, mayUseLease: Bool) -> Bool {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, !isQuarantined,
            reads.count + expiryReads.count + request.readCount <= settings.readsWaitingMax
        else { return false }
        askForTurn()
        if core.role != .leader { counters.readsAtFollower += UInt64(request.readCount) }
        if settings.plantedBugs.contains(.viewJoinsRunningRound), reads.addToRunningRound(request) { return true }
        let isLeased = settings.leases && mayUseLease && core.role == .leader
        reads.add(request, isLeased: isLeased)
        return true
    }

    /// Takes a read that a connection's thread could not answer, and serves it without a second round.
    package func resume(_ request: RoutedRequest, origin: Origin, after barrier: PassedBarrier) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, !isQuarantined else { return submit(request, origin: origin) }
        wake()
        reads.add(request, origin: origin, after: barrier, now: host.clock.monotonicNanoseconds)
    }

    /// Answers the view requests of a confirmed batch, and removes them from the batch.
    ///
    /// If its index is not applied yet, no shard is published, so the reads come back through `resume`.
    func passViewRequests(of batch: inout PendingReads.Batch) {
        guard !batch.viewRequests.isEmpty else { return }
        let barrier = PassedBarrier(
            group: id,
            index: max(core.log.applied, batch.index),
            leaderTime: batch.leaderTime,
            isByLease: batch.isByLease
        )
        let publisher = ShardPublisher(
            shards: millisecondsAhead == 0 && batch.index <= core.log.applied ? shards : nil,
            wallTime: batch.leaderTime ?? logTime,
            plantedBugs: settings.plantedBugs
        )
        for request in batch.viewRequests { request.completion(.passed(barrier, publish: publisher)) }
        timer.clockViewRequests(of: batch)
        batch.viewRequests = []
    }

    /// Returns the view requests of a batch that this replica will not serve.
    func withdrawViewRequests(of batch: PendingReads.Batch) {
        guard !settings.plantedBugs.contains(.publishesViewOfOldTerm) else {
            var batch = batch
            return passViewRequests(of: &batch)
        }
        for request in batch.viewRequests { request.completion(.withdrawn) }
    }
}

import KVBase
import KVRaft
package import KVRequests
import KVShard

// Read barriers, for reads of several keys. A follower gets the read index from the leader, waits until it has applied
// that index, and then reads its own tablets.

extension GroupReplica {
    /// Waits until this replica, leader or not, has applied all entries committed before the call.
    ///
    /// `completion` runs on the home scheduler, with an error if the wait failed.
    package func barrier(forListing: Bool = false, _ completion: @escaping @Sendable (ServiceError?) -> Void) {
        assert(host.home.isCurrentOrIdle)
        if let outageError { return completion(outageError) }
        if let stuckFollowerError { return completion(stuckFollowerError) }
        if mayBeReplaced { return completion(mayBeReplacedError) }
        guard barriers.count < settings.barriersMax else {
            completion(
                ServiceError(.overloaded, "\(barriers.count) scans are already waiting; try again, or reduce the load")
            )
            return
        }
        let context = reads.makeContext()
        do {
            try requestReadIndex(context)
            barriers.add(
                context,
                deadline: host.clock.monotonicNanoseconds + settings.requestTimeoutNanoseconds,
                isForListing: forListing,
                completion
            )
        } catch {
            completion(ServiceError(.noLeader, "group \(id) has no leader known to this node; try again"))
        }
        askForTurn()
    }

    func passBarriers() {
        barriers.pass(applied: core.log.applied) { heldLocks.map(\.round).filter(\.hasSequence) }
    }
}

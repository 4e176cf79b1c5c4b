import KVBase
import KVRaft
import KVRequests

/// Keeps the reads of a pipeline together after one of them has met a lock.
///
/// If the later reads ran ahead, they would see too old a state. The client's node would repeat them, and each
/// repetition would meet the next round's locks. This struct only wraps the replica.
struct LockedPipelines {
    struct State {
        /// False if no read can be behind a lock; ordinary reads check nothing else.
        fileprivate(set) var isActive = false
        /// The pipeline that has last met a lock.
        fileprivate var latest: UInt32?
    }

    let group: GroupReplica

    func noteLock(metBy origin: Origin) {
        guard let pipeline = origin.pipeline else { return }
        group.lockedPipelinesState.isActive = true
        group.lockedPipelinesState.latest = pipeline
    }

    /// Sends a read after an earlier one that has met a lock; returns false if the caller should serve it.
    @inline(never)
    func takes(_ request: RoutedRequest, origin: Origin) -> Bool {
        guard let pipeline = origin.pipeline else { return false }
        if group.core.role == .leader {
            // Waiting is optional, so leave room for the requests that must wait.
            guard let term = group.leaderTerm, term.locks.queue.holdsRead(of: pipeline), !term.locks.queue.isHalfFull
            else { return false }
        } else if pipeline != group.lockedPipelinesState.latest {
            return false
        }
        group.awaitLocks(at: [LockQueue.Place(shard: request.shard, slot: request.item.slot)], request, origin)
        return true
    }

    /// Ends the checks, unless a pipeline still waits here; call it when all servable reads have been handled.
    func review() {
        if group.leaderTerm?.locks.queue.hasPipelines != true { group.lockedPipelinesState = State() }
    }
}

extension GroupReplica {
    var lockedPipelines: LockedPipelines { LockedPipelines(group: self) }
}

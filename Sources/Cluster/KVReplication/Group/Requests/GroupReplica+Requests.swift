import KVBase
import KVRaft
import KVRequests
import KVShard

// Admits requests, proposes entries, and returns requests to the router when leadership is lost.

extension GroupReplica {
    /// Accepts a request for a shard of this group, or fails it immediately if it cannot be served.
    package func submit(_ request: RoutedRequest, origin: Origin) {
        assert(host.home.isCurrentOrIdle)
        wake()
        if stopReason != nil || isQuarantined, let outageError {
            origin.fail(outageError)
        } else if request.item.isWrite {
            // The router submits writes only to a leader.
            guard let term = leaderTerm.map(Unmanaged.passUnretained) else {
                observer?.reroute(request.bytes, item: request.item, origin: origin)
                return
            }
            // SAFETY: only `endTurn` drops the term, and a submission never leads to `endTurn`. Borrowing the term
            // saves a retain for each write.
            term._withUnsafeGuaranteedRef { $0.submit(request, origin: origin, in: self) }
        } else {
            let waiting = reads.count + expiryReads.count
            guard waiting < settings.readsWaitingMax else {
                origin.fail(
                    ServiceError(.overloaded, "\(waiting) reads are already waiting; try again, or reduce the load")
                )
                return
            }
            if settings.plantedBugs.contains(.checksLockOnArrival), meetsLockOnArrival(request) {
                return origin.fail(.locked(request.shard))
            }
            if core.role != .leader, !request.item.isCounted { counters.readsAtFollower += 1 }
            let isLeased = settings.leases && request.item.consistency == .lease && core.role == .leader
            reads.add(request, origin: origin, isLeased: isLeased)
        }
    }

    /// Proposes an entry; an explicit `time` must not be earlier than the last entry's.
    @discardableResult
    func propose(_ kind: EntryKind, _ payload: [UInt8], time: UInt64? = nil) throws -> (index: LogIndex, term: Term) {
        let time = time ?? logTime
        expirySweep.noteWrites(bytes: max(pendingWriteBytes, payload.count))
        catchUp()
        let proposed = try core.propose([ProposedEntry(kind: kind, time: time, payload: payload, group: id)])
        if pressure.local.slowdown > 0 {
            leaderTerm?.throttle.charge(bytes: payload.count, slowdown: pressure.local.slowdown)
        }
        return (proposed.first, proposed.term)
    }

    /// Proposes an entry of commands, and answers the callers in `filled` once it is applied.
    @discardableResult
    func propose(_ payload: [UInt8], for filled: Proposals.Filling, time: UInt64? = nil) throws -> LogIndex {
        expirySweep.noteWrites(bytes: pendingWriteBytes + filled.bytes)
        let (index, term) = try propose(.commands, payload, time: time)
        loggedWrites.wait(filled, index: index, term: term)
        return index
    }

    /// Returns unproposed writes and unconfirmed reads to the router.
    func giveBack() {
        leaderTerm?.giveBack(in: self)
        for batch in reads.takeUnconfirmed() { returnToRouter(batch) }
        rerouteExpiryReads()
    }

    func reroute(_ held: HeldRequest) {
        held.withRequest { observer?.reroute($0.bytes, item: $0.item, origin: held.origin) }
    }

    /// Passes a request back to the node, because its shard is moving.
    func returnMoving(_ held: HeldRequest) {
        held.withRequest { observer?.shardMoves($0.bytes, item: $0.item, origin: held.origin) }
    }

    func returnToRouter(_ batch: PendingReads.Batch?) {
        guard let batch else { return }
        batch.visit { request, origin in observer?.reroute(request.bytes, item: request.item, origin: origin) }
        withdrawViewRequests(of: batch)
    }
}

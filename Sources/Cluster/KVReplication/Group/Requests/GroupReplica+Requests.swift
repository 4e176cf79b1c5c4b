import KVBase
import KVRaft
import KVRequests
import KVShard

// Admits requests, proposes writes, and returns requests to the router when leadership is lost.

extension GroupReplica {
    /// Accepts a request for a shard of this group, or fails it immediately if it cannot be served.
    package func submit(_ request: RoutedRequest, origin: Origin) {
        wake()
        if let stopReason {
            origin.fail(stoppedError(stopReason))
        } else if isQuarantined, let quarantineError {
            origin.fail(quarantineError)
        } else if request.item.isWrite {
            // A failed flush can reveal a full disk between ticks. Transfer leadership now, so that the write waits for
            // the next leader instead of failing.
            if isOwnDiskFull { leaveLeadershipToFitterNode(host.clock.monotonicNanoseconds) }
            let fits =
                (!pressure.isFull || FullDiskGate(self).admits(request))
                && proposals.bytes + request.item.queuedBytes <= settings.uncommittedBytesMax
            guard pressure.admitWrite(fits: fits, joinsPrevious: request.item.joinsPrevious) else {
                return origin.fail(writeRefusal)
            }
            if locks.isActive, lockKeeper?.holds(write: request, origin: origin) == true { return }
            enqueue(request, origin: origin)
            if request.item.operation == .collectionWrite, host.hasWaiters {
                let isAlone =
                    proposals.bytes == request.bytes.count && core.log.applied == core.lastIndex
                    && !executor.holdsWrites && heldLocks.isEmpty
                observer?.collectionWriteQueued(request.bytes, isAlone: isAlone)
            }
        } else {
            let waiting = reads.count + expiryReads.count
            guard waiting < settings.readsWaitingMax else {
                origin.fail(
                    ServiceError(.overloaded, "\(waiting) reads are already waiting; try again, or reduce the load")
                )
                return
            }
            if locks.isActive, settings.plantedBugs.contains(.checksLockOnArrival),
                lockKeeper?.holds(arriving: request, origin) == true
            {
                return
            }
            if core.role != .leader { counters.readsAtFollower += 1 }
            reads.add(request, origin: origin, isLeased: settings.leases && request.item.consistency == .lease)
        }
    }

    /// Queues an admitted write for the log, or for the component that runs it.
    @inline(__always)
    func enqueue(_ request: RoutedRequest, origin: Origin) {
        if request.item.operation.isCompound, delegates(request, origin: origin) { return }
        guard request.bytes.count <= RequestBatch.wholeBytesMax else {
            return origin.fail(RequestBatch.outgrownError(bytes: request.bytes.count))
        }
        weigh(request)
        proposals.add(request, origin: origin)
    }

    @inline(__always)
    private func delegates(_ request: RoutedRequest, origin: Origin) -> Bool {
        switch request.item.operation {
        case .collectionWrite: return false
        case .coordinated: observer?.coordinate(request, origin: origin)
        case .round: lockKeeper.map(RoundServer.init)?.serve(request, origin: origin)
        case .inSession where Request.isTriedFirst(request.bytes): executor.add(HeldRequest(request, origin))
        case let operation where Request.isForExecutor(request.bytes, operation):
            executor.add(HeldRequest(request, origin))
        default: return false
        }
        return true
    }

    private var writeRefusal: ServiceError {
        if let diskShortage { return diskShortage.error }
        let text =
            "\(proposals.bytes) bytes of writes are already waiting to be committed; try again, or reduce the load"
        return ServiceError(.overloaded, text)
    }

    /// Whether the leader may log clients' writes now.
    var takesWrites: Bool {
        // If flushes have fallen behind, writes wait in the bounded proposal queue instead of piling up in memtables.
        guard !isStorageBehind, !isQuarantined, !host.log.takesNoEntries(proposals.bytes) else { return false }
        guard !splitPause.lasts(in: core.term) || settings.plantedBugs.contains(.splitsWithinRequest) else {
            return false
        }
        // Writes wait during a leadership transfer. Afterwards they go to the new leader, or are proposed here if the
        // transfer failed.
        return core.transferTarget == nil
    }

    /// Proposes the batched writes.
    ///
    /// Unless `isUrgent`, the newest batch keeps growing while `logWritesInFlightMax` log writes are in flight.
    func proposeWrites(isUrgent: Bool = false) {
        guard !proposals.filling.isEmpty, takesWrites else { return }
        let mayWrite = isUrgent || durability.writesInFlight < settings.logWritesInFlightMax
        while mayWrite || proposals.filling.count > 1 {
            guard let filled = proposals.takeFilled() else { return }
            let payload = addingAllowance(to: payload(of: filled), of: filled)
            guard payload.count <= EntryFormat.payloadBytesMax else {
                // Fail the requests. An entry this large would not fit in any message, so it would block all later
                // commits.
                proposals.forget(bytes: filled.bytes)
                for origin in filled.origins { origin.fail(RequestBatch.outgrownError(bytes: payload.count)) }
                continue
            }
            do {
                let proposed = try propose(.commands, payload)
                proposals.wait(filled, index: proposed.index, term: proposed.term)
                clockProposal(filled, index: proposed.index, term: proposed.term)
            } catch {
                proposals.forget(bytes: filled.bytes)
                for origin in filled.origins {
                    origin.fail(Self.logIsFull)
                }
            }
            carryOutEffects()
        }
    }

    static let logIsFull = ServiceError(.overloaded, "the log has too many uncommitted entries; try again")

    /// Proposes an entry; an explicit `time` must not be earlier than the last entry's.
    @discardableResult
    func propose(_ kind: EntryKind, _ payload: [UInt8], time: UInt64? = nil) throws -> (index: LogIndex, term: Term) {
        let time = time ?? logTime
        expirySweep.noteWrites(bytes: max(proposals.bytes, payload.count))
        catchUp()
        let proposed = try core.propose([ProposedEntry(kind: kind, time: time, payload: payload, group: id)])
        return (proposed.first, proposed.term)
    }

    /// Returns unproposed writes and unconfirmed reads to the router.
    func giveBack() {
        while let filled = proposals.takeFilled() {
            proposals.forget(bytes: filled.bytes)
            filled.forEachRequest { bytes, item, origin in observer?.reroute(bytes, item: item, origin: origin) }
        }
        executor.stopLogging()
        for program in executor.takeWaiting() { reroute(program) }
        lockKeeper?.giveBack()
        for batch in reads.takeUnconfirmed() { returnToRouter(batch) }
        rerouteExpiryReads()
    }

    func reroute(_ held: HeldRequest) {
        held.withRequest { observer?.reroute($0.bytes, item: $0.item, origin: held.origin) }
    }

    func returnToRouter(_ batch: PendingReads.Batch?) {
        guard let batch else { return }
        batch.visit { request, origin in observer?.reroute(request.bytes, item: request.item, origin: origin) }
        withdrawViewRequests(of: batch)
    }
}

import KVBase
import KVRaft
import KVRequests
import KVShard

// Admits clients' writes, and proposes them in batches.

extension LeaderTerm {
    static let logIsFull = ServiceError(.overloaded, "the log has too many uncommitted entries; try again")

    // MARK: Admitting

    /// Accepts a write, or fails it immediately if there is no room for it.
    @inline(__always)
    func submit(_ request: RoutedRequest, origin: Origin, in group: GroupReplica) {
        // A failed flush can reveal a full disk between ticks. Transfer leadership now, so that the write waits for the
        // next leader instead of failing.
        if group.isOwnDiskFull { group.leaveLeadershipToFitterNode(group.host.clock.monotonicNanoseconds) }
        // An empty queue takes a write of any size, because a retry could never find more room.
        let queued = proposals.bytes + group.loggedWrites.bytes
        let fits =
            (!group.pressure.isFull || FullDiskGate(group).admits(request))
            && (queued + request.item.queuedBytes <= group.settings.uncommittedBytesMax || queued == 0)
        guard group.pressure.admitWrite(fits: fits, joinsPrevious: request.item.joinsPrevious) else {
            return origin.fail(writeRefusal(in: group))
        }
        if locks.isActive, LockKeeper(self, group)?.holds(write: request, origin: origin) == true { return }
        enqueue(request, origin: origin, in: group)
    }

    /// Queues an admitted write for the log, or for the component that runs it.
    @inline(__always)
    func enqueue(_ request: RoutedRequest, origin: Origin, in group: GroupReplica) {
        if request.item.operation.isCompound, delegates(request, origin: origin, in: group) { return }
        guard request.bytes.count <= RequestBatch.wholeBytesMax else {
            return origin.fail(RequestBatch.outgrownError(bytes: request.bytes.count))
        }
        weigh(request, in: group)
        if request.item.operation.isCompound, group.host.hasWaiters, wakesClients(request, in: group) {
            return proposals.add(waking: request, origin: origin)
        }
        proposals.add(request, origin: origin)
    }

    @inline(never)
    private func wakesClients(_ request: RoutedRequest, in group: GroupReplica) -> Bool {
        group.host.waitingClients?.mayBeWoken(by: request.bytes) == true
    }

    @inline(__always)
    private func delegates(_ request: RoutedRequest, origin: Origin, in group: GroupReplica) -> Bool {
        switch request.item.operation {
        case .collectionWrite: return false
        case .coordinated: group.observer?.coordinate(request, origin: origin)
        case .round: LockKeeper(self, group).map(RoundServer.init)?.serve(request, origin: origin)
        case .sequence: enqueue(sequence: request, origin: origin, in: group)
        case .inSession where Request.isTriedFirst(request.bytes): executor.add(HeldRequest(request, origin))
        case let operation where Request.isForExecutor(request.bytes, operation):
            executor.add(HeldRequest(request, origin))
        default: return false
        }
        return true
    }

    /// Estimates the memory needed to apply this write, and starts a new entry if the current entry would need too
    /// much.
    @inline(__always)
    private func weigh(_ request: RoutedRequest, in group: GroupReplica) {
        guard
            WriteScale.mayWeigh(
                request.bytes,
                request.item.operation,
                hasLongElements: group.weighedShards?.hasLongElements(in: request.shard) == true
            ), let shards = group.weighedShards
        else { return }
        proposals.weigh(request) { shards.storedValue(of: $0, in: request.shard) }
    }

    private func writeRefusal(in group: GroupReplica) -> ServiceError {
        if let shortage = group.diskShortage { return shortage.error }
        let text = "\(group.pendingWriteBytes) bytes of writes are already waiting to be committed"
        return ServiceError(.overloaded, "\(text); try again, or reduce the load")
    }

    // MARK: Proposing

    /// Whether clients' writes may be logged now.
    func takesWrites(in group: GroupReplica) -> Bool {
        // If flushes have fallen behind, writes wait in the bounded proposal queue instead of piling up in memtables.
        guard !group.isStorageBehind, !group.isQuarantined, !group.host.log.takesNoEntries(group.pendingWriteBytes)
        else { return false }
        guard !splitPause.lasts || group.settings.plantedBugs.contains(.splitsWithinRequest) else { return false }
        // Writes wait during a leadership transfer. Afterwards they go to the new leader, or are proposed here if the
        // transfer failed.
        return group.core.transferTarget == nil
    }

    /// Whether new writes must wait a moment, because compactions are behind.
    @inline(__always)
    func isThrottled(in group: GroupReplica) -> Bool {
        if let nanoseconds = throttle.beginPause() { pause(for: nanoseconds, in: group) }
        return throttle.isPausing
    }

    @inline(never)
    private func pause(for nanoseconds: UInt64, in group: GroupReplica) {
        group.counters.throttledNanoseconds += nanoseconds
        _ = group.host.home.schedule(afterNanoseconds: nanoseconds) { [weak group, number] in
            guard let group, let term = group.leaderTerm, term.number == number else { return }
            term.throttle.endPause()
            group.askForTurn()
        }
    }

    /// Proposes the turn's writes, unless the leader executor goes first.
    func advanceWrites(in group: GroupReplica) {
        guard group.executorHoldsWrites || continuesWithPlainWrites(in: group), !pausesExecutor(in: group) else {
            return proposeWrites(in: group)
        }
        StepBypass(term: self, group: group).advance()
        advanceExecutor(in: group)
        if group.executorWorker.isRunning, group.settings.plantedBugs.contains(.releasesExecutorEarly) {
            proposeWrites(in: group)
        }
    }

    /// Proposes the batched writes.
    ///
    /// Unless `isUrgent`, the newest batch keeps growing while `logWritesInFlightMax` log writes are in flight.
    func proposeWrites(in group: GroupReplica, isUrgent: Bool = false) {
        guard !proposals.filling.isEmpty, takesWrites(in: group), isUrgent || !isThrottled(in: group) else { return }
        let mayWrite = isUrgent || group.durability.writesInFlight < group.settings.logWritesInFlightMax
        while mayWrite || proposals.filling.count > 1 {
            // During a pause, the coordinator's steps behind such a batch must not wait for a round.
            if proposals.filling.firstWakesClients, !pausesExecutor(in: group) { return }
            guard let filled = proposals.takeFilled() else { return }
            let payload = payload(of: filled, in: group)
            guard payload.count <= EntryFormat.payloadBytesMax else {
                // Fail the requests. An entry this large would not fit in any message, so it would block all later
                // commits.
                for origin in filled.origins { origin.fail(RequestBatch.outgrownError(bytes: payload.count)) }
                continue
            }
            if let index = try? group.propose(payload, for: filled) {
                group.timer.clockProposal(filled, index: index, term: number)
            } else {
                for origin in filled.origins { origin.fail(Self.logIsFull) }
            }
            group.carryOutEffects()
        }
    }

    /// The payload of a batch's entry, with the leader's size limits if its requests may need them.
    ///
    /// Applying an entry must not depend on a replica's own settings. The limits come last,
    /// so that each request keeps the same position in the entry as in `origins`.
    private func payload(of filled: Proposals.Filling, in group: GroupReplica) -> [UInt8] {
        let payload = group.momentShift.payload(of: filled)
        guard filled.hasCompound, group.settings.atomicLimits.raisesFixedLimits else { return payload }
        var last = EntryBuilder()
        last.appendAllowance(group.settings.atomicLimits)
        return payload + last.payload
    }

    // MARK: Timeouts

    /// Fails the writes that were not proposed in time, and tells their callers what they were waiting for.
    func expireWrites(at now: UInt64, in group: GroupReplica) {
        if proposals.hasLateWrites(at: now) { proposals.expire(at: now, with: unproposedError(in: group)) }
    }

    private func unproposedError(in group: GroupReplica) -> ServiceError {
        if let shortage = group.diskShortage { return shortage.error }
        if group.host.disk.failure != nil, let error = group.diskError(.overloaded) { return error }
        if group.isStorageBehind, !group.isPausedForSplit {
            let text = "storage is behind with flushing and compaction; try again, or reduce the load"
            return ServiceError(.overloaded, text)
        }
        return ServiceError(.overloaded, "group \(group.id) \(occupation(of: group)), so nothing was done; try again")
    }

    private func occupation(of group: GroupReplica) -> String {
        if group.isPausedForSplit {
            return group.hasAppliedItsTerm ? "is splitting a shard" : "has a new leader, which is still catching up"
        }
        if group.executorWorker.isRunning { return "is busy with a slow script or a large request" }
        return group.isTransferring ? "is changing its leader" : "is still logging or applying earlier writes"
    }
}

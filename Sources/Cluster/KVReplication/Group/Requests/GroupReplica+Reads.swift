import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

// Confirms reads and answers them, from memory or on a worker.

extension GroupReplica {
    /// The state that a read sees if it is served now.
    var readPosition: ReadPosition { ReadPosition(group: id, index: core.log.applied) }
    /// Confirms pending lease reads at the current commit index.
    ///
    /// If the lease is not valid, the reads wait for the next read-index round instead.
    func serveByLease() {
        let now = host.clock.monotonicNanoseconds
        guard let index = core.leaseIndex(at: now) else { return reads.leasedJoinRound() }
        counters.leaseReads += UInt64(reads.confirmLeased(at: index, now: now))
    }

    func beginReadRound() {
        let context = reads.beginRound(now: host.clock.monotonicNanoseconds, isOfFollower: core.role != .leader)
        do {
            try requestReadIndex(context)
        } catch {
            abandonReadRound(context)
        }
    }

    func requestReadIndex(_ context: UInt64) throws {
        catchUp()
        if settings.overlapsReadRounds { core.readRoundsMax = reads.overlap.roundsMax }
        try core.readIndex(context: context)
    }

    /// Returns the reads of a round that has failed to the router.
    func abandonReadRound(_ context: UInt64) {
        let batch = reads.takeRound(context)
        if batch?.isOfFollower == true { followerReads.noteFailedRound() }
        returnToRouter(batch)
    }

    /// Serves the confirmed reads whose read index has been applied; stops after `readBytesMax` bytes of replies.
    func serveReads() {
        if pipeline.isPaused, reads.count > 0 { letReadsPassSlowEntry() }
        var bytes = 0
        while stopReason == nil, !isQuarantined, bytes < settings.readBytesMax,
            var batch = reads.takeServable(applied: core.log.applied)
        {
            passViewRequests(of: &batch)
            guard !batch.items.isEmpty else { continue }
            let now = batch.leaderTime ?? logTime
            let rest = batch.serve(prefetchingIn: shards) { request, origin in
                if lockedPipelinesState.isActive, lockedPipelines.takes(request, origin: origin) { return true }
                bytes += serve(request, origin: origin, now: now)
                return bytes < settings.readBytesMax
            }
            timer.clockReads(batch)
            if let rest { reads.putBack(rest) }
        }
        if bytes >= settings.readBytesMax { askForTurn() }
        if lockedPipelinesState.isActive, bytes < settings.readBytesMax { lockedPipelines.review() }
        if barriers.count > 0 { passBarriers() }
        if !expiryReads.isEmpty { retryExpiryReads() }
    }

    /// Stops reads from waiting for entries that cannot change their results.
    @inline(never)
    private func letReadsPassSlowEntry() {
        guard shards != nil, stopReason == nil, !isQuarantined,
            let changes = pipeline.changesOfSlowEntries(
                in: id,
                patience: settings.slowEntryNanoseconds,
                now: host.clock.monotonicNanoseconds
            ),
            changes.first == core.log.applied + 1
        else { return }
        let (count, views) = reads.advance(past: changes, applied: core.log.applied)
        counters.readsPastSlowEntries += UInt64(count)
        for var batch in views { passViewRequests(of: &batch) }
    }

    /// Serves a read from whatever this replica has applied.
    package func readStale(_ request: RoutedRequest, origin: Origin) {
        assert(host.home.isCurrentOrIdle)
        if let outageError { return origin.fail(outageError) }
        if mayBeReplaced { return origin.fail(mayBeReplacedError) }
        pipeline.deferral.noteStaleRead()
        serve(request, origin: origin, now: nil)
    }

    /// Answers a read, immediately or from a worker; returns the number of value bytes sent immediately.
    @discardableResult
    func serve(_ request: RoutedRequest, origin: Origin, now: UInt64?) -> Int {
        let now = request.item.hasWaitedForTime ? nil : now
        var bytes = 0
        guard request.item.operation != .across else {
            return GroupReadServer.serve(request, origin: origin, now: now, in: self)
        }
        let (shift, position) = (momentShift, readPosition)
        do {
            var isMoving = false
            let outcome = try machine.read(request, now: now) { reply in
                bytes = reply.value?.count ?? 0
                if reply.error?.code == .moving {
                    isMoving = true
                } else if !admitsReply(of: bytes, to: request, origin) {
                    bytes = ReplyBudget.chargedBytesMin
                } else {
                    shift.complete(
                        origin,
                        reply,
                        readAt: position,
                        isOfTransaction: request.item.operation == .transaction
                    )
                }
            }
            switch outcome {
            case .done:
                if isMoving { observer?.shardMoves(request.bytes, item: request.item, origin: origin) }
            case .onWorker(let reader, let loggedTime):
                let held = HeldRequest(request, origin)
                DiskRead(held: held, reader: reader, loggedTime: loggedTime, position: position, now: now).start(
                    in: self
                )
            case .needsTime: expiryReads.append(HeldRequest(request, origin))
            case .locked:
                let place = LockQueue.Place(shard: request.shard, slot: request.item.slot)
                awaitLocks(at: [place], request, origin)
            }
        } catch {
            fail(HeldRequest(request, origin), unreadable: error)
        }
        return request.item.cost(replyBytes: bytes, of: settings.readBytesMax)
    }

    /// Queues a read behind the locks that it has met; only the leader has such a queue.
    func awaitLocks(at places: [LockQueue.Place], _ request: RoutedRequest, _ origin: Origin) {
        lockedPipelines.noteLock(metBy: origin)
        guard core.role == .leader else { return passToLeader(request, origin) }
        lockKeeper?.hold([HeldRequest(request, origin)], as: .read, at: places)
    }

    /// Retries the reads that found an expired key.
    ///
    /// The leader first logs its current time, so that the keys expire on every replica, and then retries the reads. A
    /// follower forwards them, because only the leader can log the time.
    private func retryExpiryReads() {
        if core.role != .leader {
            for read in expiryReads.takeAll() { passToLeader(read) }
        } else if expiryReads.isTimeLogged(applied: core.log.applied) {
            for read in expiryReads.takeCovered() { read.judged.withRequest { submit($0, origin: read.origin) } }
            askForTurn()
        } else if !executorWorker.isRunning, let payload = expiryReads.entryToPropose {
            // If the proposal fails because the group is overloaded, the next turn tries again.
            guard let proposed = try? propose(.commands, payload) else { return }
            expiryReads.timeProposed(at: proposed.index)
            askForTurn()
        }
    }

    /// Hands all `expiryReads` back to the router.
    func rerouteExpiryReads() {
        for read in expiryReads.takeAll() { reroute(read) }
    }

    /// Fails reads with a timeout if they have waited too long for the leader to write the current time to the log.
    func failLateExpiryReads(at now: UInt64) {
        for read in expiryReads.takeLate(at: now) {
            let text = "group \(id) timed out while confirming whether the key has expired; try again"
            read.origin.fail(ServiceError(.timeout, text))
        }
    }
}

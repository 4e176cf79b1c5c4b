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
        catchUp()
        do {
            try core.readIndex(context: context)
        } catch {
            abandonReadRound(context)
        }
    }

    /// Returns the reads of a round that has failed to the router.
    func abandonReadRound(_ context: UInt64) {
        let batch = reads.takeRound(context)
        if batch?.isOfFollower == true { followerReads.noteFailedRound() }
        returnToRouter(batch)
    }

    /// Serves the confirmed reads whose read index has been applied; stops after `readBytesMax` bytes of replies.
    func serveReads() {
        var bytes = 0
        while stopReason == nil, !isQuarantined, bytes < settings.readBytesMax,
            var batch = reads.takeServable(applied: core.log.applied)
        {
            passViewRequests(of: &batch)
            guard !batch.items.isEmpty else { continue }
            let now = batch.leaderTime ?? logTime
            let rest = batch.serve(prefetchingIn: shards) { request, origin in
                bytes += serve(request, origin: origin, now: now)
                return bytes < settings.readBytesMax
            }
            timer.clockReads(batch)
            if let rest { reads.putBack(rest) }
        }
        if bytes >= settings.readBytesMax { askForTurn() }
        barriers.pass(applied: core.log.applied)
        if !expiryReads.isEmpty { retryExpiryReads() }
    }

    /// Serves a read from whatever this replica has applied.
    package func readStale(_ request: RoutedRequest, origin: Origin) {
        if let stopReason {
            origin.fail(stoppedError(stopReason))
            return
        }
        if let quarantineError { return origin.fail(quarantineError) }
        if mayBeReplaced { return origin.fail(mayBeReplacedError) }
        pipeline.deferral.noteStaleRead()
        serve(request, origin: origin, now: nil)
    }

    /// Answers a read, immediately or from a worker; returns the number of value bytes sent immediately.
    @discardableResult
    func serve(_ request: RoutedRequest, origin: Origin, now: UInt64?) -> Int {
        guard request.item.operation != .readOn else {
            readOn(request, origin: origin)
            return 0
        }
        let now = request.item.hasWaitedForTime ? nil : now
        var bytes = 0
        guard request.item.operation != .across else { return serveView(request, origin: origin, now: now) }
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
                serveFromDisk(HeldRequest(request, origin), reader, loggedTime, at: position, now: now)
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
        guard core.role == .leader else { return passToLeader(request, origin) }
        lockKeeper?.hold([HeldRequest(request, origin)], as: .read, at: places)
    }

    private static let replicaIsGone = ServiceError(.unavailable, "the replica has stopped")

    private func serveFromDisk(
        _ held: HeldRequest,
        _ reader: ShardReader<Tablet>,
        _ loggedTime: UInt64,
        at position: ReadPosition,
        now: UInt64?,
        isAlone: Bool = false
    ) {
        let (origin, working, largeReads) = (held.origin, settings.atomicLimits.working, host.largeReads)
        var limited = reader
        limited.heldBytesMax = isAlone ? working.bytesMax : working.sharedBytesMax
        limited.allowance = settings.atomicLimits.allowance
        // Long reads run in the `scanners` pool. They must not occupy the `readers` pool, which is needed to apply
        // entries.
        let workers = held.mayReadManyRows ? host.scanners : host.readers
        let ticket = workerReads.begin(held)
        host.answerGate.submit(to: workers, home: host.home) { [limited] in
            DiskAnswer.sized { try DiskAnswer(held, limited, loggedTime: loggedTime, wallTime: now ?? loggedTime) }
        } deliver: { [weak self, workerReads] answer in
            if isAlone { largeReads.leave() }
            guard workerReads.end(ticket) else { return }
            if let self, let shards, !shards.serves(held.shard, held.epoch) {
                // The shard was frozen, and perhaps released, during the read, so the result is invalid.
                return held.withRequest { self.observer?.shardMoves($0.bytes, item: $0.item, origin: origin) }
            }
            switch answer {
            case .failure(let error):
                guard let self else { return origin.fail(Self.replicaIsGone) }
                fail(held, unreadable: error)
            case .success(let answer) where answer.needsMemory:
                guard !isAlone else {
                    origin.fail(working.exceeded)
                    break
                }
                guard let self else { return origin.fail(Self.replicaIsGone) }
                largeReads.enter { self.serveFromDisk(held, reader, loggedTime, at: position, now: now, isAlone: true) }
            case .success(var answer):
                guard self?.admitsReply(of: answer.byteCount, to: held) != false else { break }
                if let self { self.keepRest(of: &answer, reader, loggedTime: loggedTime) }
                let shift = self?.momentShift ?? MomentShift(milliseconds: 0)
                let isOfTransaction = held.item.operation == .transaction
                if !answer.deliver(to: origin, readAt: position, shift, isOfTransaction: isOfTransaction) {
                    self?.expiryReads.append(held)
                }
            }
            self?.askForTurn()
        }
    }

    /// If a long reply is incomplete, saves its position and adds a cursor to the answer, so that `readOn` can continue
    /// from there.
    private func keepRest(of answer: inout DiskAnswer, _ reader: ShardReader<Tablet>, loggedTime: UInt64) {
        guard let listing = answer.rest else { return }
        let rest = LongReplies.Rest(listing: listing, reader: reader, loggedTime: loggedTime)
        let number = Int64(host.randomness.next() >> 1 | 1)
        longReplies.keep(rest, as: number, now: host.clock.monotonicNanoseconds)
        answer.continues(as: number)
    }

    /// Whether this replica sent the earlier parts of the long reply that a `readOn` request continues.
    package func canContinue(_ request: RoutedRequest) -> Bool {
        if case .readOn(let number) = try? Request(request.bytes).body { longReplies.contains(number) } else { false }
    }

    /// Answers with the next part of a long reply, read from the same snapshot as its first part.
    private func readOn(_ request: RoutedRequest, origin: Origin) {
        if case .readOn(let number) = try? Request(request.bytes).body, number < 0 {
            return continueView(at: number, for: HeldRequest(request, origin))
        }
        guard case .readOn(let number) = try? Request(request.bytes).body, let rest = longReplies.take(number) else {
            return origin.fail(LongReplies.lost)
        }
        let held = HeldRequest(request, origin)
        let ticket = workerReads.begin(held)
        host.answerGate.submit(to: host.scanners, home: host.home) {
            DiskAnswer.sized { try DiskAnswer(rest) }
        } deliver: { [weak self, workerReads] answer in
            guard workerReads.end(ticket) else { return }
            guard let self else { return origin.fail(LongReplies.lost) }
            switch answer {
            case .failure(let error): fail(held, unreadable: error)
            case .success(var answer):
                keepRest(of: &answer, rest.reader, loggedTime: rest.loggedTime)
                _ = answer.deliver(to: origin, readAt: nil, momentShift, isOfTransaction: false)
            }
            askForTurn()
        }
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

package import KVBase
import KVRaft
import KVRequests
package import KVShard
import KVStorage

/// Makes a leader's requests respect the locks that the coordinator's rounds hold.
///
/// `LockQueue` decides which requests must wait. This struct only wraps the term, whose `locks` property has the
/// state.
struct LockKeeper {
    struct State {
        var queue: LockQueue
        /// Whether writes must be checked against locks; false only if the leader knows that nothing is locked or
        /// waiting.
        var isActive = true
        /// The last log index at which a timed-out `lock` command may still take effect; nil if there is no such
        /// command.
        var uncertainThrough: LogIndex?
        /// The outcome of the last write's lock check; a write that is joined to that write gets the same outcome.
        var lastWrite = Fate.admitted
    }

    enum Fate { case admitted, queued, refused }

    let term: LeaderTerm
    let group: GroupReplica
    private let shards: ShardGroupMachine

    /// Returns nil for group 0, which has no shards.
    init?(_ term: LeaderTerm, _ group: GroupReplica) {
        guard let shards = group.shards else { return nil }
        (self.term, self.group, self.shards) = (term, group, shards)
    }

    private var now: UInt64 { group.host.clock.monotonicNanoseconds }

    /// Whether unapplied entries may hold locks that the queue does not know about.
    ///
    /// Such a lock comes from an earlier leader, or from a `lock` command that timed out.
    private var mayLackLocks: Bool {
        term.locks.uncertainThrough != nil
            || (group.isLeader && !group.hasAppliedItsTerm && group.observer?.mayHaveRounds == true)
    }

    func mustWait(_ kind: LockQueue.Waiter.Kind, at places: some Sequence<LockQueue.Place>) -> Bool {
        // During a split, a write may still name the old shard, which is now the lower half. Checking that shard would
        // miss the locks on the upper half, so wait until the pause ends.
        if kind == .write, group.isPausedForSplit, shards.hasLocks || group.observer?.mayHaveRounds == true {
            return true
        }
        let applied = LockQueue.Applied { [shards] in
            shards.isLocked($0)
        } isHeld: { [shards] round in
            shards.heldLocks.contains { $0.round == round }
        }
        return mayLackLocks || term.locks.queue.mustWait(kind, at: places, applied)
    }

    // MARK: Entering the queue

    /// Queues a write or a leader executor request if it must wait; returns false if the caller should proceed with it.
    func holds(write request: RoutedRequest, origin: Origin) -> Bool {
        let isJoined = request.item.joinsPrevious && !group.settings.plantedBugs.contains(.admitsHalfAnMSET)
        if isJoined, term.locks.lastWrite == .refused {
            origin.fail(Self.queueIsFull)
            return true
        }
        if isJoined, term.locks.lastWrite == .queued, term.locks.queue.joinLast(HeldRequest(request, origin)) {
            return true
        }
        term.locks.lastWrite = .admitted
        guard let place = LockQueue.Place(request.item.operation, request.item.slot, in: request.shard),
            mustWait(.write, at: CollectionOfOne(place)) || term.locks.queue.followsWrite(of: origin)
        else { return false }
        let writes = (isJoined ? term.proposals.takeLastJoined(of: origin.sink) : []) + [HeldRequest(request, origin)]
        let places = writes.compactMap { LockQueue.Place($0.item.operation, $0.item.slot, in: $0.shard) }
        term.locks.lastWrite = hold(writes, as: .write, at: places)
        return true
    }

    /// Queues one of the leader's own entries if it must wait; returns false if the caller should propose it.
    func holds(_ upkeep: LockQueue.Upkeep, payload: [UInt8]) -> Bool {
        let places = LockQueue.Place.all(inEntry: payload)
        guard mustWait(.upkeep(upkeep), at: places) else { return false }
        hold([], as: .upkeep(upkeep), at: places)
        return true
    }

    @discardableResult
    func hold(_ requests: [HeldRequest], as kind: LockQueue.Waiter.Kind, at places: [LockQueue.Place]) -> Fate {
        guard !term.locks.queue.isFull else {
            for request in requests { request.origin.fail(Self.queueIsFull) }
            return .refused
        }
        term.locks.queue.add(LockQueue.Waiter(kind: kind, places: places, requests: requests, since: now))
        term.locks.isActive = true
        if !group.isLeader { giveBack() }
        return .queued
    }

    private static let queueIsFull = ServiceError(
        .overloaded,
        "too many requests already wait for transactions across groups; try again, or reduce the load"
    )

    // MARK: Leaving the queue

    /// Resumes the waiting requests whose locks were released, and fails the requests that have waited too long.
    fileprivate func serveWaiters() {
        guard group.isLeader else { return }
        var (late, reads) = ([HeldRequest](), [HeldRequest]())
        let now = now
        for waiter in term.locks.queue.takeWaiters() {
            let isBlocked =
                mustWait(waiter.kind, at: waiter.places) || followsOwnWrite(waiter) || followsOwnRead(waiter)
            if isBlocked, now - waiter.since < waitNanosecondsMax {
                term.locks.queue.add(waiter)
                continue
            }
            noteWait(of: waiter, until: now)
            if isBlocked {
                late += waiter.requests
            } else if waiter.kind == .read {
                reads += waiter.requests
            } else {
                release(waiter)
            }
        }
        // Answer only after the remaining waiters are back in the queue, because a caller may react to its reply by
        // submitting another request.
        for request in late { request.origin.fail(.locked(request.shard)) }
        for read in reads { read.withRequest { group.serve($0, origin: read.origin, now: group.logTime) } }
    }

    private func followsOwnWrite(_ waiter: LockQueue.Waiter) -> Bool {
        waiter.kind == .write && waiter.requests.first.map { term.locks.queue.followsWrite(of: $0.origin) } == true
    }

    /// This never makes a read time out, because the earlier read times out first, and then leaves the queue.
    private func followsOwnRead(_ waiter: LockQueue.Waiter) -> Bool {
        guard waiter.kind == .read, let pipeline = waiter.requests.first?.origin.pipeline else { return false }
        return term.locks.queue.holdsRead(of: pipeline)
    }

    private func release(_ waiter: LockQueue.Waiter) {
        group.askForTurn()
        switch waiter.kind {
        case .read: break
        case .write:
            for write in waiter.requests { write.withRequest { term.enqueue($0, origin: write.origin, in: group) } }
        case .firstLock:
            for lock in waiter.requests { lock.withRequest { RoundServer(self).serve($0, origin: lock.origin) } }
        case .upkeep(.removals): if !group.executorWorker.isRunning { term.proposeRemovals(in: group) }
        case .upkeep(.collection(let payload)): term.proposeUpkeep(payload, in: group)
        case .upkeep(.order(let order, let shard, let epoch)): group.propose(order, shard: shard, epoch: epoch)
        }
    }

    private func noteWait(of waiter: LockQueue.Waiter, until now: UInt64) {
        guard waiter.kind == .read || waiter.kind == .write else { return }
        let waited = now - waiter.since
        group.timer.clockLockWait(of: waiter.requests, nanoseconds: waited, hasTimedOut: waited >= waitNanosecondsMax)
    }

    /// How long a request may wait for a lock.
    ///
    /// It is shorter than the request timeout, so that a forwarding node learns in time that the request had no effect.
    private var waitNanosecondsMax: UInt64 { group.settings.requestTimeoutNanoseconds / 5 * 4 }

    func tick() {
        if let index = term.locks.uncertainThrough, group.appliedIndex >= index {
            term.locks.uncertainThrough = nil
            group.followLocks()
        }
        if term.locks.queue.hasLateWaiters(at: now, waitNanosecondsMax: waitNanosecondsMax) { group.followLocks() }
        if group.hasAppliedItsTerm, !mayLackLocks, term.locks.queue.isIdle, !shards.hasLocks {
            term.locks.isActive = false
        }
    }

    /// Returns the waiting requests to the router; after a quarantine, the same term may serve again.
    func giveBack() {
        term.locks.isActive = true
        term.locks.uncertainThrough = nil
        term.locks.queue.forgetUnapplied()
        for request in term.locks.queue.takeWaiters().flatMap(\.requests) { group.reroute(request) }
    }
}

extension GroupReplica {
    /// Nil in group 0, and without a `LeaderTerm`.
    var lockKeeper: LockKeeper? { leaderTerm.flatMap { LockKeeper($0, self) } }

    /// False only if this replica leads, and knows that nothing is locked or waiting.
    var mayHaveLocks: Bool { leaderTerm?.locks.isActive != false }

    /// The locked shards, each with the coordinator's round that holds the lock, as of the last applied entry.
    package var heldLocks: [(shard: ShardID, round: RoundID)] {
        mayHaveLocks && stopReason == nil ? shards?.heldLocks ?? [] : []
    }

    func noteLockChange() {
        hasLockNews = true
        leaderTerm?.locks.isActive = true
    }

    /// Serves the requests and row queries that were waiting for the lock changes that have just been applied.
    func followLocks() {
        hasLockNews = false
        lockKeeper?.serveWaiters()
        for fetch in exchange(&lockFetches, with: []) { fetch.answer(from: self) }
    }

    /// For `PlantedBug.checksLockOnArrival`: whether a read's slot is locked now.
    func meetsLockOnArrival(_ read: RoutedRequest) -> Bool {
        let place = LockQueue.Place(shard: read.shard, slot: read.item.slot)
        return mayHaveLocks && (lockKeeper?.mustWait(.write, at: [place]) ?? shards?.isLocked(place)) == true
    }
}

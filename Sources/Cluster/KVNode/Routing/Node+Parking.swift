import KVBase
import KVReplication
import KVRequests

// Parks requests that cannot be served yet, and retries them.

extension Node {
    private func park(
        _ bytes: UnsafeRawBufferPointer,
        item: RequestBatch.Item,
        origin: Origin,
        for cause: ParkedRequests.Cause,
        until: UInt64
    ) -> Bool {
        let shard = shardMap.shard(of: item.slot)
        let group = shardMap.owner(of: shard).group
        // Joined requests must give up together, or a leader that appears between their deadlines gets only some.
        let isJoined = item.joinsPrevious && !settings.plantedBugs.contains(.partsWaitApart)
        let until = isJoined ? parked.deadlineOfLast(cause, sentWith: origin) ?? until : until
        return parked.add(bytes, item: item, origin: origin, shard: shard, group: group, for: cause, until: until)
    }

    /// Whether a request must queue behind others that wait for a shard.
    ///
    /// With one data group, all shards share that queue, so that it cannot separate joined requests.
    func hasQueue(_ shard: ShardID) -> Bool {
        controller.state.hasFurtherGroups ? parked.holds(shard) : parked.count(.shard) > 0
    }

    /// Empties a queue for a retry.
    ///
    /// A request that a leader returned may stand behind later ones. With placement, moves make that common, so the order of
    /// arrival is restored.
    private func takeInOrder(_ cause: ParkedRequests.Cause) -> [WaitingRequests.Request] {
        var requests = Array(parked.takeAll(cause))
        guard remote.isPlaced else { return requests }
        requests.sort { $0.origin.arrival < $1.origin.arrival }
        guard controller.state.hasFurtherGroups else { return requests }
        // The only group may have been divided while a transaction waited, and its parts must not go to different logs.
        for run in requests.map(\.item).dividedTransactions(shardMap.shard(of:)).reversed() {
            for request in requests[run] { request.origin.fail(RequestBatch.dividedError) }
            requests.removeSubrange(run)
        }
        return requests
    }

    /// Fails the requests that have waited too long for a leader or for earlier writes.
    func expireParked(at now: UInt64) {
        var errors: [GroupID: ServiceError] = [:]
        while let request = parked.takeExpired(at: now) {
            let group = shardMap.owner(of: shardMap.shard(of: request.item.slot)).group
            let error = errors[group] ?? noLeaderError(of: group)
            errors[group] = error
            request.origin.fail(error)
        }
    }

    /// Parks a request until a leader is known.
    func wait(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        let until = min(origin.deadline, clock.monotonicNanoseconds + settings.leaderWaitNanoseconds)
        guard park(bytes, item: item, origin: origin, for: .leader, until: until) else {
            origin.fail(
                ServiceError(
                    .overloaded,
                    "\(parked.count(.leader)) requests are already waiting for a leader; reduce the load"
                )
            )
            return
        }
    }

    /// Parks a write until a former leader has answered or returned the earlier writes of its client.
    func follow(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        guard park(bytes, item: item, origin: origin, for: .earlierWrites, until: origin.deadline) else {
            origin.fail(
                ServiceError(
                    .overloaded,
                    "\(parked.count(.earlierWrites)) writes are already waiting for earlier writes; reduce the load"
                )
            )
            return
        }
    }

    /// Routes the writes that waited for earlier ones; they queue behind any that were returned.
    func releaseFollowing() {
        guard proxies.takeCaughtUp(), parked.count(.earlierWrites) > 0 else { return }
        for request in takeInOrder(.earlierWrites) {
            request.bytes.withUnsafeBytes { route($0, item: request.item, origin: request.origin) }
        }
        turnEnd.ask()
    }

    /// Retries the requests that wait for a leader.
    func retryWaiting() {
        guard parked.count(.leader) > 0 else { return }
        let now = clock.monotonicNanoseconds
        for (bytes, item, origin, until) in takeInOrder(.leader) {
            let shard = shardMap.shard(of: item.slot)
            let group = shardMap.owner(of: shard).group
            bytes.withUnsafeBytes { bytes in
                if until <= now {
                    origin.fail(noLeaderError(of: group))
                } else if remote.isPlaced, hasQueue(shard) {
                    hold(bytes, item: item, origin: origin)
                } else if hasDestination(item, in: group) {
                    route(bytes, item: item, origin: origin, isRetry: true)
                } else if !park(bytes, item: item, origin: origin, for: .leader, until: until) {
                    origin.fail(noLeaderError(of: group))
                }
            }
        }
        turnEnd.ask()
    }

    /// Whether a request that waits for a leader can be routed now.
    private func hasDestination(_ item: RequestBatch.Item, in group: GroupID) -> Bool {
        if item.isForwarded || reachableLeader(of: group) != nil { return true }
        return item.consistency == .stale && !item.isWrite && staleSource(of: group, isRetry: true) != nil
    }

    var noLeaderError: ServiceError { noLeaderError(of: .controller) }

    func noLeaderError(of group: GroupID) -> ServiceError {
        let placed = remote.isScattered ? controller.state.voterNodes(of: group) : []
        let (voters, name) = placed.isEmpty ? (voterNodes, "members") : (placed, "voters of group \(group)")
        return ServiceError(
            .noLeader,
            "no leader was found in time; this node reaches \(voters.count(where: isReachable)) of \(voters.count) \(name),"
                + " a majority is \(voters.count / 2 + 1): see 'kvctl status'"
        )
    }

    /// Whether a move keeps the local leader from serving a shard that its group owns.
    func isHeld(_ shard: ShardID, _ epoch: Epoch, _ group: GroupID) -> Bool {
        moving.isBusy && groups.shardMachine(of: group)?.serves(shard, epoch) != true
            && !settings.plantedBugs.contains(.writesFrozenShard)
    }

    func movingError(_ shard: ShardID) -> ServiceError {
        ServiceError(.moving, "shard \(shard) is moving to another group; try again")
    }

    /// How long a request waits for a moving shard while placement is on.
    ///
    /// The rest of the timeout lets the refusal reach a forwarding node, which would otherwise report an unknown outcome.
    var shardWaitNanoseconds: UInt64 { settings.group.requestTimeoutNanoseconds / 5 * 4 }

    /// Parks a request until its shard is served again.
    func hold(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64? = nil) {
        let shard = shardMap.shard(of: item.slot)
        let limit =
            remote.isPlaced
            ? origin.deadline - min(origin.deadline, settings.group.requestTimeoutNanoseconds - shardWaitNanoseconds)
            : min(origin.deadline, clock.monotonicNanoseconds + settings.leaderWaitNanoseconds)
        guard park(bytes, item: item, origin: origin, for: .shard, until: until ?? limit) else {
            return origin.fail(movingError(shard))
        }
    }

    /// Retries the requests that wait for a shard.
    func retryHeld() {
        guard parked.count(.shard) > 0 else { return }
        let now = clock.monotonicNanoseconds
        for request in takeInOrder(.shard) {
            let shard = shardMap.shard(of: request.item.slot)
            guard request.until > now else {
                request.origin.fail(movingError(shard))
                continue
            }
            let owner = shardMap.owner(of: shard)
            request.bytes.withUnsafeBytes { bytes in
                let isHere = groups[owner.group]?.isLeader == true
                if hasQueue(shard) || (groups[owner.group] == nil && !remote.isPlaced)
                    || (isHere && isHeld(shard, owner.epoch, owner.group))
                {
                    hold(bytes, item: request.item, origin: request.origin, until: request.until)
                } else {
                    route(bytes, item: request.item, origin: request.origin, isRetry: true)
                }
            }
        }
    }
}

import KVBase
import KVReplication
import KVService

// Parks requests that cannot be served yet, and retries them.

extension Node {
    private func park(
        _ bytes: UnsafeRawBufferPointer,
        item: RequestBatch.Item,
        origin: Origin,
        for cause: ParkedRequests.Cause,
        until: UInt64
    ) -> Bool {
        parked.add(bytes, item: item, origin: origin, shard: shardMap.shard(of: item.slot), for: cause, until: until)
    }

    /// Fails the requests that have waited too long for a leader or for earlier writes.
    func expireParked(at now: UInt64) {
        guard let first = parked.takeExpired(at: now) else { return }
        let error = noLeaderError
        first.fail(error)
        while let next = parked.takeExpired(at: now) { next.fail(error) }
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
        for request in parked.takeAll(.earlierWrites) {
            request.bytes.withUnsafeBytes { route($0, item: request.item, origin: request.origin) }
        }
        turnEnd.ask()
    }

    /// Retries the requests that wait for a leader.
    func retryWaiting() {
        guard parked.count(.leader) > 0 else { return }
        let now = clock.monotonicNanoseconds
        for request in parked.takeAll(.leader) {
            guard request.until > now else {
                request.origin.fail(noLeaderError)
                continue
            }
            request.bytes.withUnsafeBytes { bytes in
                let group = groups[shardMap.owner(of: shardMap.shard(of: request.item.slot)).group]
                if let group, group.isLeader || group.leaderNode.map(isConnected) == true {
                    route(bytes, item: request.item, origin: request.origin, isRetry: true)
                } else if !park(bytes, item: request.item, origin: request.origin, for: .leader, until: request.until) {
                    request.origin.fail(noLeaderError)
                }
            }
        }
        turnEnd.ask()
    }

    var noLeaderError: ServiceError {
        let voters = voterNodes
        let connected = voters.filter { $0 == settings.node || isConnected($0) }.count
        return ServiceError(
            .noLeader,
            "no leader was found in time; this node reaches \(connected) of \(voters.count) members, a majority is"
                + " \(voters.count / 2 + 1): see 'kvctl status'"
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

    /// Parks a request until its shard is served again, with the same time limit as for a leader.
    func hold(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64? = nil) {
        let shard = shardMap.shard(of: item.slot)
        let until = until ?? min(origin.deadline, clock.monotonicNanoseconds + settings.leaderWaitNanoseconds)
        guard park(bytes, item: item, origin: origin, for: .shard, until: until) else {
            return origin.fail(movingError(shard))
        }
    }

    /// Retries the requests that wait for a shard.
    func retryHeld() {
        guard parked.count(.shard) > 0 else { return }
        let now = clock.monotonicNanoseconds
        let requests = parked.takeAll(.shard)
        for request in requests {
            let shard = shardMap.shard(of: request.item.slot)
            guard request.until > now else {
                request.origin.fail(movingError(shard))
                continue
            }
            let owner = shardMap.owner(of: shard)
            request.bytes.withUnsafeBytes { bytes in
                let isHere = groups[owner.group]?.isLeader == true
                if parked.holds(shard) || groups[owner.group] == nil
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

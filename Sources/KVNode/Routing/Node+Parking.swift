import KVBase
import KVReplication
import KVService

// Parks requests that cannot be served yet, and retries them.

extension Node {
    /// Puts a request that nobody can serve now into the queue of those that try again when a leader is known.
    func wait(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        let until = min(origin.deadline, clock.monotonicNanoseconds + settings.leaderWaitNanoseconds)
        guard waiting.add(bytes, item: item, origin: origin, until: until) else {
            origin.fail(ServiceError(.overloaded, "\(waiting.count) requests wait for a leader already; send less"))
            return
        }
    }

    /// Keeps a write until those that its client sent before are answered, or back here, as a former leader did not take them.
    func follow(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        guard following.add(bytes, item: item, origin: origin, until: origin.deadline) else {
            origin.fail(ServiceError(.overloaded, "\(following.count) writes wait for earlier ones already; send less"))
            return
        }
    }

    /// Sends on what waited for earlier writes of its client, behind those that are back.
    func releaseFollowing() {
        guard proxies.takeCaughtUp(), following.count > 0 else { return }
        for request in following.takeAll() {
            request.bytes.withUnsafeBytes { route($0, item: request.item, origin: request.origin) }
        }
        turnEnd.ask()
    }

    /// Tries again what waits for a leader.
    func retryWaiting() {
        guard waiting.count > 0 else { return }
        let now = clock.monotonicNanoseconds
        for request in waiting.takeAll() {
            guard request.until > now else {
                request.origin.fail(noLeaderError)
                continue
            }
            request.bytes.withUnsafeBytes { bytes in
                let group = groups[shardMap.owner(of: shardMap.shard(of: request.item.slot)).group]
                if let group, group.isLeader || group.leaderNode.map(isConnected) == true {
                    route(bytes, item: request.item, origin: request.origin, isRetry: true)
                } else if !waiting.add(bytes, item: request.item, origin: request.origin, until: request.until) {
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
            "no leader within the waiting time; this node reaches \(connected) of \(voters.count) members, a majority is"
                + " \(voters.count / 2 + 1): see 'kvctl status'"
        )
    }

    /// Whether the leader here cannot serve a shard now, though it is its group's.
    func isHeld(_ shard: ShardID, _ epoch: Epoch, _ group: GroupID) -> Bool {
        moving.isBusy && groups.shardMachine(of: group)?.serves(shard, epoch) != true
            && !settings.plantedBugs.contains(.writesFrozenShard)
    }

    func movingError(_ shard: ShardID) -> ServiceError {
        ServiceError(.moving, "shard \(shard) is moving to another group; try again")
    }

    /// Keeps a request until its shard is served again, for as long as others wait for a leader.
    func hold(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64? = nil) {
        let shard = shardMap.shard(of: item.slot)
        let until = until ?? min(origin.deadline, clock.monotonicNanoseconds + settings.leaderWaitNanoseconds)
        guard held.add(bytes, item: item, origin: origin, until: until) else { return origin.fail(movingError(shard)) }
        moving.heldShards.insert(shard)
    }

    /// Tries again what waits for a shard.
    func retryHeld() {
        guard held.count > 0 else { return }
        let now = clock.monotonicNanoseconds
        let requests = held.takeAll()
        moving.heldShards = []
        for request in requests {
            let shard = shardMap.shard(of: request.item.slot)
            guard request.until > now else {
                request.origin.fail(movingError(shard))
                continue
            }
            let owner = shardMap.owner(of: shard)
            request.bytes.withUnsafeBytes { bytes in
                let isHere = groups[owner.group]?.isLeader == true
                if moving.heldShards.contains(shard) || groups[owner.group] == nil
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

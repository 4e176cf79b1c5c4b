import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests

/// Keeps the requests that cannot be served yet, until the router retries them or their time is up.
///
/// SENDABLE: touched on the home scheduler only.
package final class RequestParking: @unchecked Sendable {
    private let core: NodeCore

    private var parked: ParkedRequests

    init(_ core: NodeCore) {
        self.core = core
        parked = ParkedRequests(countMax: core.settings.leaderWaitersMax, bytesMax: core.settings.waitingBytesMax)
    }

    func park(
        _ bytes: UnsafeRawBufferPointer,
        item: RequestBatch.Item,
        origin: Origin,
        for cause: ParkedRequests.Cause,
        until: UInt64
    ) -> Bool {
        assert(core.home.isCurrentOrIdle)
        let shard = core.cluster.shardMap.shard(of: item.slot)
        let group = core.cluster.shardMap.owner(of: shard).group
        // Requests that belong together share one deadline. Otherwise some could expire, and a new leader would receive
        // only the rest.
        let isJoined = item.joinsPrevious && !core.settings.plantedBugs.contains(.partsWaitApart)
        let until = isJoined ? parked.deadlineOfLast(cause, sentWith: origin) ?? until : until
        return parked.add(bytes, item: item, origin: origin, shard: shard, group: group, for: cause, until: until)
    }

    /// Whether a request must queue behind writes that are waiting for a shard.
    ///
    /// If there is only one data group, a write waiting for any shard blocks all shards. This keeps the requests of
    /// one transaction together.
    func hasQueue(_ shard: ShardID) -> Bool {
        core.controller.hasFurtherGroups ? parked.holds(shard) : parked.holdsAnyShard
    }

    /// Removes and returns all requests in a queue, so that they can be retried.
    ///
    /// They are sorted by arrival, because a request that a leader has returned may be queued behind newer ones.
    func takeInOrder(_ cause: ParkedRequests.Cause) -> [WaitingRequests.Request] {
        assert(core.home.isCurrentOrIdle)
        return parked.takeAll(cause).sorted { $0.origin.arrival < $1.origin.arrival }
    }

    /// Fails the requests that have waited too long for a leader.
    func expireParked(at now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        var errors: [GroupID: ServiceError] = [:]
        while let request = parked.takeExpired(at: now) {
            let group = core.cluster.shardMap.locate(request.item.slot).group
            let error = errors[group] ?? core.leaders.unservedError(of: group)
            errors[group] = error
            request.origin.fail(error)
        }
    }

    /// Parks a request until a leader is known; an optional sequence is declined instead.
    func wait(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        guard !Request.isOptional(bytes, item.operation) else { return origin.complete(.declined) }
        let until = min(origin.deadline, core.clock.monotonicNanoseconds + core.settings.leaderWaitNanoseconds)
        guard park(bytes, item: item, origin: origin, for: .leader, until: until) else {
            origin.fail(
                ServiceError(
                    .overloaded,
                    "\(parkedCount(.leader)) requests are already waiting for a leader; reduce the load"
                )
            )
            return
        }
    }

    /// Parks a request until its shard is served again.
    func hold(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64? = nil) {
        assert(core.home.isCurrentOrIdle)
        let shard = core.cluster.shardMap.shard(of: item.slot)
        let limit =
            core.cluster.routesByPlacement
            ? origin.deadline
                - min(
                    origin.deadline,
                    core.settings.group.requestTimeoutNanoseconds - core.settings.shardWaitNanoseconds
                )
            : min(origin.deadline, core.clock.monotonicNanoseconds + core.settings.leaderWaitNanoseconds)
        guard park(bytes, item: item, origin: origin, for: .shard, until: until ?? limit) else {
            return origin.fail(.shardIsMoving(shard))
        }
    }

    @inline(__always)
    package func parkedCount(_ cause: ParkedRequests.Cause) -> Int { parked.count(cause) }

    func awaitsLeader(of group: GroupID) -> Bool { parked.awaitsLeader(of: group) }

    package func failAll(_ cause: ParkedRequests.Cause, with error: ServiceError) {
        assert(core.home.isCurrentOrIdle)
        for request in parked.takeAll(cause) { request.origin.fail(error) }
    }
}

extension ServiceError {
    static func shardIsMoving(_ shard: ShardID) -> ServiceError {
        ServiceError(.moving, "shard \(shard) is moving to another group or being split; try again")
    }
}

extension NodeSettings {
    /// How long a request waits for a moving shard if placement is on.
    ///
    /// This is shorter than the request timeout, so that the refusal reaches a forwarding node before that node times
    /// out. After a timeout, the forwarding node would have to report an unknown outcome.
    var shardWaitNanoseconds: UInt64 { group.requestTimeoutNanoseconds / 5 * 4 }
}

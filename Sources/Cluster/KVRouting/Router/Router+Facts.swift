import KVBase
import KVController
import KVNodeCore
import KVReplication
import KVRequests

extension Router {
    /// Gathers the inputs of `Route.decide`.
    ///
    /// This runs for every request, so it skips each lookup unless a cheap flag, which is usually false, says that the
    /// lookup is needed.
    @inline(__always)
    func facts(
        for request: RoutedRequest,
        sink: (any ReplySink)?,
        isRetry: Bool,
        _ id: GroupID,
        _ group: GroupReplica?
    ) -> Route.Facts {
        let item = request.item
        var facts = Route.Facts(isForwarded: item.isForwarded, isRetry: isRetry, wantsRedirect: item.redirects)
        (facts.isRetired, facts.isBelowFloor) = (core.lifecycle.isRetired, core.cluster.isBelowFloor)
        if group == nil {
            facts.replica = core.cluster.routesByPlacement ? .elsewhere : core.groups.isOpening(id) ? .opening : .absent
        }
        facts.continuesAnswer = item.operation == .readOn
        facts.isStaleRead = !item.isWrite && item.consistency == .stale
        if facts.isStaleRead, facts.replica == .open || facts.replica == .elsewhere {
            if let group, canReadStale(request, from: group, isRetry: isRetry) { return facts }
            facts.replica = .elsewhere
            facts.staleSource = core.leaders.staleSource(of: id, isRetry: isRetry)
            facts.wantsRedirect = false
        }
        if let group, group.isLeader {
            facts.leader = .here
            facts.isShardFrozen = core.groups.mayHaveMovingShards && isHeld(request.shard, request.epoch, id)
        } else if item.isForwarded {
            facts.isShardFrozen = isAheadOfMove(request.shard, sink)
        } else if let leader = core.leaders.remoteLeader(of: id, group), leader != core.settings.node {
            facts.leader = core.cluster.isConnected(leader) ? .connected(leader) : .disconnected(leader)
            // The node may know of a leader that its own replica has not heard from.
            if let group, !item.isWrite, !core.groups.leadersWatchReads, group.leaderNode == leader {
                facts.suitsFollower = group.followerReads.accepts(item)
            }
        }
        facts.hasShardQueue = parking.parkedCount(.shard) > 0 && parking.hasQueue(request.shard)
        facts.hasLeaderQueue =
            parking.parkedCount(.leader) > 0 && (!core.cluster.routesByPlacement || parking.awaitsLeader(of: id))
        facts.wouldOvertakeWrites = proxies.hasOutdatedWrites && item.isWrite && sink.map(proxies.isBehind) == true
        return facts
    }

    /// The route that a client's new read would take.
    func route(ofRead bytes: UnsafeRawBufferPointer, _ item: RequestBatch.Item, at group: GroupReplica) -> Route {
        let (request, id) = core.cluster.slots.address(bytes, item)
        return Route.decide(facts(for: request, sink: nil, isRetry: false, id, group))
    }

    /// Whether none of the facts about a write to a local leader depends on the write's shard or client.
    var treatsWritesAlike: Bool {
        !core.groups.mayHaveMovingShards && parking.parkedCount(.shard) == 0 && !proxies.hasOutdatedWrites
    }

    @inline(__always)
    private func canReadStale(_ request: RoutedRequest, from group: GroupReplica, isRetry: Bool) -> Bool {
        guard core.cluster.routesByPlacement else { return !group.defersReads }
        guard core.cluster.mayRead(group) else { return false }
        return !(core.groups.mayHaveMovingShards || isRetry)
            || core.groups.shardMachine(of: group.id)?.serves(request.shard, request.epoch) == true
    }

    /// Whether the forwarding node already knows that a shard has moved here, while this node does not know yet.
    ///
    /// Such a request must wait here. If it were sent back, the sender's next write might overtake it.
    private func isAheadOfMove(_ shard: ShardID, _ sink: (any ReplySink)?) -> Bool {
        guard let target = core.controller.state.moves[shard]?.target, core.groups[target]?.isLeader == true else {
            return false
        }
        return (sink as? IncomingProxy)?.group == target
    }
}

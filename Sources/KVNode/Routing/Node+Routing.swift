import KVBase
import KVReplication
package import KVService

// From an edge to the group that serves: here where this node leads, else over the peer connection to the node that does, else
// into the queue of those who wait for a leader.

extension Node {
    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if home.isCurrent {
            route(batch, to: sink)
        } else {
            let copy = copy batch
            home.execute { self.route(copy, to: sink) }
        }
    }

    /// What is left of a batch where it has transactions over several shards, which are refused; nil where it has none.
    ///
    /// With several groups a shard may leave the one entry behind that all have in common: then a transaction is of one shard.
    func withoutDivided(_ batch: borrowing RequestBatch, to sink: any ReplySink) -> RequestBatch? {
        batch.withoutDivided(
            { controller.state.hasFurtherGroups ? shardMap.shard(of: $0) : nil },
            refuse: { sink.complete($0, .failed(RequestBatch.dividedError)) }
        )
    }

    private func route(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if let rest = batch.withoutOutgrown({ sink.complete($0, .failed(RequestBatch.outgrownError(bytes: $1))) }) {
            return route(rest, to: sink)
        }
        if let undivided = withoutDivided(batch, to: sink) { return route(undivided, to: sink) }
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        var items = batch.items
        if batch.joins, controller.state.hasFurtherGroups {
            items.joinByGroup { shardMap.owner(of: shardMap.shard(of: $0)).group }
        }
        batch.bytes.withUnsafeBytes { bytes in
            for item in items {
                let start = Int(item.offset)
                let request = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                route(request, item: item, origin: Origin(sink: sink, tag: item.tag, deadline: deadline))
            }
        }
        turnEnd.ask()
    }

    package func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        onHome { [self] in
            var batch = RequestBatch()
            for number in 0..<shardMap.shardCount {
                let first = shardMap.slots(of: ShardID(UInt32(number))).lowerBound
                request.add(to: &batch, Slot(rawValue: UInt16(first)), tag: UInt64(number))
            }
            route(batch, to: ShardReplies(count: shardMap.shardCount, completion))
        }
    }

    /// Sends one request where it belongs.
    ///
    /// The caller asks for the turn's end.
    func route(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, isRetry: Bool = false) {
        if let retirement { return origin.fail(retirement) }
        let shard = shardMap.shard(of: item.slot)
        let owner = shardMap.owner(of: shard)
        guard let group = groups[owner.group] else {
            guard !groups.isOpening(owner.group) else { return hold(bytes, item: item, origin: origin) }
            origin.fail(ServiceError(.unavailable, "group \(owner.group) has no replica on node \(settings.node)"))
            return
        }
        if moving.isBusy || held.count > 0, item.consistency != .stale || item.isWrite,
            !isRetry && moving.heldShards.contains(shard) || (group.isLeader && isHeld(shard, owner.epoch, group.id))
        {
            return hold(bytes, item: item, origin: origin)
        }
        let request = RoutedRequest(bytes: bytes, item: item, shard: shard, epoch: owner.epoch)
        if item.consistency == .stale, !item.isWrite {
            group.readStale(request, origin: origin)
        } else if proxies.hasOutdatedWrites, item.isWrite, proxies.isBehind(origin.sink) {
            // What came back from a former leader stands before what has not left yet.
            if isRetry { wait(bytes, item: item, origin: origin) } else { follow(bytes, item: item, origin: origin) }
        } else if !isRetry, waiting.count > 0 {
            wait(bytes, item: item, origin: origin)
        } else if group.isLeader {
            group.submit(request, origin: origin)
        } else if item.redirects, let leader = group.leaderNode, leader != settings.node {
            origin.fail(ServiceError(.notLeader, "node \(leader) leads this shard", leader: leader, slot: item.slot))
        } else if let leader = group.leaderNode, leader != settings.node, isConnected(leader) {
            guard proxies.hasRoom(for: item) else {
                origin.fail(
                    ServiceError(.overloaded, "\(proxies.count) requests wait for node \(leader) already; send less")
                )
                return
            }
            proxies.add(request, origin: origin, target: leader, group: group.id, joinsPrevious: item.joinsPrevious)
        } else {
            wait(bytes, item: item, origin: origin)
        }
    }
}

extension [RequestBatch.Item] {
    /// Has requests that take effect together do so in each group: the first that goes to a group joins nothing there.
    mutating func joinByGroup(_ group: (Slot) -> GroupID) {
        var met: Set<GroupID> = []
        for place in indices {
            if !self[place].joinsPrevious { met.removeAll(keepingCapacity: true) }
            if met.insert(group(self[place].slot)).inserted { self[place].joinsPrevious = false }
        }
    }
}

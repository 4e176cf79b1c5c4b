import KVBase
import KVReplication
package import KVRequests

// Takes each request from a protocol server to the group that owns its shard. `Route` has the rules.

extension Node {
    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if home.isCurrent {
            route(batch, to: sink)
        } else {
            let copy = copy batch
            home.execute { self.route(copy, to: sink) }
        }
    }

    /// Refuses transactions that span shards and returns the rest of the batch; nil if nothing is refused.
    ///
    /// With several data groups, any shard can move to another log, so a transaction must stay within one shard.
    func withoutDivided(_ batch: borrowing RequestBatch, to sink: any ReplySink) -> RequestBatch? {
        batch.withoutDivided(
            { controller.state.hasFurtherGroups ? shardMap.shard(of: $0) : nil },
            refuse: { sink.complete($0, .failed(RequestBatch.dividedError)) }
        )
    }

    package var shardLayout: ShardLayout { sharedLayout.withLock { $0 } }

    /// Updates `shardLayout` after a change of group 0's state or of the connected peers.
    func shareLayout() {
        var layout = ShardLayout()
        layout.locate = { [map = controller.state.shardMap ?? shardMap] slot in
            (map.shard(of: slot), map.owner(of: map.shard(of: slot)).group)
        }
        layout.isDivided = controller.state.hasFurtherGroups
        layout.hasLeaderExecutor = connected.values.allSatisfy { $0.featureLevel >= FeatureLevel.applications }
        layout.plantedBugs = settings.plantedBugs
        sharedLayout.withLock { $0 = layout }
    }

    /// Routes the runs of joined reads and returns the rest of the batch; nil if there are none.
    private func routingJoinedReads(_ batch: RequestBatch, to sink: any ReplySink) -> RequestBatch? {
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        return batch.withoutJoinedReads { JoinedReads.route($0, of: batch, to: sink, deadline: deadline, at: self) }
    }

    private func route(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if let memory, memory.writes.takes(copy batch, for: sink, memory, at: self) { return }
        routeAdmitted(batch, to: sink)
    }

    func routeAdmitted(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if batch.featureLevel > 0 || !gate.isEmpty, stopsAtGate(batch, to: sink) { return }
        routePastGate(batch, to: sink)
    }

    func routePastGate(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if batch.joins, let rest = routingJoinedReads(copy batch, to: sink) { return routePastGate(rest, to: sink) }
        if let rest = batch.withoutOutgrown({ sink.complete($0, .failed(RequestBatch.outgrownError(bytes: $1))) }) {
            return routePastGate(rest, to: sink)
        }
        if let undivided = withoutDivided(batch, to: sink) { return routePastGate(undivided, to: sink) }
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        if batch.joins { countMultiSlotRequests(in: batch.items) }
        var items = batch.items
        if batch.joins, controller.state.hasFurtherGroups {
            items.joinByGroup { shardMap.owner(of: shardMap.shard(of: $0)).group }
        }
        let first = remote.takeArrivals(items.count)
        batch.bytes.withUnsafeBytes { bytes in
            for (arrival, item) in zip(first..., items) {
                let start = Int(item.offset)
                let request = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                let origin = Origin(sink: sink, tag: item.tag, deadline: deadline, arrival: arrival)
                route(request, item: item, origin: origin)
            }
        }
        turnEnd.ask()
    }

    package func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        onHome { [self] in
            guard case .clearDatabases(let databases) = request, featureLevel < FeatureLevel.applications else {
                return sendToAllShards(request, completion)
            }
            guard databases != .all, let controller = groups[.controller] else {
                return sendToAllShards(.clear, completion)
            }
            // Below that level all keys are in database 0, but this node's view of the level may be old.
            controller.barrier { [self] error in
                if let error { return completion(.failure(error)) }
                guard featureLevel < FeatureLevel.applications else { return sendToAllShards(request, completion) }
                if databases.contains(.first) {
                    sendToAllShards(.clear, completion)
                } else {
                    completion(.success(true))
                }
            }
        }
    }

    private func sendToAllShards(
        _ request: ShardRequest,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        var batch = RequestBatch()
        for number in 0..<shardMap.shardCount {
            let first = shardMap.slots(of: ShardID(UInt32(number))).lowerBound
            request.add(to: &batch, Slot(rawValue: UInt16(first)), tag: UInt64(number))
        }
        if request.clears { batch.joinLast(shardMap.shardCount) }
        route(batch, to: ShardReplies(count: shardMap.shardCount, completion))
    }

    /// Counts the atomic requests over several slots, except those that another node will count as their leader.
    func countMultiSlotRequests(in items: [RequestBatch.Item]) {
        for slot in items.firstSlotsOfMultiSlotRuns {
            let group = shardMap.owner(of: shardMap.shard(of: slot)).group
            if leader(of: group) ?? settings.node == settings.node { remote.multiSlotRequests[group, default: 0] += 1 }
        }
    }

    /// Routes one request.
    ///
    /// The caller must ask for the end of the turn.
    func route(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, isRetry: Bool = false) {
        let shard = shardMap.shard(of: item.slot)
        let owner = shardMap.owner(of: shard)
        let group = groups[owner.group]
        let request = RoutedRequest(bytes: bytes, item: item, shard: shard, epoch: owner.epoch)
        switch Route.decide(facts(for: request, origin: origin, isRetry: isRetry, owner.group, group)) {
        case .submit: group?.submit(request, origin: origin)
        case .readStale: group?.readStale(request, origin: origin)
        case .forward(let leader) where bytes.count > RequestBatch.wholeBytesMax:
            LongForwarding(self).send(bytes, item: item, origin: origin, to: leader)
        case .forward(let leader):
            guard proxies.hasRoom(for: item) else {
                let text = "\(proxies.count) requests are already waiting for node \(leader); reduce the load"
                return origin.fail(ServiceError(.overloaded, text))
            }
            proxies.add(request, origin: origin, target: leader, group: owner.group, joinsPrevious: item.joinsPrevious)
        case .redirect(let leader):
            origin.fail(ServiceError(.notLeader, "node \(leader) leads this shard", leader: leader, slot: item.slot))
        case .sendBack: origin.fail(notLeaderError(of: owner.group))
        case .awaitLeader, .awaitTurn, .awaitFormerLeader: wait(bytes, item: item, origin: origin)
        case .followEarlierWrites: follow(bytes, item: item, origin: origin)
        case .awaitGroup, .awaitShard: hold(bytes, item: item, origin: origin)
        case .refuseRetired: origin.fail(retirement ?? stoppingError)
        case .refuseNoReplica:
            origin.fail(ServiceError(.unavailable, "group \(owner.group) has no replica on node \(settings.node)"))
        }
    }

    /// Gathers what the route depends on.
    ///
    /// Every request passes here, so each lookup is guarded by a flag that is usually false.
    @inline(__always)
    private func facts(
        for request: RoutedRequest,
        origin: Origin,
        isRetry: Bool,
        _ id: GroupID,
        _ group: GroupReplica?
    ) -> Route.Facts {
        let item = request.item
        var facts = Route.Facts(isForwarded: item.isForwarded, isRetry: isRetry, wantsRedirect: item.redirects)
        facts.isRetired = isRetired
        if group == nil {
            facts.replica = remote.isPlaced ? .elsewhere : groups.isOpening(id) ? .opening : .absent
        }
        facts.isStaleRead = item.consistency == .stale && !item.isWrite
        if facts.isStaleRead, facts.replica == .open || facts.replica == .elsewhere {
            if let group, canReadStale(request, from: group, isRetry: isRetry) { return facts }
            facts.replica = .elsewhere
            facts.staleSource = staleSource(of: id, isRetry: isRetry)
            facts.wantsRedirect = false
        }
        if let group, group.isLeader {
            facts.leader = .here
            facts.isShardFrozen = moving.isBusy && isHeld(request.shard, request.epoch, id)
        } else if item.isForwarded {
            facts.isShardFrozen = isAheadOfMove(request.shard, origin)
        } else if let leader = remoteLeader(of: id, group), leader != settings.node {
            facts.leader = isConnected(leader) ? .connected(leader) : .disconnected(leader)
        }
        facts.hasShardQueue = parked.count(.shard) > 0 && hasQueue(request.shard)
        facts.hasLeaderQueue = parked.count(.leader) > 0 && (!remote.isPlaced || parked.awaitsLeader(of: id))
        facts.wouldOvertakeWrites = proxies.hasOutdatedWrites && item.isWrite && proxies.isBehind(origin.sink)
        return facts
    }

    @inline(__always)
    private func canReadStale(_ request: RoutedRequest, from group: GroupReplica, isRetry: Bool) -> Bool {
        guard remote.isPlaced else { return true }
        guard mayRead(group) else { return false }
        return !(moving.isBusy || isRetry)
            || groups.shardMachine(of: group.id)?.serves(request.shard, request.epoch) == true
    }

    /// Whether a forwarded request is for a shard that is moving to a group led here, and its sender has seen the move end.
    ///
    /// Such a request must wait here. If it were returned, the sender's next write might be accepted before it.
    private func isAheadOfMove(_ shard: ShardID, _ origin: Origin) -> Bool {
        guard let target = controller.state.moves[shard]?.target, groups[target]?.isLeader == true else { return false }
        return (origin.sink as? IncomingProxy)?.group == target
    }
}

extension [RequestBatch.Item] {
    /// The first slot of each run of atomic requests that spans several slots.
    ///
    /// DEL and FLUSHALL are left out: nearly every program uses them, and they keep working in several groups.
    var firstSlotsOfMultiSlotRuns: [Slot] {
        chains { run in
            let first = self[run.lowerBound]
            return (first.operation == .put || first.operation == .transaction)
                && self[run].contains { $0.slot != first.slot }
        }.map { self[$0.lowerBound].slot }
    }

    /// Splits runs of atomic requests into one run for each group.
    ///
    /// A group's requests become neighbours, because queues let a joined request share the fate of the one before.
    mutating func joinByGroup(_ group: (Slot) -> GroupID) {
        for run in chains(where: { _ in true }) {
            let sorted = self[run].map { (item: $0, group: group($0.slot)) }.sorted { $0.group < $1.group }
            for (offset, next) in sorted.enumerated() {
                self[run.lowerBound + offset] = next.item
                self[run.lowerBound + offset].joinsPrevious = offset > 0 && sorted[offset - 1].group == next.group
            }
        }
    }
}

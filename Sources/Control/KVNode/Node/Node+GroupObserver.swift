package import KVBase
package import KVRaft
package import KVReplication
package import KVRequests
package import KVShard

extension Node: GroupObserver {
    package func groupChanged(_ group: GroupReplica) {
        log.info(
            "role",
            metadata: [
                "group": "\(group.id)", "role": "\(group.role)", "term": "\(group.term)",
                "leader": "\(group.leaderNode.map { "\($0)" } ?? "none")",
            ]
        )
        groups.mayHaveMovingShards = true
        leaders.announceLeaders()
        waitServer.waitersFollow(group)
        leadersChanged(of: [group.id])
    }

    package func configurationChanged(_ group: GroupReplica) {
        if group.isLeader { reconciliation.pursueMembershipSoon() }
    }

    package func groupStopped(_ group: GroupReplica, reason: String) {
        leaders.announceLeaders()
        waitServer.dismissMisplacedWaiters()
        // Raise no alarm if this node stopped the group deliberately.
        guard !lifecycle.isStopping, !lifecycle.participation.isRetired, groups[group.id] === group else { return }
        health.raise(.groupStopped, of: group.id, "group \(group.id) stopped on this node: \(reason)")
        log.critical("group stopped", metadata: ["group": "\(group.id)", "reason": "\(reason)"])
    }

    package func groupLostLog(_ group: GroupReplica, reason: String) {
        for other in groups.noteLogLoss(foundBy: group.id, reason: reason) { other.loseLog(reason) }
    }

    package func groupQuarantined(_ group: GroupReplica, reason: String) {
        guard !lifecycle.isStopping, !lifecycle.isRemoved else { return }
        log.error("replica quarantined", metadata: ["group": "\(group.id)", "reason": "\(reason)"])
    }

    package func groupRebuilt(_ group: GroupReplica) {
        log.notice("replica rebuilt", metadata: ["group": "\(group.id)", "index": "\(group.appliedIndex)"])
    }

    package func groupResumed(_ group: GroupReplica) {
        log.notice("replica resumes with its own data", metadata: ["group": "\(group.id)"])
    }

    package func groupStepsAway(_ group: GroupReplica, to node: NodeID) {
        log.warning(
            "transferring leadership: this node has a full, slow or failing disk, a wrong clock, or an unhealthy replica",
            metadata: ["group": "\(group.id)", "to": "\(node)"]
        )
    }

    package func snapshotNeeded(_ group: GroupReplica, _ request: SnapshotRequest) {
        guard snapshots.send(group, request) else { return }
        log.info("sending a snapshot", metadata: ["group": "\(group.id)", "replica": "\(request.replica)"])
    }

    package func installSnapshot(_ group: GroupReplica, _ offer: SnapshotOffer) {
        log.info("installing a snapshot", metadata: ["group": "\(group.id)", "index": "\(offer.index)"])
        snapshots.install(group, offer)
    }

    package func retainFrom(_ group: GroupReplica) -> LogIndex? {
        snapshots.retainFrom(group.id)
    }

    package var shardLocator: ShardLocator? { cluster.shardLocator }

    package func shardWasSplit(in group: GroupReplica) {
        groups.mayHaveMovingShards = true
        placementsChanged()
    }

    package func knowsRanges(of group: GroupReplica) -> Bool { cluster.knowsRanges(of: group) }

    package var mayHaveRounds: Bool {
        cluster.featureLevel >= FeatureLevel.transactions && controller.hasFurtherGroups
    }

    package func coordinate(_ request: RoutedRequest, origin: Origin) { coordinator.add(request, origin: origin) }

    package func passToCoordinator(_ request: RoutedRequest, origin: Origin) -> Bool {
        coordinator.passOn(request, origin: origin)
    }

    package func isRunning(_ round: RoundID) -> Bool { coordinator.isRunning(round) }

    package var coordinatorHeedsFullDisks: Bool {
        cluster.connected.values.allSatisfy { $0.featureLevel > FeatureLevel.etcd }
    }

    package func entryApplied(_ group: GroupReplica, _ entry: Entry) {
        onApply?(group.id, AppliedEntry(entry), entry.payload)
    }

    package var eventDemand: EventDemand {
        let wanted = messages.wantedEvents
        var demand: EventDemand = wantsKeyEvents ? .changes : []
        if wanted.contains(.new) { demand.insert(.newKeys) }
        // Only keyspace notifications need an `expired` event when a write replaces an expired key. Client tracking
        // does not, because the write itself invalidates the key.
        if wanted.contains(.expired), wanted.publishes { demand.insert(.expiries) }
        return demand
    }

    /// Whether the leaders on this node should record key events while applying entries.
    package var wantsKeyEvents: Bool {
        waitServer.hasWaiters || messages.wantsKeyEvents
    }

    /// Called with an entry's key events after its writes have been answered; each shard's events are in order.
    package func keysChanged(_ group: GroupReplica, _ events: KeyEvents) {
        messages.report(events)
        waitServer.wakeWaiters(after: events)
    }

    package var hasLargeWrites: Bool { cluster.hasLargeWrites }

    package func spannedSlots(_ group: GroupReplica, count: Int) { router.spannedSlots(group, count: count) }

    package func reroute(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        router.reroute(bytes, item: item, origin: origin)
    }

    package func passToLeader(_ request: RoutedRequest, origin: Origin) {
        router.route(request.bytes, item: request.item, origin: origin, isRetry: true)
        router.turnEnd.ask()
    }

    package func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        router.shardMoves(bytes, item: item, origin: origin)
    }

    package func requestLargeWrites() throws(ServiceError) -> Bool { try router.requestLargeWrites() }

    package func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool {
        router.admitsReply(of: bytes, to: request, origin)
    }

    package func collectionWriteQueued(_ bytes: UnsafeRawBufferPointer, isAlone: Bool) {
        waitServer.collectionWriteQueued(bytes, isAlone: isAlone)
    }

    package func historyChanged(_ group: GroupReplica) { changeReader.historyChanged(group) }

    package func etcdChanged() { keyspaces.keepers.wakeWaiters() }

    package func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource {
        shardMover.source(of: shard, epoch, in: group)
    }

    package func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking {
        shardMover.taking(shard, epoch, by: group)
    }
}

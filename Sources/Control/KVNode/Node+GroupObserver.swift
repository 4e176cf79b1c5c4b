package import KVBase
import KVNodeCore
import KVOperations
package import KVRaft
package import KVReplication
package import KVRequests
import KVRouting
package import KVShard

extension Node: GroupObserver {
    package func groupChanged(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        core.log.info(
            "role",
            metadata: [
                "group": "\(group.id)", "role": "\(group.role)", "term": "\(group.term)",
                "leader": "\(group.leaderNode.map { "\($0)" } ?? "none")",
            ]
        )
        core.groups.mayHaveMovingShards = true
        core.leaders.announceLeaders()
        requests.waitServer.waitersFollow(group)
        leadersChanged(of: [group.id])
    }

    package func configurationChanged(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        if group.isLeader { control.reconciliation.pursueMembershipSoon() }
    }

    package func groupStopped(_ group: GroupReplica, reason: String) {
        assert(core.home.isCurrentOrIdle)
        core.leaders.announceLeaders()
        requests.waitServer.dismissMisplacedWaiters()
        // Raise no alarm if this node stopped the group deliberately.
        guard !core.lifecycle.isStopping, !core.lifecycle.participation.isRetired, core.groups[group.id] === group
        else { return }
        core.health.raise(.groupStopped, of: group.id, "group \(group.id) stopped on this node: \(reason)")
        core.log.critical("group stopped", metadata: ["group": "\(group.id)", "reason": "\(reason)"])
    }

    package func groupLostLog(_ group: GroupReplica, reason: String) {
        assert(core.home.isCurrentOrIdle)
        for other in core.groups.noteLogLoss(foundBy: group.id, reason: reason) { other.loseLog(reason) }
    }

    package func groupQuarantined(_ group: GroupReplica, reason: String) {
        assert(core.home.isCurrentOrIdle)
        guard !core.lifecycle.isStopping, !core.lifecycle.isRemoved else { return }
        core.log.error("replica quarantined", metadata: ["group": "\(group.id)", "reason": "\(reason)"])
    }

    package func groupRebuilt(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        core.log.notice("replica rebuilt", metadata: ["group": "\(group.id)", "index": "\(group.appliedIndex)"])
    }

    package func groupResumed(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        core.log.notice("replica resumes with its own data", metadata: ["group": "\(group.id)"])
    }

    package func groupStepsAway(_ group: GroupReplica, to node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        control.reports.noteStepAway()
        core.log.warning(
            "transferring leadership: this node has a full, slow or failing disk, a wrong clock, or an unhealthy replica",
            metadata: ["group": "\(group.id)", "to": "\(node)"]
        )
    }

    package func snapshotNeeded(_ group: GroupReplica, _ request: SnapshotRequest) {
        assert(core.home.isCurrentOrIdle)
        guard core.snapshots.send(group, request) else { return }
        core.log.info("sending a snapshot", metadata: ["group": "\(group.id)", "replica": "\(request.replica)"])
    }

    package func installSnapshot(_ group: GroupReplica, _ offer: SnapshotOffer) {
        assert(core.home.isCurrentOrIdle)
        core.log.info("installing a snapshot", metadata: ["group": "\(group.id)", "index": "\(offer.index)"])
        core.snapshots.install(group, offer)
    }

    package func retainFrom(_ group: GroupReplica) -> LogIndex? {
        core.snapshots.retainFrom(group.id)
    }

    package var shardLocator: ShardLocator? { core.cluster.shardLocator }

    package func shardWasSplit(in group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        core.groups.mayHaveMovingShards = true
        placementsChanged()
    }

    package func knowsRanges(of group: GroupReplica) -> Bool { core.cluster.knowsRanges(of: group) }

    package var mayHaveRounds: Bool { core.controller.hasFurtherGroups }

    package func coordinate(_ request: RoutedRequest, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        requests.coordinator.add(request, origin: origin)
    }

    package func passToCoordinator(_ request: RoutedRequest, origin: Origin) {
        requests.coordinator.passOn(request, origin: origin)
    }

    package func isRunning(_ round: RoundID) -> Bool { requests.coordinator.isRunning(round) }

    package func entryApplied(_ group: GroupReplica, _ entry: Entry) {
        assert(core.home.isCurrentOrIdle)
        onApply?(group.id, AppliedEntry(entry), entry.payload)
    }

    package var eventDemand: EventDemand {
        let wanted = core.messages.wantedEvents
        var demand: EventDemand = wantsKeyEvents ? .changes : []
        if wanted.contains(.new) { demand.insert(.newKeys) }
        // Only keyspace notifications need an `expired` event when a write replaces an expired key. Client tracking
        // does not, because the write itself invalidates the key.
        if wanted.contains(.expired), wanted.publishes { demand.insert(.expiries) }
        return demand
    }

    /// Whether the leaders on this node should record key events while applying entries.
    package var wantsKeyEvents: Bool {
        requests.waitServer.hasWaiters || core.messages.wantsKeyEvents
    }

    /// Called with an entry's key events after its writes have been answered; each shard's events are in order.
    package func keysChanged(_ group: GroupReplica, _ events: KeyEvents, toTrackers: Bool) {
        assert(core.home.isCurrentOrIdle)
        core.messages.report(events, toTrackers: toTrackers)
        requests.waitServer.wakeWaiters(after: events)
    }

    package func invalidateCaches(after changes: [WrittenEvents]) { core.messages.invalidate(after: changes) }

    package func invalidateCaches(at nodes: Set<NodeID>) {
        if nodes.contains(core.settings.node) { core.messages.invalidateAll() }
        core.messages.invalidateAll(at: nodes)
    }

    package func spannedSlots(_ group: GroupReplica, count: Int) { requests.router.spannedSlots(group, count: count) }

    package func reroute(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        requests.router.reroute(bytes, item: item, origin: origin)
    }

    package func passToLeader(_ request: RoutedRequest, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        requests.router.route(request.bytes, item: request.item, origin: origin, isRetry: true)
        core.turnEnd.ask()
    }

    package func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        requests.router.shardMoves(bytes, item: item, origin: origin)
    }

    package func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool {
        requests.router.admitsReply(of: bytes, to: request, origin)
    }

    package func historyChanged(_ group: GroupReplica) { requests.changeReader.historyChanged(group) }

    package func etcdChanged() { requests.keyspaces.keepers.wakeWaiters() }

    package func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource {
        control.shardMover.source(of: shard, epoch, in: group)
    }

    package func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking {
        control.shardMover.taking(shard, epoch, by: group)
    }
}

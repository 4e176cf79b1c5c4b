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
        moving.isBusy = true
        announceLeaders()
        waitersFollow(group)
        leadersChanged(of: [group.id])
    }

    package func configurationChanged(_ group: GroupReplica) {
        if group.isLeader { pursueMembershipSoon() }
    }

    package func reroute(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        if let retirement { origin.fail(retirement) } else { wait(bytes, item: item, origin: origin) }
    }

    package func groupStopped(_ group: GroupReplica, reason: String) {
        announceLeaders()
        dismissMisplacedWaiters()
        // The node stopped the group deliberately.
        guard !isStopping, !participation.isRetired, groups[group.id] === group else { return }
        health.raise(.groupStopped, of: group.id, "group \(group.id) stopped on this node: \(reason)")
        log.critical("group stopped", metadata: ["group": "\(group.id)", "reason": "\(reason)"])
    }

    package func groupLostLog(_ group: GroupReplica, reason: String) {
        for other in groups.noteLogLoss(foundBy: group.id, reason: reason) { other.loseLog(reason) }
    }

    package func groupQuarantined(_ group: GroupReplica, reason: String) {
        guard !isStopping, !isRemoved else { return }
        log.error("replica quarantined", metadata: ["group": "\(group.id)", "reason": "\(reason)"])
    }

    package func groupRebuilt(_ group: GroupReplica) {
        log.notice("replica rebuilt", metadata: ["group": "\(group.id)", "index": "\(group.appliedIndex)"])
    }

    package func groupStepsAway(_ group: GroupReplica, to node: NodeID) {
        log.warning(
            "transferring leadership: this node has a full or slow disk, a wrong clock, or an unhealthy replica",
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

    package var shardLocator: ShardLocator? {
        { [map = shardMap] slot in
            let shard = map.shard(of: slot)
            return (shard, map.owner(of: shard).group, map.owner(of: shard).epoch)
        }
    }

    package func spannedSlots(_ group: GroupReplica, count: Int) {
        if count > 0 { remote.multiSlotRequests[group.id, default: 0] += UInt64(count) }
    }

    package func entryApplied(_ group: GroupReplica, _ entry: AppliedEntry) {
        onApply?(group.id, entry)
    }
}

/// A condition that needs an operator's attention.
///
/// Dashboards and runbooks use these names; see docs/operations/alarms.md. The comment of each case is its entry in
/// docs/reference/alarms.md.
package enum NodeAlarm: String, Sendable, CaseIterable {
    /// The node has not yet connected to every founding member since its data directory was created.
    case notFormed = "not_formed"
    /// The node has not applied all committed entries of its groups, or has not yet confirmed that it is up to date.
    case catchingUp = "catching_up"
    /// This node knows of no leader for a group.
    case leaderless = "no_leader"
    /// A replica on this node has stopped, or cannot be created or deleted.
    case groupStopped = "group_stopped"
    /// The cluster removed this node.
    case removed
    /// Sending a snapshot to a follower was abandoned.
    case snapshotGivenUp = "snapshot_given_up"
    /// A replica on this or another node has invalid data and must be rebuilt from a snapshot.
    case replicaQuarantined = "replica_quarantined"
    /// A leader's proposals do not commit, although a majority responds.
    case commitStalled = "commit_stalled"
    /// Writes are delayed because flushes or compactions cannot keep up.
    case writesStalled = "writes_stalled"
    /// A transaction across groups has locked slots for longer than any request may take.
    case slotsLocked = "slots_locked"
    /// A shard move was aborted.
    case moveGivenUp = "move_given_up"
    /// The log's disk has no room: this node takes no writes.
    case logDiskFull = "log_disk_full"
    /// A disk has stopped completing operations, or its errors block a replica.
    case diskFailing = "disk_failing"
    /// A tablet cannot flush, or its bytes are damaged.
    case tabletFailing = "tablet_failing"
    /// After a split, the disk has no room to rewrite a shard's SSTables without the rows of the other half.
    case cleaningPaused = "cleaning_paused"
    /// The disk is nearly full.
    case diskLow = "disk_low"
    /// The process uses more than `alarms.memory_percent` of the memory that it may use.
    case memoryHigh = "memory_high"
    /// Clients use at least `alarms.descriptors_percent` of the file descriptors available to them.
    case descriptorsLow = "descriptors_low"
    /// A certificate expires soon, or has expired.
    case certificateExpiring = "certificate_expiring"
    /// Renewed certificates cannot be used, or other nodes would refuse the current certificate.
    case certificateRefused = "certificate_refused"
    /// The node is a single-node cluster, but another cluster treats it as a member.
    case aloneAmongOthers = "alone_among_others"
    /// Two processes say that they are the same node.
    case nodeDuplicated = "node_duplicated"
    /// The node takes part in `kvctl cluster recover`, and serves no requests until the recovery ends.
    case recovering
    /// A recovered cluster has replaced this node's cluster, so the node serves no requests.
    case superseded
    /// Hosts without their data have founded the cluster a second time, so the node serves no requests.
    case foundedAgain = "founded_again"
    /// Running nodes have two histories of the cluster, after a recovery or a return from older disk images.
    case clusterDiverged = "cluster_diverged"
    /// A host's clock is wrong; despite the name, the clock may also be ahead.
    case clockBehind = "clock_behind"
    /// A group has fewer working replicas than it should.
    case underReplicated = "under_replicated"
    /// The main site has fewer nodes than a group should have voters.
    case fewVoters = "few_voters"
    /// The placement driver has found a group without a leader.
    case noMajority = "no_majority"
    /// Data has to move, and no node has room for it.
    case clusterFull = "cluster_full"
    /// A majority of a group's voters are in the same zone.
    case oneZone = "one_zone"
    /// The placement driver has started no step towards an unmet goal for an hour.
    case placementStuck = "placement_stuck"
    /// The scheduled backups have fallen behind.
    case backupBehind = "backup_behind"
    /// The standby's recovery point is over 30 seconds old, or a standby node has not answered for that long.
    case standbyBehind = "standby_behind"
    /// For a minute, the standby may have held half of a transaction.
    case standbyInconsistent = "standby_inconsistent"
    /// This node cannot use a setting that the cluster stores.
    case settingRefused = "setting_refused"
    /// A user was denied an etcd call, because its right to all keys does not cover etcd keyspaces.
    case etcdGrantMissing = "etcd_grant_missing"
    /// One slot causes over half of the load of a busy node.
    case hotSlot = "hot_slot"
}

/// A threshold with hysteresis, so that a value near the limit does not make an alarm flap.
package struct Watermark: Sendable, Equatable {
    /// The alarm is raised at or above this value.
    package let raiseAt: Double
    /// The alarm is cleared below this value.
    package let clearBelow: Double
    package private(set) var isRaised = false

    /// - Precondition: `clearBelow <= raiseAt`.
    package init(raiseAt: Double, clearBelow: Double) {
        precondition(clearBelow <= raiseAt, "clears below \(clearBelow), raises at \(raiseAt)")
        self.raiseAt = raiseAt
        self.clearBelow = clearBelow
    }

    /// Records the newest value, and returns whether the alarm is raised.
    package mutating func update(_ value: Double) -> Bool {
        if value >= raiseAt { isRaised = true } else if value < clearBelow { isRaised = false }
        return isRaised
    }
}

/// What an operator should look at, by a name that dashboards and runbooks know: docs/operations/alarms.md.
package enum NodeAlarm: String, Sendable, CaseIterable {
    /// The node has not met every member since its data directory was made.
    case notFormed = "not_formed"
    /// The node lacks what its groups have committed, or cannot know yet.
    case catchingUp = "catching_up"
    /// A group has no leader that this node knows.
    case leaderless = "no_leader"
    /// A group cannot go on here.
    case groupStopped = "group_stopped"
    /// The cluster removed this node.
    case removed
    /// A follower that needs a snapshot does not get it.
    case snapshotGivenUp = "snapshot_given_up"
    /// A replica's state is void and is fetched anew, here or on another node.
    case replicaQuarantined = "replica_quarantined"
    /// What a leader proposed is not committed, although a majority answers it.
    case commitStalled = "commit_stalled"
    /// Writes wait, because flushes or compactions do not keep up.
    case writesStalled = "writes_stalled"
    /// A shard was to go to another group and stays where it was.
    case moveGivenUp = "move_given_up"
    /// The log's disk has no room: this node takes no writes.
    case logDiskFull = "log_disk_full"
    /// A tablet cannot flush, or its bytes are damaged.
    case tabletFailing = "tablet_failing"
    /// The disk runs full.
    case diskLow = "disk_low"
    /// Memory runs short.
    case memoryHigh = "memory_high"
    /// File descriptors run short.
    case descriptorsLow = "descriptors_low"
    /// A certificate ends soon, or has ended.
    case certificateExpiring = "certificate_expiring"
    /// Renewed certificates cannot be used, or other nodes would refuse the one in use.
    case certificateRefused = "certificate_refused"
    /// The node is a cluster by itself, and others take it for a member of theirs.
    case aloneAmongOthers = "alone_among_others"
    /// Two processes say that they are the same node.
    case nodeDuplicated = "node_duplicated"
    /// A recovered cluster has replaced this node's cluster, so the node serves no requests.
    case superseded
    /// A recovery split the cluster's history, and nodes of the other side are running.
    case clusterDiverged = "cluster_diverged"
    /// A host's clock is wrong, behind or ahead: the name is older than what it covers.
    case clockBehind = "clock_behind"
    /// A group has fewer working replicas than it should.
    case underReplicated = "under_replicated"
    /// No node leads a group, as the placement driver sees it.
    case noMajority = "no_majority"
    /// Data has to move, and no node has room for it.
    case clusterFull = "cluster_full"
    /// One zone holds the majority of a group.
    case oneZone = "one_zone"
    /// A goal of the placement driver is unmet and has had no new step for an hour.
    case placementStuck = "placement_stuck"
}

/// Raises at one value and clears at another, so that what stands at the brink does not flap.
package struct Watermark: Sendable, Equatable {
    /// Raised from here on, upward.
    package let raiseAt: Double
    /// Cleared below this.
    package let clearBelow: Double
    /// Whether it is raised.
    package private(set) var isRaised = false

    /// A mark that is not raised.
    /// - Precondition: `clearBelow <= raiseAt`.
    package init(raiseAt: Double, clearBelow: Double) {
        precondition(clearBelow <= raiseAt, "clears below \(clearBelow), raises at \(raiseAt)")
        self.raiseAt = raiseAt
        self.clearBelow = clearBelow
    }

    /// Takes the newest value; returns whether it is raised.
    package mutating func update(_ value: Double) -> Bool {
        if value >= raiseAt { isRaised = true } else if value < clearBelow { isRaised = false }
        return isRaised
    }
}

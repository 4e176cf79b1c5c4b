package import KVAdminModel
import KVBase
import KVReplication
import KVService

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

extension Node {
    /// Raises an alarm that the host watches for, changes its text, or clears it.
    ///
    /// Any thread.
    package func setHostAlarm(_ alarm: NodeAlarm, _ text: String?) {
        onHome { [self] in
            switch health.setHostAlarm(alarm, text) {
            case .unchanged: break
            case .raised(let text):
                log.warning("alarm raised", metadata: ["alarm": "\(alarm.rawValue)", "reason": "\(text)"])
            case .cleared:
                log.notice("alarm cleared", metadata: ["alarm": "\(alarm.rawValue)"])
            }
        }
    }

    /// Takes what the host found on the node's disks, for its status.
    ///
    /// Any thread.
    package func setHostDisks(_ disks: [NodeStatus.Disk]) {
        onHome { [self] in health.disks = disks }
    }

    /// What keeps this node from the members that it has not met.
    private var unmet: String {
        let missing = unmetFounders
        // One reason is enough: they refuse it for the same.
        if let refusing = missing.first(where: { peers.refusals[$0] != nil }), let reason = peers.refusals[refusing] {
            return "node \(refusing) refuses it: \(reason)"
        }
        return "start or connect node \(missing.map(\.description).joined(separator: ", "))"
    }

    /// All alarms that stand, with what to do.
    ///
    /// Home scheduler.
    package var standingAlarms: [(alarm: NodeAlarm, text: String)] {
        var found = health.eventAlarms
        if !isFormed {
            found.append(
                (.notFormed, "this node cannot serve until it has met every member: \(unmet)")
            )
        }
        if isFormed, isBehind, !isStopping, !participation.isRetired, !sortedGroups.contains(where: isLeaderless) {
            found.append((.catchingUp, behindText))
        }
        if host.log.isOutOfInodes {
            let text = "the log's disk is out of inodes (see df -i), so this node accepts only deletes; "
            found.append((.logDiskFull, text + "remove a few files of other programs, or enlarge the file system"))
        } else if host.log.isDiskFull {
            found.append(
                (
                    .logDiskFull,
                    "the log's disk is full: this node refuses all writes except deletions. Delete keys or free up space"
                )
            )
        }
        if health.writeStall.isLasting {
            let text =
                "writes are waiting for flushes or compactions on this node: check its disk, raise"
                + " storage.threads.background, or reduce the load"
            found.append((.writesStalled, text))
        }
        for (target, reason) in snapshots.givenUp.ordered(by: { $0.key < $1.key }) {
            let text = "the snapshot of group \(target.group) for node \(target.node) was abandoned: \(reason)"
            found.append((.snapshotGivenUp, text))
        }
        for group in sortedGroups {
            if isFormed, !isStopping, !participation.isRetired, group.stopReason == nil, group.quarantine == nil,
                isLeaderless(group)
            {
                let text =
                    "group \(group.id) has no leader that this node knows, so writes fail here: a majority of its nodes must be running and"
                    + " reach each other\(unreached(in: group))"
                found.append((.leaderless, text))
            }
            if let reason = group.quarantine {
                found.append((.replicaQuarantined, "group \(group.id) is being rebuilt on this node: \(reason)"))
            }
            if let seconds = group.commitStalledSeconds {
                let text =
                    "group \(group.id), which this node leads, has committed nothing for \(seconds) s although writes are waiting:"
                    + " run 'kvctl member transfer-leader', and check the logs of this node and its followers"
                found.append((.commitStalled, text))
            }
            for node in group.differingNodes {
                let text =
                    "group \(group.id) on node \(node) has data that differs from the majority's or this leader's: check that node's log and disk"
                found.append((.replicaQuarantined, text))
            }
            for hosted in group.tablets {
                guard let problem = hosted.tablet.problem else { continue }
                found.append((.tabletFailing, "group \(group.id) shard \(hosted.shard): \(problem)"))
            }
            if let problem = group.adoptionProblem {
                let text = "group \(group.id) cannot take over a shard and will retry: \(problem)"
                found.append((.tabletFailing, text))
            }
        }
        for text in moving.alarmTexts { found.append((.moveGivenUp, text)) }
        for text in clocks.problems { found.append((.clockBehind, text)) }
        if !aloneAmongOthers.isEmpty {
            let names = aloneAmongOthers.map { "\($0)" }.joined(separator: ", ")
            let text =
                "this node is a cluster by itself, but node \(names) of another cluster treats it as a member. If this node has the data that"
                + " you want, for example after a restore, stop those nodes. If this host lost its data, stop it, move its data directory"
                + " aside, start it with --join and run 'kvctl member replace \(settings.node) \(settings.node) HOST:PORT' in the other cluster"
            found.append((.aloneAmongOthers, text))
        }
        if !participation.isSuperseded {
            for text in peers.related.alarmTexts(now: clock.monotonicNanoseconds) {
                found.append((.clusterDiverged, text))
            }
        }
        for (node, original, copy) in peers.duplicates.copies(now: clock.monotonicNanoseconds) {
            let text =
                "node \(node) runs twice, at \(original) and at \(copy): a machine or its data directory was copied. The cluster uses"
                + " the first process. Stop the second, or give it an empty data directory and its own node.id"
            found.append((.nodeDuplicated, text))
        }
        return found + placing.alarms + health.hostAlarms
    }

    /// Nodes of another cluster that take this one for a member, where it has no others of its own.
    var aloneAmongOthers: [NodeID] {
        members.count == 1 ? peers.strangers.foreignNodes(now: clock.monotonicNanoseconds) : []
    }

    /// Whether a group knows no leader here, and somebody could miss one: what was just added owns nothing yet.
    func isLeaderless(_ group: GroupReplica) -> Bool {
        !group.isLeader && group.leaderNode == nil && isServing(group.id) && isComplete(group)
    }

    /// The group's nodes without a connection to this one, as the end of a sentence.
    private func unreached(in group: GroupReplica) -> String {
        let missing = group.configuration.replicas.compactMap { group.node(of: $0) }
            .filter { $0 != settings.node && !isConnected($0) }
        return missing.isEmpty ? "" : "; not connected: node " + missing.map { "\($0)" }.joined(separator: ", ")
    }
}

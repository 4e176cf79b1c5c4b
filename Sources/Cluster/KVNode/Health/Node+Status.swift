package import KVAdminModel
package import KVBase
import KVRaft
import KVReplication
import KVService

// How the node stands.

extension Node {
    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) {
        onHome { [self] in completion(currentStatus) }
    }

    /// How the node stands now.
    ///
    /// Home scheduler.
    var currentStatus: NodeStatus {
        var status = NodeStatus(
            node: settings.node,
            cluster: identity.cluster,
            incarnation: identity.incarnation,
            softwareVersion: settings.softwareVersion,
            isReady: isReady,
            alarms: currentAlarms,
            groups: sortedGroups.map(status(of:)),
            peers: members.keys.filter { $0 != settings.node }.ordered().map { id in
                NodeStatus.Peer(
                    id: id,
                    isConnected: isConnected(id),
                    addresses: connected[id]?.addresses ?? controller.state.nodes[id]?.addresses ?? [:]
                )
            },
            storage: storageCounters
        )
        status.isRemoved = isRemoved
        status.disks = health.disks
        status.snapshots = outgoingSnapshots
        status.locations = groupLocations
        status.slotRanges = slotRanges
        status.addresses = settings.addresses
        return status
    }

    var outgoingSnapshots: [NodeStatus.Snapshot] {
        snapshots.deliveries.map { delivery in
            NodeStatus.Snapshot(
                group: delivery.target.group,
                node: delivery.target.node,
                totalBytes: delivery.totalBytes,
                arrivedBytes: delivery.arrivedBytes,
                reusedBytes: delivery.heldBytes,
                bytesPerSecond: delivery.bytesPerSecond,
                problem: delivery.problem
            )
        }
    }

    private var groupLocations: [NodeStatus.GroupLocation] {
        controller.state.groups.sorted { $0.key < $1.key }.map { id, placements in
            let voters = placements.values.filter(\.isVoter)
            return NodeStatus.GroupLocation(
                id: id,
                leader: leader(of: id),
                term: max(groups[id]?.term ?? 0, remote.leaders[id]?.term ?? 0),
                nodes: Set(placements.values.filter { !$0.isArriving || id == .controller }.map(\.node)).ordered(),
                voterCount: min(voters.count { !$0.isArriving }, voters.count { !$0.isLeaving })
            )
        }
    }

    /// Who serves which slots, neighbours of one group put together.
    private var slotRanges: [NodeStatus.SlotRange] {
        var ranges: [NodeStatus.SlotRange] = []
        for number in 0..<shardMap.shardCount {
            let shard = ShardID(UInt32(number))
            let (slots, group) = (shardMap.slots(of: shard), shardMap.owner(of: shard).group)
            if let last = ranges.indices.last, ranges[last].group == group {
                ranges[last].last = slots.upperBound - 1
            } else {
                ranges.append(NodeStatus.SlotRange(first: slots.lowerBound, last: slots.upperBound - 1, group: group))
            }
        }
        return ranges
    }

    /// What an operator should look at.
    private var currentAlarms: [String] { standingAlarms.map { "\($0.alarm.rawValue): \($0.text)" } }

    private func status(of group: GroupReplica) -> NodeStatus.Group {
        var lag: [NodeID: UInt64] = [:]
        if group.isLeader {
            for progress in group.progress where progress.replica != group.replica {
                guard let node = group.node(of: progress.replica) else { continue }
                lag[node] = group.lastIndex - min(progress.match, group.lastIndex)
            }
        }
        let role: NodeStatus.Role =
            switch group.role {
            // One that stopped leads nobody.
            case .leader: group.isLeader ? .leader : .follower
            case .candidate, .preCandidate: .candidate
            case .follower: .follower
            }
        return NodeStatus.Group(
            id: group.id,
            replica: group.replica,
            role: role,
            term: group.term,
            leader: group.leaderNode,
            commitIndex: group.commitIndex,
            appliedIndex: group.appliedIndex,
            firstIndex: group.firstIndex,
            lastIndex: group.lastIndex,
            logBytes: host.log.retainedBytes,
            lag: lag,
            shards: group.id == .controller ? [] : shards(heldBy: group)
        )
    }

    /// The shards that are a group's and that its replica here has taken over.
    private func shards(heldBy group: GroupReplica) -> [ShardID] {
        group.tablets.filter { hosted in
            let owner = shardMap.owner(of: hosted.shard)
            return owner.group == group.id && hosted.presentEpoch >= owner.epoch
        }.map(\.shard)
    }

    /// What storage did since the process started.
    ///
    /// Home scheduler.
    package var storageCounters: NodeStatus.Storage {
        var storage = NodeStatus.Storage()
        storage.flushes = self.storage.deletedWork.flushes
        storage.compactions = self.storage.deletedWork.compactions
        for group in sortedGroups {
            for hosted in group.tablets {
                let statistics = hosted.tablet.statistics
                storage.flushes += statistics.flushes
                storage.compactions += statistics.compactions
                storage.tables += UInt64(statistics.tablesPerLevel.reduce(0, +))
                storage.tableBytes += statistics.bytesPerLevel.reduce(0, +)
                storage.dataBytes += statistics.bytesPerLevel.reduce(UInt64(statistics.activeMemtableBytes), +)
            }
        }
        storage.expiredKeys = host.expiredKeys
        storage.logCuts = UInt64(host.log.segmentsDropped)
        storage.snapshotsInstalled = snapshots.installedCount
        return storage
    }

    /// The groups that this node leads, and the terms.
    ///
    /// Home scheduler.
    package var reigns: [(group: GroupID, term: Term)] {
        sortedGroups.filter(\.isLeader).map { ($0.id, $0.term) }
    }

    /// What this node serves as leader: each shard with its epoch, and the group.
    ///
    /// Home scheduler.
    package var servedShards: [(shard: ShardID, epoch: Epoch, group: GroupID)] {
        sortedGroups.filter { $0.isLeader && $0.id != .controller }.flatMap { group in
            group.tablets.filter { !$0.isFrozen }.map { ($0.shard, $0.presentEpoch, group.id) }
        }
    }

    /// Whether a shard is on its way, or what it left behind is not let go yet.
    package var hasMovingShards: Bool { moving.isBusy }

    /// What each group's log holds, and its vote in that term: between `open` and `start` what was found on the disk.
    package var logs: [(group: GroupID, term: Term, vote: ReplicaID?, lastIndex: LogIndex)] {
        sortedGroups.map { ($0.id, $0.term, $0.vote, $0.lastIndex) }
    }

    /// Groups whose state here is void until a snapshot took its place, and why.
    package var quarantines: [(group: GroupID, reason: String)] {
        sortedGroups.compactMap { group in group.quarantine.map { (group.id, $0) } }
    }

    /// Groups that take no further part on this node before it is started anew, and why.
    package var stops: [(group: GroupID, reason: String)] {
        sortedGroups.compactMap { group in group.stopReason.map { (group.id, $0) } }
    }

    /// Whether opening the log truncated a torn write.
    package var hasCutTornTail: Bool { storage.hasCutTornTail }

    /// The feature level that the cluster uses.
    package var clusterFeatureLevel: UInt32 { controller.state.featureLevel }

    /// How often leadership was given away since the own disk did not follow.
    package var stepsAway: Int { sortedGroups.reduce(0) { $0 + Int($1.stepsAway) } }

    /// How many reads were served by lease since the process started.
    package var leaseReads: Int { sortedGroups.reduce(0) { $0 + Int($1.leaseReads) } }

    /// How many jobs the groups gave to their loops since the process started.
    package var loopJobs: Int { groupLoops?.counters.reduce(0) { $0 + Int($1.jobs) } ?? 0 }

    /// How many blocks came from the system's cache since the process started.
    package var inlineReads: Int { Int(storage.shared.blockCache.inlineReads) }

    /// How many replicas were rebuilt since the process started.
    package var rebuilds: Int { sortedGroups.reduce(0) { $0 + Int($1.rebuilds) } }

    /// The applied index of each group, in the order of ids.
    package var appliedIndexes: [LogIndex] { sortedGroups.map(\.appliedIndex) }

    /// The first index that each group's log still has, in the order of ids.
    package var firstIndexes: [LogIndex] { sortedGroups.map(\.firstIndex) }

    /// The commit index of each group, in the order of ids.
    package var commitIndexes: [LogIndex] { sortedGroups.map(\.commitIndex) }

    /// One line for a failed test.
    package var summary: String {
        sortedGroups.map { group in
            "group \(group.id) \(group.role) term \(group.term) leader \(group.leaderNode.map { "\($0)" } ?? "-")"
                + " commit \(group.commitIndex) applied \(group.appliedIndex) last \(group.lastIndex)"
                + (group.stopReason.map { " stopped: \($0)" } ?? "")
        }.joined(separator: "; ") + (isFormed ? "" : "; not formed")
    }
}

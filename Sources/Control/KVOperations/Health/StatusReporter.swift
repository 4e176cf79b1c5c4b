package import KVAdminModel
import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication

/// Fills in the `NodeStatus` that `kvctl status` shows.
///
/// SENDABLE: touched on the home scheduler only.
package final class StatusReporter: @unchecked Sendable {
    private let core: NodeCore
    private let readinessWatch: ReadinessWatch
    private let alarms: Alarms
    private let standby: StandbyKeeper

    init(_ core: NodeCore, _ readinessWatch: ReadinessWatch, _ alarms: Alarms, _ standby: StandbyKeeper) {
        self.core = core
        self.readinessWatch = readinessWatch
        self.alarms = alarms
        self.standby = standby
    }

    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) {
        core.home.perform { [self] in completion(currentStatus) }
    }

    /// The node's current status.
    ///
    /// Read this property only on the home scheduler.
    var currentStatus: NodeStatus {
        var status = NodeStatus(
            node: core.settings.node,
            cluster: core.identity.cluster,
            incarnation: core.identity.incarnation,
            softwareVersion: core.settings.softwareVersion,
            isReady: readinessWatch.isReady,
            alarms: currentAlarms,
            groups: core.groups.sorted.map(status(of:)),
            peers: core.cluster.members.keys.filter { $0 != core.settings.node }.ordered().map { id in
                NodeStatus.Peer(
                    id: id,
                    isConnected: core.cluster.isConnected(id),
                    addresses: core.cluster.addresses(of: id)
                )
            },
            storage: storageCounters
        )
        status.isRemoved = core.lifecycle.isRemoved
        if core.controller.state.cluster != nil {
            (status.featureLevel, status.featureLevelMax) = (
                core.controller.state.featureLevel, core.settings.featureLevel
            )
        }
        status.standbyNodes = core.cluster.sites.standby.ordered().map(\.description)
        status.silentStandbyNodes = core.cluster.silentStandbyNodes.ordered().map(\.description)
        status.disks = core.health.disks
        status.snapshots = outgoingSnapshots
        (status.standby, status.keptTabletCount) = (standby.status, standby.keptTabletCount)
        status.locations = groupLocations
        status.slotRanges = slotRanges
        let generation = core.controller.state.eviction.generation
        if generation > 0 { status.evictionRulesSinceMs = generation }
        status.addresses = core.settings.addresses
        return status
    }

    var outgoingSnapshots: [NodeStatus.Snapshot] {
        core.snapshots.deliveries.map { delivery in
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
        core.controller.state.groups.sorted { $0.key < $1.key }.map { id, placements in
            let voters = placements.values.filter(\.isVoter)
            return NodeStatus.GroupLocation(
                id: id,
                leader: core.leaders.leader(of: id),
                term: max(core.groups[id]?.term ?? 0, core.leaders.claimedTerm(of: id)),
                nodes: Set(placements.values.filter { !$0.isArriving || id == .controller }.map(\.node)).ordered(),
                voterCount: min(voters.count { !$0.isArriving }, voters.count { !$0.isLeaving })
            )
        }
    }

    /// The group of each slot range, in the order of slots; adjacent ranges of one group are merged.
    private var slotRanges: [NodeStatus.SlotRange] {
        var ranges: [NodeStatus.SlotRange] = []
        while case let next = (ranges.last?.last ?? -1) + 1, next < Slot.count {
            let shard = core.cluster.shardMap.shard(of: Slot(rawValue: UInt16(next)))
            let (slots, group) = (core.cluster.shardMap.slots(of: shard), core.cluster.shardMap.owner(of: shard).group)
            if let last = ranges.indices.last, ranges[last].group == group {
                ranges[last].last = slots.upperBound - 1
            } else {
                ranges.append(NodeStatus.SlotRange(first: slots.lowerBound, last: slots.upperBound - 1, group: group))
            }
        }
        return ranges
    }

    private var currentAlarms: [String] { alarms.standingAlarms.map { "\($0.alarm.rawValue): \($0.text)" } }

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
            // A stopped replica is shown as a follower, even if its last role was leader.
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
            logBytes: core.host.log.retainedBytes,
            lag: lag,
            shards: group.id == .controller ? [] : shards(heldBy: group)
        )
    }

    /// The group's shards, excluding any that the local replica has not adopted yet.
    private func shards(heldBy group: GroupReplica) -> [ShardID] {
        group.tablets.filter { hosted in
            guard let owner = core.cluster.owner(of: hosted.shard) else { return false }
            return owner.group == group.id && hosted.presentEpoch >= owner.epoch
        }.map(\.shard)
    }

    package var storageCounters: NodeStatus.Storage {
        var storage = NodeStatus.Storage()
        storage.flushes = self.core.storage.deletedWork.flushes
        storage.compactions = self.core.storage.deletedWork.compactions
        for group in core.groups.sorted {
            for hosted in group.tablets {
                let statistics = hosted.tablet.statistics
                storage.flushes += statistics.flushes
                storage.compactions += statistics.compactions
                storage.tables += UInt64(statistics.tablesPerLevel.reduce(0, +))
                storage.tableBytes += statistics.fileBytes
                storage.dataBytes += statistics.ownBytes
            }
        }
        storage.expiredKeys = core.host.expiredKeys
        storage.evictedKeys = core.host.evictedKeys
        storage.logCuts = UInt64(core.host.log.segmentsDropped)
        storage.snapshotsInstalled = core.snapshots.installedCount
        return storage
    }
}

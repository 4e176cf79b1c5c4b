import KVAdminModel
import KVBase
import KVEnvironment
import KVReplication

/// Fills in the `NodeStatus` that `kvctl status` shows.
///
/// SENDABLE: touched on the home scheduler only.
final class StatusReporter: @unchecked Sendable {
    private let settings: NodeSettings
    private let identity: NodeIdentity
    private let home: any Scheduler
    private let host: GroupHost
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let health: HealthReports
    private let storage: NodeStorage
    private let snapshots: SnapshotCoordinator
    private let lifecycle: Lifecycle
    private let cluster: ClusterView
    private let leaders: LeaderDirectory
    private let readinessWatch: ReadinessWatch
    private let alarms: Alarms

    init(
        _ context: NodeContext,
        _ host: GroupHost,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ health: HealthReports,
        _ storage: NodeStorage,
        _ snapshots: SnapshotCoordinator,
        _ lifecycle: Lifecycle,
        _ cluster: ClusterView,
        _ leaders: LeaderDirectory,
        _ readinessWatch: ReadinessWatch,
        _ alarms: Alarms
    ) {
        settings = context.settings
        identity = context.identity
        home = context.home
        self.host = host
        self.controller = controller
        self.groups = groups
        self.health = health
        self.storage = storage
        self.snapshots = snapshots
        self.lifecycle = lifecycle
        self.cluster = cluster
        self.leaders = leaders
        self.readinessWatch = readinessWatch
        self.alarms = alarms
    }

    func status(completion: @escaping @Sendable (NodeStatus) -> Void) {
        home.perform { [self] in completion(currentStatus) }
    }

    /// The node's current status.
    ///
    /// Read this property only on the home scheduler.
    var currentStatus: NodeStatus {
        var status = NodeStatus(
            node: settings.node,
            cluster: identity.cluster,
            incarnation: identity.incarnation,
            softwareVersion: settings.softwareVersion,
            isReady: readinessWatch.isReady,
            alarms: currentAlarms,
            groups: groups.sorted.map(status(of:)),
            peers: cluster.members.keys.filter { $0 != settings.node }.ordered().map { id in
                NodeStatus.Peer(
                    id: id,
                    isConnected: cluster.isConnected(id),
                    addresses: cluster.addresses(of: id)
                )
            },
            storage: storageCounters
        )
        status.isRemoved = lifecycle.isRemoved
        status.disks = health.disks
        status.snapshots = outgoingSnapshots
        status.locations = groupLocations
        status.slotRanges = slotRanges
        let generation = controller.state.eviction.generation
        if generation > 0 { status.evictionRulesSinceMs = generation }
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
                leader: leaders.leader(of: id),
                term: max(groups[id]?.term ?? 0, leaders.claimedTerm(of: id)),
                nodes: Set(placements.values.filter { !$0.isArriving || id == .controller }.map(\.node)).ordered(),
                voterCount: min(voters.count { !$0.isArriving }, voters.count { !$0.isLeaving })
            )
        }
    }

    /// The group of each slot range, in the order of slots; adjacent ranges of one group are merged.
    private var slotRanges: [NodeStatus.SlotRange] {
        var ranges: [NodeStatus.SlotRange] = []
        while case let next = (ranges.last?.last ?? -1) + 1, next < Slot.count {
            let shard = cluster.shardMap.shard(of: Slot(rawValue: UInt16(next)))
            let (slots, group) = (cluster.shardMap.slots(of: shard), cluster.shardMap.owner(of: shard).group)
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
            logBytes: host.log.retainedBytes,
            lag: lag,
            shards: group.id == .controller ? [] : shards(heldBy: group)
        )
    }

    /// The group's shards, excluding any that the local replica has not adopted yet.
    private func shards(heldBy group: GroupReplica) -> [ShardID] {
        group.tablets.filter { hosted in
            guard let owner = cluster.owner(of: hosted.shard) else { return false }
            return owner.group == group.id && hosted.presentEpoch >= owner.epoch
        }.map(\.shard)
    }

    var storageCounters: NodeStatus.Storage {
        var storage = NodeStatus.Storage()
        storage.flushes = self.storage.deletedWork.flushes
        storage.compactions = self.storage.deletedWork.compactions
        for group in groups.sorted {
            for hosted in group.tablets {
                let statistics = hosted.tablet.statistics
                storage.flushes += statistics.flushes
                storage.compactions += statistics.compactions
                storage.tables += UInt64(statistics.tablesPerLevel.reduce(0, +))
                storage.tableBytes += statistics.bytesPerLevel.reduce(0, +)
                storage.dataBytes += statistics.ownBytes
            }
        }
        storage.expiredKeys = host.expiredKeys
        storage.evictedKeys = host.evictedKeys
        storage.logCuts = UInt64(host.log.segmentsDropped)
        storage.snapshotsInstalled = snapshots.installedCount
        return storage
    }
}

import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRouting

/// Gathers the `NodeMeasurements` from which kvnode publishes its metrics.
///
/// SENDABLE: touched on the home scheduler only.
package final class MetricsCollector: @unchecked Sendable {
    private let core: NodeCore
    private let requests: RequestPath
    private let evictionKeeper: EvictionKeeper
    private let shardMover: ShardMover
    private let placementRunner: PlacementRunner
    private let alarms: Alarms
    private let statusReporter: StatusReporter

    init(
        _ core: NodeCore,
        _ requests: RequestPath,
        _ evictionKeeper: EvictionKeeper,
        _ shardMover: ShardMover,
        _ placementRunner: PlacementRunner,
        _ alarms: Alarms,
        _ statusReporter: StatusReporter
    ) {
        self.core = core
        self.requests = requests
        self.evictionKeeper = evictionKeeper
        self.shardMover = shardMover
        self.placementRunner = placementRunner
        self.alarms = alarms
        self.statusReporter = statusReporter
    }

    package func measure(completion: @escaping @Sendable (NodeMeasurements) -> Void) {
        core.home.perform { [self] in completion(measurements) }
    }

    /// For every this many sleeping replicas, one more collection of metrics is skipped, up to `skipsMax` in a row.
    ///
    /// A collection visits every replica, which is costly on an idle node with many groups.
    private static let sleepersPerSkip = 64
    private static let skipsMax = 3
    private var skips = 0

    package func takeIsDue() -> Bool {
        assert(core.home.isCurrentOrIdle)
        let isDue = skips >= min(core.groups.sorted.count(where: \.isIdle) / Self.sleepersPerSkip, Self.skipsMax)
        skips = isDue ? 0 : skips + 1
        return isDue
    }

    package var measurements: NodeMeasurements {
        var found = NodeMeasurements(
            status: statusReporter.currentStatus,
            alarms: Set(alarms.standingAlarms.map(\.alarm)),
            timings: core.host.timings,
            log: core.host.log.timings,
            logSegments: core.host.log.segmentCount,
            snapshots: (
                core.snapshots.sentCount, core.snapshots.failedCount, core.snapshots.extendedCount,
                core.snapshots.transferCount
            )
        )
        found.snapshotBytes = (
            core.snapshots.sentBytes, core.snapshots.receivedBytes, core.snapshots.reusedBytes, core.snapshots.keptBytes
        )
        found.featureLevel = core.controller.state.featureLevel
        found.moves = (
            core.controller.state.moves.count, shardMover.moving.finishedCount, shardMover.moving.givenUpCount
        )
        found.ranges = core.controller.state.shardMap?.ranges
        found.placement = placementRunner.placing.numbers
        found.changes = requests.changeServer.changeCounts
        found.eviction = evictionKeeper.status
        found.loops = core.groupLoops?.counters ?? [GroupLoops.Counters()]
        found.multiSlotRequests = requests.router.multiSlotRequests.values.reduce(0, +)
        found.directReads = requests.router.directReads.counts
        found.repeatedReads = requests.router.repeatedReads
        found.answers = core.host.answers.counts
        found.transactions = requests.coordinator.counters
        found.locks = (requests.lockResolver.lockedShards.count, requests.lockResolver.resolvedCount)
        found.queues.jobs = requests.coordinator.waitingCount
        found.queues.leader = requests.parking.parkedCount(.leader)
        found.queues.proxied = requests.router.forwardedCount
        found.queues.logBytes = core.host.log.queuedBytes
        found.storage = core.storage.deletedWork.counters
        for group in core.groups.sorted {
            add(group, to: &found)
            for hosted in group.tablets { add(hosted, of: group.id, to: &found) }
        }
        addShared(to: &found.storage)
        return found
    }

    private func add(_ group: GroupReplica, to found: inout NodeMeasurements) {
        found.groups.append(
            NodeMeasurements.Group(
                id: group.id,
                elections: group.electionsBegun,
                leaderChanges: group.leaderChanges,
                damagedMessages: group.damagedEntriesReceived,
                strayMessages: group.strayMessages,
                leaseReads: group.leaseReads,
                readsPastSlowEntries: group.readsPastSlowEntries,
                readsAtFollower: group.readsAtFollower,
                readsPassedToLeader: group.readsPassedToLeader,
                stalledNanoseconds: group.stalledTicks * core.settings.group.tickNanoseconds,
                throttledNanoseconds: group.throttledNanoseconds,
                programs: group.programsRun,
                unloggedPrograms: group.unloggedPrograms,
                plainWritesInRounds: group.plainWritesInRounds,
                writeParts: group.partsProposed,
                orphans: group.orphansFound,
                keyCounts: group.keyCounts,
                history: group.historyNumbers,
                loop: core.groupLoops?.loop(of: group.id) ?? 0
            )
        )
        let queues = group.queues
        found.queues.reads += queues.reads
        found.queues.barriers += queues.barriers
        found.queues.apply += queues.applyEntries
        found.queues.proposalBytes += queues.proposalBytes
    }

    private func add(_ hosted: HostedTablet, of group: GroupID, to found: inout NodeMeasurements) {
        let statistics = hosted.tablet.statistics
        found.shards.append(
            NodeMeasurements.Shard(
                group: group,
                shard: hosted.shard,
                bytes: statistics.fileBytes,
                memtableBytes: UInt64(statistics.activeMemtableBytes)
            )
        )
        found.storage.addCounters(statistics)
        found.storage.compactionBacklogBytes += hosted.tablet.compactionBacklogBytes
        found.storage.foreignBytes += statistics.foreignBytes
        found.storage.sealedMemtables += UInt64(statistics.sealedMemtables)
        found.storage.pressure = max(found.storage.pressure, hosted.tablet.pressure)
        found.storage.tablesPerLevel.add(statistics.tablesPerLevel.map { UInt64($0) })
        found.storage.bytesPerLevel.add(statistics.bytesPerLevel)
        found.storage.valueFiles += statistics.valueFileCount
        found.storage.valueFileBytes += statistics.valueFileBytes
        found.storage.deadValueBytes += statistics.deadValueBytes
    }

    private func addShared(to storage: inout StorageMeasurements) {
        let shared = self.core.storage.shared
        storage.memtableBytes = UInt64(max(0, shared.memtableBytes))
        storage.memtableBytesMax = UInt64(max(0, shared.memtableBytesMax))
        let lookups = shared.blockCache.lookups
        storage.cacheHits = lookups.hits
        storage.cacheMisses = lookups.misses
        storage.inlineReads = shared.blockCache.inlineReads
        storage.expiredKeys = core.host.expiredKeys
        storage.evictedKeys = core.host.evictedKeys
        storage.expiryDelayMilliseconds = core.groups.sorted.map(\.expiryDelayMilliseconds).max() ?? 0
        storage.unindexedTables = core.groups.sorted.flatMap(\.tablets).reduce(0) { $0 + $1.tablet.unindexedTableCount }
        storage.indexBytes = UInt64(shared.tableCache.bytes)
        (storage.openTables, storage.tableOpenings) = (shared.tableCache.openCount, shared.tableCache.openingCount)
        storage.cacheBytes = UInt64(max(0, shared.blockCache.bytes))
        storage.cacheBytesMax = UInt64(max(0, shared.blockCache.bytesMax))
        storage.checkedBytes = self.core.storage.checkedBytes
        storage.filterNegatives = shared.blockCache.filterNegatives
        storage.filterFalsePositives = shared.blockCache.filterFalsePositives
    }
}

extension [UInt64] {
    /// Adds another array to this one element by element, padding this array with zeros if it is shorter.
    fileprivate mutating func add(_ other: [UInt64]) {
        if count < other.count { append(contentsOf: repeatElement(0, count: other.count - count)) }
        for index in other.indices { self[index] += other[index] }
    }
}

import KVAdminModel
import KVBase
import KVConfiguration
import KVNodeCore
import KVOperations
import KVPeer
import KVReplication
import KVRequests
import KVRouting
import KVService
import KVTLS
import KVTelemetry
import Synchronization

/// Publishes the measurements of the node and the process as metrics.
///
/// A scrape never waits for the node. It gets the latest measurements, which are usually up to a second old.
final class NodeMetrics: Sendable {
    private struct Last {
        var node: NodeMeasurements
        var peers: [NodeID: PeerStatistics]
    }

    /// Metrics whose series are removed when their peer, replica or shard goes away, or when leadership is lost.
    private static let transient: [Metric] = [
        .raftReplicationLag, .peerConnected, .peerQueueBytes, .shardBytes, .shardMemtableBytes, .raftState, .raftTerm,
        .raftIsLeader, .raftLeaderID, .raftCommittedIndex, .raftAppliedIndex, .raftLogSize, .raftLogBytes,
        .raftElectionsTotal, .raftLeaderChangesTotal, .raftMessagesRefusedTotal, .raftLeaseReadsTotal,
        .raftFollowerReadsTotal, .raftFollowerReadsForwardedTotal,
        .writeStallSecondsTotal, .keys, .dataBytes, .orphanedBytes, .orphansFoundTotal, .leaderScriptsTotal,
        .unloggedScriptsTotal, .executorWritesTotal,
        .historyBytes, .historyOldestTime, .historyTrimsTotal, .groupLoop, .evictionUsedBytes, .evictionLimitBytes,
    ]

    private let last = Mutex<Last?>(nil)
    private let startSeconds: Double
    private let watch: HostWatch
    private let memory: MemoryKeeper
    private let certificates: TLSContexts?

    init(
        _ registry: MetricRegistry,
        _ watch: HostWatch,
        _ memory: MemoryKeeper,
        _ certificates: TLSContexts?,
        startMilliseconds: UInt64
    ) {
        self.watch = watch
        self.memory = memory
        self.certificates = certificates
        startSeconds = Double(startMilliseconds) / 1_000
        registry.collect { [weak self] registry in self?.show(in: registry) }
    }

    /// Thread-safe.
    func update(_ node: NodeMeasurements, _ peers: [NodeID: PeerStatistics]) {
        last.withLock { $0 = Last(node: node, peers: peers) }
    }

    private func show(in registry: MetricRegistry) {
        showProcess(in: registry)
        showTransfers(TransferCounters.process.counts, in: registry)
        guard let last = last.withLock({ $0 }) else { return }
        let node = last.node
        registry.gauge(.raftNodeHealth).set(node.status.isReady ? 1 : 0)
        for alarm in NodeAlarm.allCases {
            registry.gauge(.alarm, alarm.rawValue).set(node.alarms.contains(alarm) ? 1 : 0)
        }
        for metric in Self.transient { registry.removeAll(metric) }
        registry.gauge(.featureLevel).set(Double(node.featureLevel))
        registry.gauge(.shards).set(Double(node.ranges?.count ?? 0))
        registry.counter(.shardSplitsTotal).set(UInt64(node.ranges?.splits.count ?? 0))
        registry.gauge(.shardsMoving).set(Double(node.moves.underWay))
        registry.counter(.shardMovesTotal, "moved").set(node.moves.finished)
        registry.counter(.shardMovesTotal, "given_up").set(node.moves.givenUp)
        for group in node.status.groups { show(group, in: registry) }
        for group in node.groups { show(group, in: registry) }
        for (peer, numbers) in last.peers { show(peer, numbers, in: registry) }
        for (loop, counters) in node.loops.enumerated() {
            registry.counter(.loopJobsTotal, "\(loop)").set(counters.jobs)
            registry.counter(.loopBusySecondsTotal, "\(loop)").set(counters.busyNanoseconds)
        }
        showRequests(node, in: registry)
        showTransactions(node, in: registry)
        showStorage(node, in: registry)
        showPlacement(node, in: registry)
        showStandby(node.status.standby, in: registry)
        registry.gauge(.standbyKeptTablets).set(Double(node.status.keptTabletCount))
        showWatches(node.changes, in: registry)
        showEviction(node.eviction, in: registry)
    }

    private func showTransfers(_ counts: TransferCounters.Counts, in registry: MetricRegistry) {
        registry.counter(.uploadsTotal).set(counts.uploads)
        registry.counter(.uploadsFailedTotal).set(counts.failedUploads)
        registry.counter(.uploadedBytesTotal).set(counts.uploadedBytes)
        registry.counter(.uploadSkippedBytesTotal).set(counts.skippedBytes)
        registry.counter(.downloadsTotal).set(counts.downloads)
        registry.counter(.downloadedBytesTotal).set(counts.downloadedBytes)
    }

    private func showStandby(_ standby: NodeStatus.Standby?, in registry: MetricRegistry) {
        registry.gauge(.standbyNodes).set(Double(standby?.nodes.count ?? 0))
        registry.gauge(.standbyRecoveryPoint).set(Double(standby?.recoveryPointMs ?? 0) / 1_000)
        registry.gauge(.standbyLagSeconds).set(Double(standby?.lagMs ?? 0) / 1_000)
        registry.gauge(.standbyConsistent).set(standby?.isConsistent == true ? 1 : 0)
    }

    private func showEviction(_ status: EvictionStatus, in registry: MetricRegistry) {
        for (scope, rule) in status.rules.all {
            registry.gauge(.evictionLimitBytes, "\(scope)").set(Double(rule.bytesMax))
        }
        for (scope, bytes) in status.bytes { registry.gauge(.evictionUsedBytes, "\(scope)").set(Double(bytes)) }
    }

    private func showWatches(_ counts: ChangeCounts, in registry: MetricRegistry) {
        registry.gauge(.watches).set(Double(counts.openQueries))
        registry.gauge(.watchTailBytes).set(Double(counts.tailBytes))
        registry.counter(.watchEventsTotal).set(counts.events)
        registry.counter(.watchReadsTotal).set(counts.reads)
        registry.counter(.watchCompactedTotal).set(counts.compacted)
    }

    private func showPlacement(_ node: NodeMeasurements, in registry: MetricRegistry) {
        let driver = node.placement
        for goal in PlacementGoal.allCases {
            registry.counter(.placementStepsTotal, goal.rawValue).set(driver.steps[goal] ?? 0)
            registry.gauge(.placementUnmetSeconds, goal.rawValue).set(Double(driver.unmetNanoseconds[goal] ?? 0) / 1e9)
        }
        registry.gauge(.placementStepsUnderWay).set(Double(driver.stepsUnderWay))
        registry.gauge(.placementUnderReplicatedGroups).set(Double(driver.underReplicatedGroups))
        registry.counter(.placementMovedBytesTotal).set(driver.movedBytes)
        registry.counter(.multiSlotRequestsTotal).set(node.multiSlotRequests)
        registry.counter(.directReadsTotal).set(node.directReads.answered)
        registry.counter(.directReadsReturnedTotal).set(node.directReads.returned)
        registry.counter(.repeatedReadsTotal).set(node.repeatedReads)
        registry.gauge(.openAnswers).set(Double(node.answers.open))
        registry.gauge(.openAnswersBytes).set(Double(node.answers.bytes))
        registry.counter(.openAnswersDelayedTotal).set(node.answers.delayed)
        registry.counter(.openAnswersExpiredTotal).set(node.answers.expired)
        registry.counter(.openAnswersRefusedTotal).set(node.answers.refused)
    }

    private func showProcess(in registry: MetricRegistry) {
        let host = watch.readings
        registry.counter(.processCPU).set(HostProcess.processorNanoseconds)
        registry.gauge(.processResidentBytes).set(Double(HostProcess.residentBytes))
        registry.gauge(.processVirtualBytes).set(Double(host.virtualBytes))
        registry.gauge(.processOpenDescriptors).set(Double(host.openDescriptors))
        registry.gauge(.processMaxDescriptors).set(Double(host.descriptorsMax))
        registry.gauge(.processThreads).set(Double(host.threads))
        registry.gauge(.processStartTime).set(startSeconds)
        registry.gauge(.buildInfo, ProductVersion.text).set(1)
        registry.counter(.logLinesDroppedTotal).set(StandardError.droppedLines)
        registry.gauge(.certificateExpiry).set(Double(certificates?.expiry.ends ?? 0))
        registry.gauge(.memoryLimitBytes).set(Double(host.memoryLimitBytes))
        registry.gauge(.memoryPlannedBytes).set(Double(memory.plan.limitBytes))
        registry.gauge(.clientBufferBytes).set(Double(memory.bufferedBytes + (memory.replies?.bytes ?? 0)))
        registry.gauge(.memoryWaiters).set(Double(memory.replies?.waitingCount ?? 0))
        for disk in host.disks {
            registry.gauge(.diskFreeBytes, disk.location).set(Double(disk.free))
            registry.gauge(.diskSizeBytes, disk.location).set(Double(disk.size))
        }
    }

    private func show(_ group: NodeStatus.Group, in registry: MetricRegistry) {
        let (id, role) = (group.id, NodeStatus.Role(rawValue: group.role))
        registry.gauge(.raftState, id).set(role == .leader ? 2 : role == .candidate ? 1 : 0)
        registry.gauge(.raftTerm, id).set(Double(group.term))
        registry.gauge(.raftIsLeader, id).set(role == .leader ? 1 : 0)
        registry.gauge(.raftLeaderID, id).set(group.leader.flatMap { Double($0) } ?? 0)
        registry.gauge(.raftCommittedIndex, id).set(Double(group.commitIndex))
        registry.gauge(.raftAppliedIndex, id).set(Double(group.appliedIndex))
        let entries = group.lastIndex >= group.firstIndex ? group.lastIndex - group.firstIndex + 1 : 0
        registry.gauge(.raftLogSize, id).set(Double(entries))
        registry.gauge(.raftLogBytes, id).set(Double(group.logBytes))
        for (peer, lag) in group.lag { registry.gauge(.raftReplicationLag, id, peer).set(Double(lag)) }
    }

    private func show(_ group: NodeMeasurements.Group, in registry: MetricRegistry) {
        let id = "\(group.id)"
        registry.counter(.raftElectionsTotal, id).set(group.elections)
        registry.counter(.raftLeaderChangesTotal, id).set(group.leaderChanges)
        registry.counter(.raftMessagesRefusedTotal, id, "damaged").set(group.damagedMessages)
        registry.counter(.raftMessagesRefusedTotal, id, "stray").set(group.strayMessages)
        registry.counter(.raftLeaseReadsTotal, id).set(group.leaseReads)
        registry.counter(.raftReadsPastSlowEntriesTotal, id).set(group.readsPastSlowEntries)
        registry.counter(.raftFollowerReadsTotal, id).set(group.readsAtFollower)
        registry.counter(.raftFollowerReadsForwardedTotal, id).set(group.readsPassedToLeader)
        registry.counter(.writeStallSecondsTotal, id).set(group.stalledNanoseconds)
        registry.counter(.writeSlowdownSecondsTotal, id).set(group.throttledNanoseconds)
        registry.counter(.leaderScriptsTotal, id).set(group.programs)
        registry.counter(.unloggedScriptsTotal, id).set(group.unloggedPrograms)
        registry.counter(.executorWritesTotal, id).set(group.plainWritesInRounds)
        registry.counter(.largeWritePartsTotal, id).set(group.writeParts)
        registry.counter(.orphansFoundTotal, id).set(group.orphans)
        registry.gauge(.groupLoop, id).set(Double(group.loop))
        if let history = group.history {
            registry.gauge(.historyBytes, id).set(Double(history.bytes))
            registry.counter(.historyTrimsTotal, id).set(history.trims)
            if let time = history.oldestTime { registry.gauge(.historyOldestTime, id).set(Double(time) / 1_000) }
        }
        guard let counts = group.keyCounts else { return }
        registry.gauge(.orphanedBytes, id).set(Double(counts.orphanedBytes))
        for type in ValueType.allCases {
            registry.gauge(.keys, id, type.name).set(Double(counts.keys[type] ?? 0))
            registry.gauge(.dataBytes, id, type.name).set(Double(counts.bytes[type] ?? 0))
        }
    }

    private func show(_ peer: NodeID, _ numbers: PeerStatistics, in registry: MetricRegistry) {
        registry.gauge(.peerConnected, "\(peer)").set(numbers.isConnected ? 1 : 0)
        registry.gauge(.peerQueueBytes, "\(peer)").set(Double(numbers.queuedBytes))
        registry.counter(.peerSentBytesTotal, "\(peer)").set(numbers.sentBytes)
    }
}

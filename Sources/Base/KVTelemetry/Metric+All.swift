extension Metric {
    /// Counts the instruments that were dropped because the registry was full.
    static let droppedTotal = Metric(
        "kv_metrics_dropped_total",
        .counter,
        help: "Series dropped because the limit on series was reached."
    )

    /// Every metric that kv defines.
    ///
    /// A test compares this list with docs/reference/metrics.md.
    package static let all: [Metric] = [
        .operationsTotal, .operationsLatency, .requestsTotal, .requestsSeconds, .httpRequestDuration, .connections,
        .connectionsTotal, .rejectedTotal, .receivedBytesTotal, .sentBytesTotal, .raftState, .raftTerm,
        .raftIsLeader, .raftLeaderID, .raftCommittedIndex, .raftAppliedIndex, .raftLogSize, .raftLogBytes,
        .raftReplicationLag, .raftNodeHealth, .raftRequestLatency, .raftElectionsTotal, .raftCommitStage,
        .raftBatchEntries, .levelFileCount, .levelSizeBytes, .flushesTotal, .compactionsTotal, .logCutsTotal,
        .tables, .tableBytes, .snapshotsInstalledTotal, .processCPU, .processResidentBytes, .processOpenDescriptors,
        .processStartTime, .buildInfo, .raftLeaderChangesTotal, .raftMessagesRefusedTotal, .raftLeaseReadsTotal,
        .raftFollowerReadsTotal, .raftFollowerReadsForwardedTotal, .raftReadsPastSlowEntriesTotal,
        .directReadsTotal,
        .directReadsReturnedTotal,
        .repeatedReadsTotal, .openAnswers, .openAnswersBytes, .openAnswersDelayedTotal, .openAnswersExpiredTotal,
        .openAnswersRefusedTotal,
        .raftBatchRequests,
        .raftReadBatchRequests, .slowRequestsTotal, .snapshotsSentTotal, .snapshotsFailedTotal, .snapshotTransfers,
        .snapshotSentBytesTotal, .snapshotReceivedBytesTotal, .snapshotReusedBytesTotal, .snapshotKeptBytes,
        .logWriteSeconds, .logSyncSeconds, .logWrittenBytesTotal, .logSegments, .queueLength, .queueBytes,
        .peerConnected, .peerQueueBytes, .peerSentBytesTotal, .flushedBytesTotal, .compactionReadBytesTotal,
        .compactionWrittenBytesTotal, .compactionBacklogBytes, .trivialMovesTotal, .writeStallsTotal,
        .writeStallSecondsTotal, .storageFailuresTotal, .tableCheckedBytesTotal, .storagePressure, .memtableBytes,
        .memtableLimitBytes,
        .sealedMemtables, .blockCacheHitsTotal, .blockCacheMissesTotal, .blockCacheBytes, .blockCacheLimitBytes,
        .blockInlineReadsTotal, .memoryPlannedBytes, .tableIndexBytes, .clientBufferBytes, .memoryWaiters,
        .tablesOpen, .tableOpensTotal, .loopBusySecondsTotal,
        .loopJobsTotal, .groupLoop, .longestTurnSeconds, .longTurnsTotal,
        .bloomNegativesTotal, .bloomFalsePositivesTotal, .shardBytes, .shardMemtableBytes, .shardMovesTotal,
        .shards, .shardSplitsTotal, .foreignBytes,
        .shardsMoving, .alarm, .certificateExpiry, .logLinesDroppedTotal, .featureLevel,
        .placementStepsTotal, .placementStepsUnderWay, .placementMovedBytesTotal, .placementUnmetSeconds,
        .placementUnderReplicatedGroups, .multiSlotRequestsTotal,
        .expiredKeysTotal, .expiryDelaySeconds, .unindexedTables,
        .evictedKeysTotal, .evictionUsedBytes, .evictionLimitBytes,
        .keys, .dataBytes, .orphanedBytes, .orphansFoundTotal, .leaderScriptsTotal, .unloggedScriptsTotal,
        .executorWritesTotal, .largeWritePartsTotal,
        .uploadsTotal, .uploadsFailedTotal, .uploadedBytesTotal, .uploadSkippedBytesTotal, .downloadsTotal,
        .downloadedBytesTotal,
        .blockedClients, .sequencesTotal, .sequencedCommandsTotal, .optionalSequencesTotal,
        .transactionJobsTotal, .transactionJobsWaiting, .transactionRoundsTotal, .transactionPassesTotal,
        .transactionFetchedBytesTotal, .lockedShards, .locksResolvedTotal, .lockWaitSeconds,
        .subscriptions, .messagesPublishedTotal, .messagesDeliveredTotal, .messageQueueBytes, .messageQueueDropsTotal,
        .trackedKeys, .invalidationsTotal,
        .sentinelMasterID, .sentinelSwitchesTotal,
        .etcdRevision, .etcdCompactedRevision, .etcdKeys, .etcdLiveBytes, .etcdStoredBytes, .etcdLeases, .etcdWatches,
        .etcdLaggingWatches, .etcdSnapshotsTotal, .etcdSnapshotBytesTotal,
        .backupScheduled, .backupLagSeconds, .backupLastTime, .backupGaps, .backupStoredBytes,
        .backupUploadedBytesTotal,
        .standbyNodes, .standbyRecoveryPoint, .standbyLagSeconds, .standbyConsistent,
        .watches, .watchCompactedTotal, .watchEventsTotal, .watchReadsTotal, .watchTailBytes,
        .historyBytes, .historyOldestTime, .historyTrimsTotal,
        .diskFreeBytes, .diskSizeBytes, .memoryLimitBytes, .processMaxDescriptors, .processThreads,
        .processVirtualBytes, .droppedTotal,
    ]
}

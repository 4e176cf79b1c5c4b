package import KVAdminModel
package import KVBase
package import KVEnvironment
package import KVRequests
package import KVService

// The interface for the process that hosts the node.

extension Node {
    /// The bytes in the block cache.
    ///
    /// Any thread.
    package var blockCacheBytes: Int { storage.shared.blockCache.bytes }

    /// Changes the capacity of the block cache, and returns unused memory to the system if `isShort`.
    ///
    /// It can take milliseconds, so call it on a worker.
    package func resizeBlockCache(to bytesMax: Int, isShort: Bool) {
        storage.shared.resizeBlockCache(to: bytesMax)
        if isShort { storage.shared.releaseIdleMemory() }
    }

    /// Sets the interpreter with which this node's leaders run scripts.
    package func setProgramRunner(_ runner: any ProgramRunner) {
        home.perform { [self] in host.programRunner = runner }
    }

    /// The memory budget for replies, or nil if the node has no memory limit.
    ///
    /// Any thread may read this.
    package var replyBudget: ReplyBudget? { router.replyBudget }

    /// The clock that this node uses, which is protected against a wrong host clock.
    ///
    /// Any thread.
    package var steadyClock: any Clock { clockKeeper.steadyClock }

    /// Creates an administrator once this node leads group 0, if the cluster has none or `isRecovery` is set.
    ///
    /// Any thread.
    package func makeAdministrator(_ name: String, hash: String, isRecovery: Bool) {
        users.makeAdministrator(name, hash: hash, isRecovery: isRecovery)
    }

    /// Hands the leadership of every group over and waits until others lead, so that the node can stop without a client
    /// noticing.
    ///
    /// `completion` is called on the home scheduler, at the latest after two seconds.
    package func handOver(completion: @escaping @Sendable () -> Void) { leadership.handOver(completion: completion) }

    /// Changes the `placement.*` settings of the running node.
    ///
    /// Any thread.
    package func setPlacementSettings(_ new: PlacementSettings) { placementRunner.setPlacementSettings(new) }

    /// Compacts this node's tablets, or only those of `shard`.
    ///
    /// `completion` is called once, on any thread.
    package func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    ) { tabletJobs.compact(shard, completion: completion) }

    /// Whether the replicas are healthy, have leaders and are caught up, and no other cluster claims this node.
    ///
    /// Home scheduler.
    package var isReady: Bool { readinessWatch.isReady }

    /// Raises or updates an alarm about the host, or clears it if `text` is nil.
    ///
    /// Any thread.
    package func setHostAlarm(_ alarm: NodeAlarm, _ text: String?) { alarms.setHostAlarm(alarm, text) }

    /// Records the disk usage that the host has measured.
    ///
    /// Any thread.
    package func setHostDisks(_ disks: [NodeStatus.Disk]) { alarms.setHostDisks(disks) }

    /// The active alarms with their remedies.
    ///
    /// Home scheduler.
    package var standingAlarms: [(alarm: NodeAlarm, text: String)] { alarms.standingAlarms }

    /// The storage counters since the process started.
    ///
    /// Home scheduler.
    package var storageCounters: NodeStatus.Storage { statusReporter.storageCounters }

    /// Gathers the node's metrics.
    ///
    /// Any thread; `completion` is called on the home scheduler.
    package func measure(completion: @escaping @Sendable (NodeMeasurements) -> Void) {
        metrics.measure(completion: completion)
    }

    /// The current metrics; this visits every tablet, but does no I/O.
    ///
    /// Home scheduler.
    package var measurements: NodeMeasurements { metrics.measurements }

    /// Sets the closure that reads process statistics, such as CPU time and memory.
    ///
    /// Any thread may call this. The closure runs on the home scheduler.
    package func setProcessReader(_ read: @escaping @Sendable () -> NodeSummary.Process) {
        overview.setProcessReader(read)
    }

    /// Stops the process gracefully at an administrator's request; if nil, such requests are refused.
    package var onStopRequested: (@Sendable () -> Void)? {
        get { administration.onStopRequested }
        set { administration.onStopRequested = newValue }
    }
}

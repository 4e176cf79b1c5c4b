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

    /// Lets this node's leaders run programs.
    package func setProgramRunner(_ runner: any ProgramRunner) {
        home.perform { [self] in host.programRunner = runner }
    }

    /// Nil if the node has no memory limit; any thread.
    package var replyBudget: ReplyBudget? { router.replyBudget }

    /// The time that this node uses, even if its host's clock is wrong.
    ///
    /// Any thread.
    package var steadyClock: any Clock { clockKeeper.steadyClock }

    /// Makes an administrator as soon as this node leads group 0: where there is none, or in a recovery in any case.
    ///
    /// Any thread.
    package func makeAdministrator(_ name: String, hash: String, isRecovery: Bool) {
        users.makeAdministrator(name, hash: hash, isRecovery: isRecovery)
    }

    /// Hands the leadership of every group over and waits until others lead, so that the node can stop without a client noticing.
    ///
    /// `completion` is called on the home scheduler, at the latest after two seconds.
    package func handOver(completion: @escaping @Sendable () -> Void) { leadership.handOver(completion: completion) }

    /// Changes the `placement.*` settings of the running node.
    ///
    /// Any thread.
    package func setPlacementSettings(_ new: PlacementSettings) { placementRunner.setPlacementSettings(new) }

    /// Rewrites this node's own tablets, one shard's where named; `completion` is called once, on any thread, when that is done or has
    /// failed.
    package func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    ) { tabletJobs.compact(shard, completion: completion) }

    /// Whether every group knows a leader, works here and is level with it, and nobody else lays claim to this node.
    ///
    /// Home scheduler.
    package var isReady: Bool { readinessWatch.isReady }

    /// Raises an alarm that the host watches for, changes its text, or clears it.
    ///
    /// Any thread.
    package func setHostAlarm(_ alarm: NodeAlarm, _ text: String?) { alarms.setHostAlarm(alarm, text) }

    /// Takes what the host found on the node's disks, for its status.
    ///
    /// Any thread.
    package func setHostDisks(_ disks: [NodeStatus.Disk]) { alarms.setHostDisks(disks) }

    /// All alarms that stand, with what to do.
    ///
    /// Home scheduler.
    package var standingAlarms: [(alarm: NodeAlarm, text: String)] { alarms.standingAlarms }

    /// What storage did since the process started.
    ///
    /// Home scheduler.
    package var storageCounters: NodeStatus.Storage { statusReporter.storageCounters }

    /// Gathers all numbers.
    ///
    /// Any thread; `completion` is called on the home scheduler.
    package func measure(completion: @escaping @Sendable (NodeMeasurements) -> Void) {
        metrics.measure(completion: completion)
    }

    /// All numbers now: a walk over the groups' tablets, without I/O.
    ///
    /// Home scheduler.
    package var measurements: NodeMeasurements { metrics.measurements }

    /// Sets the source of the numbers that only the host process knows; it is called on the home scheduler.
    ///
    /// Any thread.
    package func setProcessReader(_ read: @escaping @Sendable () -> NodeSummary.Process) {
        overview.setProcessReader(read)
    }

    /// Stops the process gracefully at an administrator's request; if nil, such requests are refused.
    package var onStopRequested: (@Sendable () -> Void)? {
        get { administration.onStopRequested }
        set { administration.onStopRequested = newValue }
    }
}

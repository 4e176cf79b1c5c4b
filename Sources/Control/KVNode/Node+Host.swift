package import KVAdminModel
package import KVBase
package import KVEnvironment
package import KVNodeCore
package import KVOperations
import KVReplication
package import KVRequests
import KVRouting
package import KVService

// The interface for the process that hosts the node.

extension Node {
    /// Leaves time for the rest of a shutdown within the 30 seconds that service managers usually allow.
    private static let fetchNanosecondsMax: UInt64 = 10_000_000_000

    /// The current size of the block cache in bytes.
    ///
    /// Any thread may read this property.
    package var blockCacheBytes: Int { core.storage.shared.blockCache.bytes }

    /// Changes the capacity of the block cache.
    ///
    /// If memory is short (`isShort`), this also returns unused memory to the system. The call can take milliseconds,
    /// so make it on a worker.
    package func resizeBlockCache(to bytesMax: Int, isShort: Bool) {
        core.storage.shared.resizeBlockCache(to: bytesMax)
        if isShort { core.storage.shared.releaseIdleMemory() }
    }

    /// Sets the interpreter with which this node's leaders run scripts.
    package func setProgramRunner(_ runner: any ProgramRunner) {
        core.home.perform { [self] in core.host.programRunner = runner }
        control.keyUsage.sampler.setProgramRunner(runner)
    }

    /// The memory budget for replies, or nil if the node has no memory limit.
    ///
    /// Any thread may read this.
    package var replyBudget: ReplyBudget? { requests.router.replyBudget }

    /// The node's clock, which is protected against errors in the host's wall clock.
    ///
    /// Any thread may use it.
    package var steadyClock: any Clock { control.clockKeeper.steadyClock }

    /// Creates an administrator once this node leads group 0.
    ///
    /// Unless `isRecovery` is true, nothing happens if the cluster already has an administrator. Any thread may call
    /// this method.
    package func makeAdministrator(_ name: String, hash: String, isRecovery: Bool) {
        control.users.makeAdministrator(name, hash: hash, isRecovery: isRecovery)
    }

    /// Transfers the leadership of every group to other nodes, so that this node can stop without clients noticing.
    ///
    /// `completion` runs on the home scheduler once the new leaders have taken over, or after 2.5 seconds at the
    /// latest.
    package func handOver(completion: @escaping @Sendable () -> Void) {
        control.leadership.handOver { [self] in
            control.sentinel.updateSoon()
            // Let a running transaction round finish. Although this node no longer leads shard 0, it can still end the
            // round through the new leaders.
            guard !requests.coordinator.isIdle else { return awaitFetches(then: completion) }
            core.lifecycle.wait(
                until: core.clock.monotonicNanoseconds + 500_000_000,
                { self.requests.coordinator.isIdle },
                then: { self.awaitFetches(then: completion) }
            )
        }
    }

    /// Gives the peers time to fetch the replies to their writes, which may hold the only copy of a removed value.
    private func awaitFetches(then completion: @escaping @Sendable () -> Void) {
        guard core.host.answers.hasMessages else { return completion() }
        core.lifecycle.wait(
            until: core.clock.monotonicNanoseconds + Self.fetchNanosecondsMax,
            { !self.core.host.answers.hasMessages },
            then: { [self] in
                if core.host.answers.hasMessages {
                    core.log.warning("stopping before all long replies were fetched; their clients get an error")
                }
                completion()
            }
        )
    }

    /// Starts the node's sentinel, for the listener `resp_sentinel`.
    ///
    /// Any thread may call this method.
    package func startSentinel(_ observer: any SentinelObserver) { control.sentinel.start(observer) }

    package var sentinelService: any SentinelService { control.sentinel }

    /// Applies the settings that can change at run time: those of the slow log, of storage and of snapshots.
    ///
    /// Any thread may call this method.
    package func follow(_ changed: NodeSettings) {
        core.home.perform { [self] in
            core.host.timings.slow.thresholdNanoseconds = changed.slowRequestNanoseconds
            core.storage.follow(changed)
            core.snapshots.follow(changed.group)
        }
    }

    /// Changes the `placement.*` settings of the running node.
    ///
    /// Any thread may call this method.
    package func setPlacementSettings(_ new: PlacementSettings) { control.placementRunner.setPlacementSettings(new) }

    /// Compacts this node's tablets, or only those of `shard`.
    ///
    /// `completion` is called once, on any thread.
    package func compact(
        _ shard: ShardID?,
        completion: @escaping @Sendable (Result<[CompactedShard], ServiceError>) -> Void
    ) { control.tabletJobs.compact(shard, completion: completion) }

    /// Whether the node is ready to serve requests.
    ///
    /// All of its replicas must be healthy, know their leaders and be caught up, and no other cluster may claim the
    /// node. Read this property only on the home scheduler.
    package var isReady: Bool { control.readinessWatch.isReady }

    /// Raises or updates an alarm about the host, or clears the alarm if `text` is nil.
    ///
    /// Any thread may call this method.
    package func setHostAlarm(_ alarm: NodeAlarm, _ text: String?) { control.alarms.setHostAlarm(alarm, text) }

    /// Records the disk usage that the host has measured.
    ///
    /// Any thread may call this method.
    package func setHostDisks(_ disks: [NodeStatus.Disk]) { control.alarms.setHostDisks(disks) }

    /// The active alarms with their remedies.
    ///
    /// Read this property only on the home scheduler.
    package var standingAlarms: [(alarm: NodeAlarm, text: String)] { control.alarms.standingAlarms }

    /// The storage counters since the process started.
    ///
    /// Read this property only on the home scheduler.
    package var storageCounters: NodeStatus.Storage { control.statusReporter.storageCounters }

    /// Gathers the node's metrics.
    ///
    /// Any thread may call this method; `completion` runs on the home scheduler.
    package func measure(completion: @escaping @Sendable (NodeMeasurements) -> Void) {
        control.metrics.measure(completion: completion)
    }

    /// The node's current metrics.
    ///
    /// Reading them visits every tablet, but does no I/O. Use this property only on the home scheduler.
    package var measurements: NodeMeasurements { control.metrics.measurements }

    /// Sets the closure that reads process statistics, such as CPU time and memory.
    ///
    /// Any thread may call this. The closure runs on the home scheduler.
    package func setProcessReader(_ read: @escaping @Sendable () -> NodeSummary.Process) {
        control.overview.setProcessReader(read)
    }

    /// Stops the process gracefully at an administrator's request; if nil, such requests are refused.
    package var onStopRequested: (@Sendable () -> Void)? {
        get { control.administration.onStopRequested }
        set { control.administration.onStopRequested = newValue }
    }
}

import KVRaft

// An idle group sleeps through ticks, and writes its commit index to the log.
//
// The commit index normally goes with the next entries. Without those, a copy of the data directory would not show that
// the last entries are committed.

extension GroupReplica {
    /// The number of ticks, counted from the node's last tick, until this replica has work; at least 1.
    package var ticksUntilDue: Int {
        guard stopReason == nil else { return .max }
        guard isAtRest else { return ticks.ahead + 1 }
        let (count, isOver) = ticks.ahead.addingReportingOverflow(core.peek { $0.ticksUntilDue })
        return isOver ? .max : count
    }

    private var isAtRest: Bool {
        !hasWritesInFlight && durability.writesInFlight == 0 && reads.count == 0 && barriers.count == 0
            && pipeline.count == 0
            && !pressure.isFull && !isStorageBehind && !pipeline.isInstalling && !isQuarantined
            && core.transferTarget == nil
            && !core.peek { $0.hasUntoldCommit }
            && durability.hasRecorded(commit: core.log.commit, logged: host.log.commit(id))
    }

    /// Whether this leader sends heartbeats within the `count` ticks that the node takes now.
    package func isHeartbeatDue(with count: Int) -> Bool {
        stopReason == nil && core.peek { $0.ticksUntilHeartbeat }.map { ticks.ahead + $0 <= count } ?? false
    }

    /// Moves this group's next heartbeat forward to the last of `count` ticks, to coincide with another group's.
    package func joinHeartbeat(with count: Int) {
        if stopReason == nil, count > ticks.ahead { core.hastenHeartbeat(toTick: count - ticks.ahead) }
    }

    /// Gives the core the ticks that an idle node slept through, so that its timers are current before any input.
    func catchUp() {
        if settings.leases { core.now = host.clock.monotonicNanoseconds }
        let passed = host.pace.passed(at: host.clock.monotonicNanoseconds)
        // These ticks only advance counters, unless the turn took so long that a timer started in it is already due.
        for _ in 0..<ticks.catchUp(to: passed) { core.tick() }
    }

    /// Stalled commits raise an alarm after this long, which is longer than any request waits.
    private static let stalledSecondsMin = 10

    /// For how long this leader's entries have waited without any commit; nil below the alarm threshold.
    package var commitStalledSeconds: Int? {
        let seconds = Int(UInt64(ticks.stalled) * settings.tickNanoseconds / 1_000_000_000)
        return isLeader && seconds >= Self.stalledSecondsMin ? seconds : nil
    }

    /// If nothing was committed since the last tick, logs the commit index and eventually samples the state.
    func noteRest(_ count: Int) {
        let awaitsCommit = core.role == .leader && core.log.lastIndex > core.log.commit
        let hasCommitted = ticks.observe(commit: core.log.commit, awaitsCommit: awaitsCommit, after: count)
        guard !hasCommitted else { return }
        logCommit()
        if ticks.isIdle, core.log.applied == core.log.commit {
            noteHealthAtRest(core.log.applied)
        }
    }

    /// Writes the commit index to the log if the log does not have it yet.
    ///
    /// Home scheduler only.
    package func logCommit() {
        guard stopReason == nil, !core.peek({ $0.hasEffects }),
            durability.beginRecording(commit: core.log.commit, logged: host.log.commit(id))
        else { return }
        host.queue(NodeLogWork(group: id, hardState: core.hardState) {})
    }
}

import KVRaft

// An idle group skips ticks, and writes its commit index to the log.
//
// The commit index is normally written together with the next entries. An idle group must write it separately, or a
// copy of the data directory would not show that the last entries are committed.

extension GroupReplica {
    /// The number of ticks until this replica next has work to do, counted from the node's last tick; at least 1.
    package var ticksUntilDue: Int {
        guard stopReason == nil, !isAsleep else { return .max }
        guard isAtRest else { return ticks.ahead + 1 }
        let (count, isOver) = ticks.ahead.addingReportingOverflow(core.peek { $0.ticksUntilDue })
        return isOver ? .max : count
    }

    var isAtRest: Bool {
        !hasWritesInFlight && durability.writesInFlight == 0 && reads.count == 0 && barriers.count == 0
            && pipeline.count == 0 && !host.disk.isAvoided
            && !pressure.isFull && !isStorageBehind && !pipeline.isInstalling && !isQuarantined
            && core.transferTarget == nil
            && !core.peek { $0.hasUntoldCommit }
            && durability.hasRecorded(commit: core.log.commit, logged: host.log.commit(id))
    }

    /// Whether this leader's next heartbeat is due within `count` ticks.
    package func isHeartbeatDue(with count: Int) -> Bool {
        stopReason == nil && core.peek { $0.ticksUntilHeartbeat }.map { ticks.ahead + $0 <= count } ?? false
    }

    /// Sends the next heartbeat early, on tick number `count`, so that it goes out with another group's heartbeat.
    package func joinHeartbeat(with count: Int) {
        assert(host.home.isCurrentOrIdle)
        if stopReason == nil, count > ticks.ahead { core.hastenHeartbeat(toTick: count - ticks.ahead) }
    }

    /// Wakes this replica, and brings Raft's timers up to date; call it before passing any input to the Raft core.
    func catchUp() {
        wake()
        deliverPassedTicks()
    }

    /// Delivers the ticks that elapsed while the node was idle.
    func deliverPassedTicks() {
        if settings.leases { core.now = host.clock.monotonicNanoseconds }
        let passed = host.pace.passed(at: host.clock.monotonicNanoseconds)
        // These ticks normally fire no timer. A timer can fire only if it was started earlier in a very long turn.
        for _ in 0..<ticks.catchUp(to: passed) { core.tick() }
    }

    /// How long commits must stall before an alarm is raised.
    ///
    /// This is longer than any request waits.
    private static let stalledSecondsMin = 10

    /// How long this leader has been unable to commit its pending entries; nil below the alarm threshold.
    package var commitStalledSeconds: Int? {
        let seconds = Int(UInt64(ticks.stalled) * settings.tickNanoseconds / 1_000_000_000)
        return isLeader && seconds >= Self.stalledSecondsMin ? seconds : nil
    }

    /// Logs the commit index if it has not changed since the last tick.
    ///
    /// If the group stays idle, it also samples the state digest for comparison with the other replicas.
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
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, !core.peek({ $0.hasEffects }),
            durability.beginRecording(commit: core.log.commit, logged: host.log.commit(id))
        else { return }
        host.queue(NodeLogWork(group: id, hardState: core.hardState) { [weak self] in self?.commitLogged() })
    }
}

import KVBase
import KVReplication

extension Node {
    /// How often the node woke up for ticks; for tests.
    package var tickWakes: UInt64 { ticks.wakeCount }

    func scheduleTick() {
        let now = clock.monotonicNanoseconds
        let isIdle = ticks.takeIsIdle()
        host.pace.plan(isIdle ? ticksUntilDue : 1, of: settings.group.tickNanoseconds, from: now)
        scheduleTick(from: now)
    }

    private func scheduleTick(from now: UInt64) {
        let due = host.pace.due
        ticks.timer = home.schedule(afterNanoseconds: due > now ? due - now : 0) { [weak self] in
            guard let self, self.shutdown.phase != .closing else { return }
            if self.hasStoodStill { self.loseTouch("this process was paused") }
            self.tick(self.host.pace.take())
            self.scheduleTick()
        }
    }

    /// Shortens an idle node's sleep if new work needs a tick.
    func tickSoonerIfDue() {
        guard host.pace.planned > 1, shutdown.phase != .closing else { return }
        let now = clock.monotonicNanoseconds
        guard host.pace.draw(to: ticksUntilDue, at: now) else { return }
        ticks.timer?.cancel()
        scheduleTick(from: now)
    }

    /// How many ticks after the last one the next work is due.
    private var ticksUntilDue: Int {
        guard isFormed, readiness.hasCaughtUp, parked.count(.leader) == 0, parked.count(.shard) == 0,
            proxies.count == 0, gate.isEmpty,
            snapshots.transferCount == 0,
            !moving.isBusy
        else { return 1 }
        return sortedGroups.reduce(Int.max) { min($0, $1.ticksUntilDue) }
    }

    private func tick(_ count: Int) {
        let now = clock.monotonicNanoseconds
        let span = ticks.wake(ticks: count)
        if isFormed {
            if sortedGroups.contains(where: { $0.isHeartbeatDue(with: count) }) {
                for group in sortedGroups { group.joinHeartbeat(with: count) }
            }
            for group in sortedGroups { group.tick(count) }
            health.writeStall.observe(
                isStalled: sortedGroups.contains { $0.isStorageBehind && $0.stopReason == nil },
                at: now
            )
            tickRecoveries(now: now)
            followReadiness(now)
        }
        if span.isDue(every: isCutOff ? 5 : 20) { followContact(now) }
        expireParked(at: now)
        for id in proxies.expired(at: now) { failProxied(id, because: "the leader did not answer in time") }
        releaseFollowing()
        snapshots.tick(now: now)
        if span.isDue(every: 20) {
            compareClocks()
            logSlowRequests()
            MessageRelay(self).maintain()
            expireBackups()
            continueDeletions()
            host.logBytesInMemoryPerGroup = settings.logBytesInMemory / max(1, groups.count - 1)
            if host.isPlacementOn { storage.reclaim(groups) }
            storage.maintain(groups, now: clock.monotonicNanoseconds)
            let isGoingOn = !span.isDue(every: 100)
            for group in sortedGroups { group.collectOrphans(on: environment.background, isGoingOn: isGoingOn) }
            pursueRetention(trims: !isGoingOn)
        }
        if span.isDue(every: .init(max(1, GroupReplica.sweepIntervalNanoseconds / settings.group.tickNanoseconds))) {
            for group in sortedGroups { group.sweepExpired() }
        }
        initializeController()
        pursueMoves(isTimeToLook: span.isDue(every: 100))
        makeFirstAdministrator()
        // An idle node checks less often; a change in progress keeps the groups from idling.
        if span.isDue(every: count > 1 ? 20 : 5) { pursueMembership() }
        if span.isDue(every: 100) { announceLeaders(isRepeat: true) }
        if span.isDue(every: 100) { groupLoops?.rebalance(sortedGroups) }
        if span.isDue(every: 5) { drivePlacement(now: now) }
        retryWaiting()
        retryHeld()
        retryGate()
        turnEnd.ask()
    }
}

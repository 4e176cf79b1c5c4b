import KVNodeCore
import KVOperations
import KVReplication
import KVRouting

extension Node {
    /// How often the node woke up for ticks; for tests.
    package var tickWakes: UInt64 { ticks.wakeCount }

    /// Whether the metrics should be collected now; call it once a second, on the home scheduler.
    package func takeIsMeasurementDue() -> Bool { control.metrics.takeIsDue() }

    func scheduleTick() {
        let now = core.clock.monotonicNanoseconds
        let isIdle = ticks.takeIsIdle()
        core.host.pace.plan(
            isIdle ? ticksUntilDue(of: core.groups.roster.awake) : 1,
            of: core.settings.group.tickNanoseconds,
            from: now
        )
        scheduleTick(from: now)
    }

    private func scheduleTick(from now: UInt64) {
        let due = core.host.pace.due
        ticks.timer = core.home.schedule(afterNanoseconds: due > now ? due - now : 0) { [weak self] in
            guard let self, self.core.lifecycle.shutdown.phase != .closing else { return }
            if self.control.readinessWatch.hasStoodStill {
                self.control.readinessWatch.loseTouch("this process was paused")
            }
            self.tick(self.core.host.pace.take())
            self.scheduleTick()
        }
    }

    /// Shortens an idle node's sleep if new work needs a tick.
    private func tickSoonerIfDue() {
        guard core.host.pace.planned > 1, core.lifecycle.shutdown.phase != .closing else { return }
        let now = core.clock.monotonicNanoseconds
        guard core.host.pace.draw(to: ticksUntilDue(of: core.groups.roster.listed), at: now) else { return }
        ticks.timer?.cancel()
        scheduleTick(from: now)
    }

    /// The number of ticks that the node may sleep, counted from the last tick.
    private func ticksUntilDue(of replicas: [GroupReplica]) -> Int {
        guard core.lifecycle.isFormed, control.readinessWatch.hasCaughtUp, requests.router.isIdle,
            requests.coordinator.isIdle, requests.lockResolver.isIdle,
            core.snapshots.transferCount == 0,
            !core.groups.mayHaveMovingShards
        else { return 1 }
        let renewalTicks =
            requests.sessionKeeper.timeUntilDue(at: core.clock.monotonicNanoseconds)
            / core.settings.group.tickNanoseconds
        let ticks = min(control.sleepWatch.ticksUntilDue, max(1, Int(clamping: renewalTicks)))
        return replicas.reduce(ticks) { min($0, $1.ticksUntilDue) }
    }

    /// The interval at which periodic maintenance also visits the sleeping replicas, in ticks.
    ///
    /// The interval is at most four seconds, because a sleeping leader looks only five seconds ahead for expiring keys.
    /// It is a multiple of 100 ticks, so that every kind of maintenance is due at the same tick.
    private var fullUpkeepTicks: UInt64 { max(1, 4_000_000_000 / core.settings.group.tickNanoseconds / 100) * 100 }

    private func tick(_ count: Int) {
        let now = core.clock.monotonicNanoseconds
        let span = ticks.wake(ticks: count)
        core.leaders.rotateStaleSources()
        updateRoster()
        assert(
            core.groups.roster.overlooked(among: core.groups.sorted) == [],
            "a replica got work without a call of wake()"
        )
        core.groups.roster.beginTick(at: now)
        let awake = core.groups.roster.awake
        let isFullUpkeep = awake.count < core.groups.count && span.isDue(every: fullUpkeepTicks)
        let visited = isFullUpkeep ? core.groups.sorted : awake
        // Some checks visit all groups, but only confirm changes that events have already reported. Run them less often
        // while groups sleep.
        let stretch: UInt64 = awake.count < core.groups.count ? 5 : 1
        if core.lifecycle.isFormed {
            if awake.contains(where: { $0.isHeartbeatDue(with: count) }) {
                for group in awake { group.joinHeartbeat(with: count) }
            }
            control.readinessWatch.followDisks(of: awake, at: now)
            for group in awake { group.tick(count) }
            core.health.writeStall.observe(
                isStalled: awake.contains { $0.isStorageBehind && $0.stopReason == nil },
                at: now
            )
            requests.scans.releaseHungQueries()
            requests.coordinator.tick(now: now)
            requests.lockResolver.tick(now: now)
            requests.sessionKeeper.tick(now: now)
            control.takeovers.tickRecoveries(now: now)
            control.readinessWatch.followReadiness(now)
        }
        if span.isDue(every: requests.contactWatch.isCutOff ? 5 : 20 * stretch) {
            requests.contactWatch.followContact(now)
        }
        requests.router.expireRequests(at: now)
        core.snapshots.tick(now: now)
        if span.isDue(every: 20) {
            control.clockKeeper.compareClocks()
            control.slowRequestReporter.logSlowRequests()
            requests.messageRelay.maintain()
            control.backups.expireBackups()
            control.replicaKeeper.continueDeletions()
            core.host.logBytesInMemoryPerGroup = core.settings.logBytesInMemory / max(1, core.groups.count - 1)
            if core.host.isPlacementOn, visited.count > 1 { core.storage.reclaim(core.groups) }
            core.storage.maintain(core.groups, visiting: visited, now: core.clock.monotonicNanoseconds)
            let isGoingOn = !span.isDue(every: 100)
            for group in visited { group.collectOrphans(on: core.environment.background, isGoingOn: isGoingOn) }
            requests.retentionKeeper.pursueRetention(trims: !isGoingOn, in: visited)
            requests.keyspaces.keepers.tick(visiting: visited)
        }
        let sweepTicks = max(1, GroupReplica.sweepIntervalNanoseconds / core.settings.group.tickNanoseconds)
        if isFullUpkeep || span.isDue(every: sweepTicks) {
            for group in visited { group.sweepExpired() }
        }
        if span.isDue(every: 20) || (span.isDue(every: 5) && control.evictionKeeper.isEvicting) {
            control.evictionKeeper.pursueRules(in: visited)
        }
        control.founder.initializeController()
        control.shardMover.pursueMoves(isTimeToLook: span.isDue(every: 100 * stretch))
        control.users.makeFirstAdministrator(hasCaughtUp: control.readinessWatch.hasCaughtUp)
        // An idle node can check less often, because a node is never idle during a membership change.
        if span.isDue(every: count > 1 ? 20 : 5) { control.reconciliation.pursueMembership(in: visited) }
        if span.isDue(every: 100) { core.leaders.announceLeaders(isRepeat: true) }
        if span.isDue(every: 100) { core.groupLoops?.rebalance(core.groups.sorted) }
        if span.isDue(every: 100) { control.keyUsage.tick(now: now) }
        if span.isDue(every: 5) { control.placementRunner.drivePlacement(now: now) }
        if core.lifecycle.isFormed { control.sleepWatch.tick(count, now: now) }
        requests.router.retryWaiting()
        requests.router.retryHeld()
        control.levelKeeper.pursueFloor(now: now)
        core.turnEnd.ask()
    }

    // MARK: Turns

    /// The maximum number of blocks that an event loop may read from the page cache in one turn.
    ///
    /// Reading this many blocks takes a few milliseconds.
    private static let inlineReadsPerLoop = 256

    /// Ends a turn by proposing new entries, sending messages, applying committed entries, and sending replies.
    ///
    /// Log writes and messages go first, so that the disk and the peers work while this node applies entries.
    func endTurn() {
        ticks.turnEnded()
        core.storage.shared.blockCache.allowInlineReads(
            Self.inlineReadsPerLoop * (core.groupLoops?.counters.count ?? 1)
        )
        requests.proxyServer.advanceAnswers()
        if core.lifecycle.isFormed {
            requests.coordinator.advance()
            updateRoster()
            for group in core.groups.roster.listed { group.endTurn() }
        }
        requests.router.sendForwarded()
        dispatch()
        if core.lifecycle.isFormed {
            if core.groups.count > 2 { core.groupLoops?.work(for: core.groups.roster.listed) }
            for group in core.groups.roster.listed { group.apply() }
            if core.host.applyGate != nil { control.standby.endTurn() }
        }
        requests.turnRouter.endTurn()
        requests.messageRelay.sendMessages()
        requests.proxyServer.sendReadyReplies()
        dispatch()
        tickSoonerIfDue()
        core.groups.roster.endTurn()
    }

    /// Updates the roster with the replicas that have woken up or received work.
    private func updateRoster() {
        guard !core.host.newlyListed.isEmpty else { return }
        for id in core.host.newlyListed { core.groups[id].map(core.groups.roster.add) }
        core.host.newlyListed.removeAll(keepingCapacity: true)
    }

    /// Submits the queued log writes and messages.
    private func dispatch() {
        // Submit the log writes first, so that the disk works on them while the messages are being encoded.
        core.host.submitWork()
        flushOutbox()
    }

    /// Sends this turn's messages, after retrying the messages that the transport refused earlier.
    private func flushOutbox() {
        calls.resendWaits()
        requests.memory?.forwarded.resend(through: outbox)
        let standby = core.host.standbyNodes
        outbox.flush(standby: standby, now: standby.isEmpty ? 0 : core.clock.monotonicNanoseconds) { node, message in
            switch message {
            case .requests(let forwarded): requests.router.takeBack(forwarded)
            case .replies(let replies): requests.memory?.forwarded.keep(replies, for: node)
            case .call(let call): calls.noteUnsent(call, to: node)
            default: break
            }
        }
    }
}

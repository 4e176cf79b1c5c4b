import KVReplication

extension Node {
    /// How often the node woke up for ticks; for tests.
    package var tickWakes: UInt64 { ticks.wakeCount }

    /// Whether the metrics should be collected now; call it once a second, on the home scheduler.
    package func takeIsMeasurementDue() -> Bool { metrics.takeIsDue() }

    func scheduleTick() {
        let now = clock.monotonicNanoseconds
        let isIdle = ticks.takeIsIdle()
        host.pace.plan(
            isIdle ? ticksUntilDue(of: groups.roster.awake) : 1,
            of: settings.group.tickNanoseconds,
            from: now
        )
        scheduleTick(from: now)
    }

    private func scheduleTick(from now: UInt64) {
        let due = host.pace.due
        ticks.timer = home.schedule(afterNanoseconds: due > now ? due - now : 0) { [weak self] in
            guard let self, self.lifecycle.shutdown.phase != .closing else { return }
            if self.readinessWatch.hasStoodStill { self.readinessWatch.loseTouch("this process was paused") }
            self.tick(self.host.pace.take())
            self.scheduleTick()
        }
    }

    /// Shortens an idle node's sleep if new work needs a tick.
    private func tickSoonerIfDue() {
        guard host.pace.planned > 1, lifecycle.shutdown.phase != .closing else { return }
        let now = clock.monotonicNanoseconds
        guard host.pace.draw(to: ticksUntilDue(of: groups.roster.listed), at: now) else { return }
        ticks.timer?.cancel()
        scheduleTick(from: now)
    }

    /// The number of ticks that the node may sleep, counted from the last tick.
    private func ticksUntilDue(of replicas: [GroupReplica]) -> Int {
        guard lifecycle.isFormed, readinessWatch.hasCaughtUp, router.isIdle, coordinator.isIdle, lockResolver.isIdle,
            snapshots.transferCount == 0,
            !groups.mayHaveMovingShards
        else { return 1 }
        let renewalTicks = sessionKeeper.timeUntilDue(at: clock.monotonicNanoseconds) / settings.group.tickNanoseconds
        let ticks = min(sleepWatch.ticksUntilDue, max(1, Int(clamping: renewalTicks)))
        return replicas.reduce(ticks) { min($0, $1.ticksUntilDue) }
    }

    /// The interval at which periodic maintenance also visits the sleeping replicas, in ticks.
    ///
    /// The interval is at most four seconds, because a sleeping leader looks only five seconds ahead for expiring keys.
    /// It is a multiple of 100 ticks, so that every kind of maintenance is due at the same tick.
    private var fullUpkeepTicks: UInt64 { max(1, 4_000_000_000 / settings.group.tickNanoseconds / 100) * 100 }

    private func tick(_ count: Int) {
        let now = clock.monotonicNanoseconds
        let span = ticks.wake(ticks: count)
        leaders.rotateStaleSources()
        updateRoster()
        assert(groups.roster.overlooked(among: groups.sorted) == [], "a replica got work without a call of wake()")
        groups.roster.beginTick(at: now)
        let awake = groups.roster.awake
        let isFullUpkeep = awake.count < groups.count && span.isDue(every: fullUpkeepTicks)
        let visited = isFullUpkeep ? groups.sorted : awake
        // Some checks visit all groups, but only confirm changes that events have already reported. Run them less often
        // while groups sleep.
        let stretch: UInt64 = awake.count < groups.count ? 5 : 1
        if lifecycle.isFormed {
            if awake.contains(where: { $0.isHeartbeatDue(with: count) }) {
                for group in awake { group.joinHeartbeat(with: count) }
            }
            readinessWatch.followDisks(of: awake, at: now)
            for group in awake { group.tick(count) }
            health.writeStall.observe(
                isStalled: awake.contains { $0.isStorageBehind && $0.stopReason == nil },
                at: now
            )
            scans.releaseHungQueries()
            coordinator.tick(now: now)
            lockResolver.tick(now: now)
            sessionKeeper.tick(now: now)
            takeovers.tickRecoveries(now: now)
            readinessWatch.followReadiness(now)
        }
        if span.isDue(every: contactWatch.isCutOff ? 5 : 20 * stretch) { contactWatch.followContact(now) }
        router.expireRequests(at: now)
        snapshots.tick(now: now)
        if span.isDue(every: 20) {
            clockKeeper.compareClocks()
            slowRequestReporter.logSlowRequests()
            messageRelay.maintain()
            backups.expireBackups()
            replicaKeeper.continueDeletions()
            host.logBytesInMemoryPerGroup = settings.logBytesInMemory / max(1, groups.count - 1)
            if host.isPlacementOn, visited.count > 1 { storage.reclaim(groups) }
            storage.maintain(groups, visiting: visited, now: clock.monotonicNanoseconds)
            let isGoingOn = !span.isDue(every: 100)
            for group in visited { group.collectOrphans(on: environment.background, isGoingOn: isGoingOn) }
            retentionKeeper.pursueRetention(trims: !isGoingOn, in: visited)
            keyspaces.keepers.tick(visiting: visited)
        }
        let sweepTicks = max(1, GroupReplica.sweepIntervalNanoseconds / settings.group.tickNanoseconds)
        if isFullUpkeep || span.isDue(every: sweepTicks) {
            for group in visited { group.sweepExpired() }
        }
        if span.isDue(every: 20) || (span.isDue(every: 5) && evictionKeeper.isEvicting) {
            evictionKeeper.pursueRules(in: visited)
        }
        founder.initializeController()
        shardMover.pursueMoves(isTimeToLook: span.isDue(every: 100 * stretch))
        users.makeFirstAdministrator()
        // An idle node can check less often, because a node is never idle during a membership change.
        if span.isDue(every: count > 1 ? 20 : 5) { reconciliation.pursueMembership(in: visited) }
        if span.isDue(every: 100) { leaders.announceLeaders(isRepeat: true) }
        if span.isDue(every: 100) { groupLoops?.rebalance(groups.sorted) }
        if span.isDue(every: 100) { keyUsage.tick(now: now) }
        if span.isDue(every: 5) { placementRunner.drivePlacement(now: now) }
        if lifecycle.isFormed { sleepWatch.tick(count, now: now) }
        router.retryWaiting()
        router.retryHeld()
        router.retryGate()
        turnEnd.ask()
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
        storage.shared.blockCache.allowInlineReads(Self.inlineReadsPerLoop * (groupLoops?.counters.count ?? 1))
        if lifecycle.isFormed {
            coordinator.advance()
            updateRoster()
            for group in groups.roster.listed { group.endTurn() }
        }
        router.sendForwarded()
        dispatch()
        if lifecycle.isFormed {
            if groups.count > 2 { groupLoops?.work(for: groups.roster.listed) }
            for group in groups.roster.listed { group.apply() }
        }
        turnRouter.endTurn()
        messageRelay.sendMessages()
        proxyServer.sendReadyReplies()
        dispatch()
        tickSoonerIfDue()
        groups.roster.endTurn()
    }

    /// Updates the roster with the replicas that have woken up or received work.
    private func updateRoster() {
        guard !host.newlyListed.isEmpty else { return }
        for id in host.newlyListed { groups[id].map(groups.roster.add) }
        host.newlyListed.removeAll(keepingCapacity: true)
    }

    /// Submits the queued log writes and messages.
    private func dispatch() {
        // Submit the log writes first, so that the disk works on them while the messages are being encoded.
        host.submitWork()
        flushOutbox()
    }

    /// Sends this turn's messages, after retrying the messages that the transport refused earlier.
    private func flushOutbox() {
        calls.resendWaits()
        memory?.forwarded.resend(through: outbox)
        outbox.flush { [self] node, message in
            switch message {
            case .requests(let requests): router.takeBack(requests)
            case .replies(let replies): memory?.forwarded.keep(replies, for: node)
            case .call(let call): calls.noteUnsent(call, to: node)
            default: break
            }
        }
    }
}

import KVBase
import KVReplication

extension Node {
    func scheduleTick() {
        let now = clock.monotonicNanoseconds
        // Where more happened than ticks and heartbeats bring, more is about to: to plan anew each time would cost what is saved.
        let isQuiet = turnsSinceTick <= 2 + 2 * ticksTaken
        turnsSinceTick = 0
        host.pace.plan(isQuiet ? ticksUntilDue : 1, of: settings.group.tickNanoseconds, from: now)
        scheduleTick(from: now)
    }

    private func scheduleTick(from now: UInt64) {
        let due = host.pace.due
        ticker = home.schedule(afterNanoseconds: due > now ? due - now : 0) { [weak self] in
            guard let self, !self.isClosing else { return }
            if self.hasStoodStill { self.loseTouch("this process stood still for a while") }
            self.tick(self.host.pace.take())
            self.scheduleTick()
        }
    }

    /// Takes the next tick sooner than it was planned, where something has begun that waits for one.
    func tickSoonerIfDue() {
        guard host.pace.planned > 1, !isClosing else { return }
        let now = clock.monotonicNanoseconds
        guard host.pace.draw(to: ticksUntilDue, at: now) else { return }
        ticker?.cancel()
        scheduleTick(from: now)
    }

    /// With how many ticks after the last something may happen.
    private var ticksUntilDue: Int {
        guard isFormed, readiness.hasCaughtUp, waiting.count == 0, held.count == 0, proxies.count == 0,
            snapshots.transferCount == 0,
            !moving.isBusy
        else { return 1 }
        return sortedGroups.reduce(Int.max) { min($0, $1.ticksUntilDue) }
    }

    private func tick(_ count: Int) {
        let now = clock.monotonicNanoseconds
        ticksTaken = count
        if isFormed {
            if sortedGroups.contains(where: { $0.isHeartbeatDue(with: count) }) {
                for group in sortedGroups { group.joinHeartbeat(with: count) }
            }
            for group in sortedGroups { group.tick(count) }
            followReadiness(now)
        }
        if waiting.count > 0 { waiting.expire(at: now, noLeaderError) }
        if following.count > 0 { following.expire(at: now, noLeaderError) }
        for id in proxies.expired(at: now) { failProxied(id, because: "the leader did not answer in time") }
        releaseFollowing()
        snapshots.tick(now: now)
        tickWakes += 1
        let before = tickCount
        tickCount += UInt64(count)
        func isTime(every ticks: UInt64) -> Bool { before / ticks != tickCount / ticks }
        if isTime(every: 20) {
            compareClocks()
            logSlowRequests()
            expireBackups()
            storage.maintain(groups, now: clock.monotonicNanoseconds)
            let isGoingOn = !isTime(every: 100)
            for group in sortedGroups { group.sweep(on: environment.background, isGoingOn: isGoingOn) }
        }
        initializeController()
        pursueMoves(isTimeToLook: isTime(every: 100))
        makeFirstAdministrator()
        // At rest there seldom is anything to pursue; what there is keeps the groups from resting.
        if isTime(every: count > 1 ? 20 : 5) { pursueMembership() }
        retryWaiting()
        retryHeld()
        turnEnd.ask()
    }
}

package import KVBase
import KVRaft
import KVStorage

// Carries out the decisions of `ReplicaSleep`.

extension GroupReplica {
    /// Whether this replica needs no ticks until `sleepEnd`, or until it lists itself for a turn.
    package var isAsleep: Bool { sleep.state == .asleep }
    /// Whether this replica is asleep or about to fall asleep.
    ///
    /// In a sleeping group, each heartbeat briefly puts the replicas in the second state.
    package var isIdle: Bool { sleep.state != .awake }
    package var sleepEnd: UInt64 { sleep.end }

    /// Whether the replica is so idle that further ticks would only cause heartbeats.
    var maySleep: Bool {
        guard host.allowsSleep, id != .controller, stopReason == nil, isAtRest else { return false }
        // A leader needs ticks to bring a standby replica up to date, but only while that replica can take entries.
        let standby = StandbyPeers(of: self)
        let stalled = standby.stalled
        guard core.peek({ $0.isSettled(ignoring: stalled) }), health.verifiedIndex >= core.log.applied,
            standings.shortfalls?.allSatisfy({ standby.contains($0.replica) }) == true, !pressure.local.isReadOnly
        else { return false }
        // Stay awake until the other half's rows are removed after a split. That work advances only with the node's
        // periodic maintenance.
        guard machine.activeTablets.allSatisfy({ $0.tablet.foreignBytes == 0 }) else { return false }
        return core.role != .leader || (!mayHaveLocks && expirySweep.isClearAhead)
    }

    /// Whether this leader has been idle for long enough to offer sleep.
    var isDrowsy: Bool { host.allowsSleep && sleep.idleTicks >= settings.ticksBeforeSleep }

    // MARK: Falling asleep

    /// Decides whether a leader's next heartbeats offer sleep.
    func considerSleep(after count: Int) {
        sleep.idleTicks += count
        if sleep.state == .willing {
            if !maySleep { wake() }
        } else if core.role == .leader, isDrowsy, maySleep {
            offerSleep()
        }
    }

    private func offerSleep() {
        let (replicas, standby) = (core.peek { $0.configuration }.replicas, StandbyPeers(of: self))
        sleep.becomeWilling(awaiting: replicas.filter { $0 != replica && !standby.contains($0) })
    }

    /// Puts this replica to sleep if the group has agreed to sleep, and returns whether it did; call it before `tick`.
    package func fallAsleep(at now: UInt64) -> Bool {
        assert(host.home.isCurrentOrIdle)
        guard sleep.isAgreed, maySleep, !hasTurnWork else { return false }
        sleep.begin(at: now, isLeader: core.role == .leader)
        core.restartLeaderTimers()
        return true
    }

    // MARK: Messages

    /// Wakes this replica before it handles a message.
    ///
    /// The current leader's heartbeats and the responses to them are exceptions: they do not wake the whole group.
    func wake(for message: borrowing Message) {
        switch message.payload {
        case .heartbeat where message.term == core.term && message.from == core.leader:
            if isAsleep { resumeTimers() }
            sleep.state = .awake
        case .heartbeatResponse(let response) where message.term == core.term && core.role == .leader:
            guard sleep.state != .awake else { break }
            let standby = StandbyPeers(of: self)
            if standby.contains(message.from) {
                if !response.isDiskFull, standby.isBehind(message.from) { wakeGroup() }
            } else if sleep.state == .willing {
                sleep.note(message.from, accepts: response.acceptsSleep)
            } else if !response.acceptsSleep {
                endSleep()
            }
        default: wake()
        }
        listForTurns()
    }

    // MARK: Waking

    /// Wakes the whole group if it sleeps, and lists this replica for turns; call it for every input.
    @inline(__always)
    func wake() {
        sleep.idleTicks = 0
        listForTurns()
        if sleep.state != .awake { wakeGroup() }
    }

    /// Withdraws this replica's consent to sleep, and tells the leader or the followers.
    package func wakeGroup() {
        assert(host.home.isCurrentOrIdle)
        guard sleep.state != .awake else { return }
        if isAsleep { resumeTimers() }
        (sleep.state, sleep.idleTicks) = (.awake, 0)
        host.turnEnd.ask()
        for message in core.peek({ $0.signsOfLife }) { send(message) }
    }

    /// Called at `sleepEnd`: a leader offers sleep again, and a follower wakes up and prompts its leader for a
    /// heartbeat.
    package func endSleep() {
        assert(host.home.isCurrentOrIdle)
        if sleepsThroughDeath { return }
        guard core.role == .leader, maySleep else { return wakeGroup() }
        resumeTimers()
        offerSleep()
        for message in core.peek({ $0.signsOfLife }) { send(message) }
    }

    /// Wakes the group if it has a replica on a node that has stopped responding.
    ///
    /// If that node is the leader, the time slept counts toward the election timeout, up to three fifths of the minimum
    /// timeout. The remainder gives the leader time to answer if it is still alive.
    package func suspect(_ node: NodeID) {
        assert(host.home.isCurrentOrIdle)
        guard sleep.state != .awake, membership.replica(on: node) != nil, !sleepsThroughDeath else { return }
        let now = host.clock.monotonicNanoseconds
        let slept = isAsleep ? Int(sleep.excusedNanoseconds(at: now) / settings.tickNanoseconds) : 0
        wakeGroup()
        guard core.role == .follower, leaderNode == node else { return }
        // Never deliver more ticks than have really passed. That would shorten this follower's promise not to vote, on
        // which the leader's lease depends.
        for _ in 0..<min(slept, settings.electionTicks * 3 / 5) { core.tick() }
    }

    private var sleepsThroughDeath: Bool { settings.plantedBugs.contains(.sleepsThroughDeath) && !isLeader }

    private func resumeTimers() {
        let now = host.clock.monotonicNanoseconds
        ticks.skip(to: host.pace.passed(at: now))
        noteShift()
        if core.role == .leader {
            let standby = StandbyPeers(of: self).all
            standings.excuseSilence(of: sleep.excusedNanoseconds(at: now), at: now, unasked: standby)
            if settings.plantedBugs.contains(.countsSleepAsAnswer) {
                standings.excuseSilence(of: 3_600_000_000_000, at: now)
            }
            judgeStandings()
        }
        isListed = true
        host.list(id)
    }

    // MARK: Group 0 as a failure detector

    /// The ticks since this follower heard from its leader.
    package var silentTicks: Int { core.peek { $0.silentTicks } - ticks.ahead }

    /// When this leader last got a response to a heartbeat from a replica, in monotonic nanoseconds.
    package func lastResponse(of replica: ReplicaID) -> UInt64? { standings.heardAt[replica] }
}

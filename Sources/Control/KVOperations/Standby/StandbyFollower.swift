import KVBase
import KVEnvironment
import KVNodeCore
import KVRaft
import KVReplication

/// The work of a node while it is in the standby: it announces its progress, and polls for the main site's.
///
/// SENDABLE: touched on the home scheduler only.
final class StandbyFollower: @unchecked Sendable {
    /// The interval between polls while entries are being applied.
    static let tickNanoseconds: UInt64 = 200_000_000
    /// An idle standby polls, and repeats its complete notice, once in this many ticks.
    private static let idleTicks = 5

    let gate: CauseGate
    /// Called with a roster that another node has sent.
    var onRoster: (StandbyRoster) -> Void = { _ in }

    private let core: NodeCore
    private let store: LedgerStore
    private var tickCount = 0
    private var heardAt: [NodeID: UInt64] = [:]
    /// The peers that were connected at the last tick, and so have had a complete notice.
    private var informed: [NodeID] = []
    private var hasAdvanced = false
    /// See `ProgressNotice.isDispensable`.
    private var isDispensable = false
    private var announcedDurableIndexes: [GroupID: LogIndex] = [:]
    private var polledReport = StandbyReport()
    /// The polls that still lack an index, by the time at which they began.
    private var samples: [UInt64: (sample: CommitSample, openCalls: Int)] = [:]
    /// The group that the last poll could not confirm.
    private var unconfirmed: GroupID? = .controller
    /// When the latest poll began in which group 0 had a leader.
    private var confirmedAt: UInt64?

    init(_ core: NodeCore, _ store: LedgerStore, _ kept: KeptTablets) {
        (self.core, self.store) = (core, store)
        gate = CauseGate(core, store, kept)
        gate.cut.onChange = { [weak self] in self?.announceHorizon() }
    }

    private var now: UInt64 { core.clock.monotonicNanoseconds }
    private var roster: StandbyRoster { store.record.roster }
    private var peers: [NodeID] { roster.nodes.filter { $0 != core.settings.node && core.cluster.isReachable($0) } }

    private func isUp(_ node: NodeID) -> Bool {
        wasHeard(node) && (node == core.settings.node || core.cluster.isConnected(node))
    }

    /// Whether a node has sent a notice in the last seconds, even if it has disconnected since.
    private func wasHeard(_ node: NodeID) -> Bool {
        node == core.settings.node || heardAt[node].map { now < $0 + StandbyBoard.silenceNanoseconds } == true
    }

    /// Whether a group's leader is out of reach while this node refuses a node that its copy of group 0 lacks so far.
    private var refusesLeader: Bool {
        unconfirmed != nil && roster.index > core.controller.appliedIndex
            && core.peers.unknownCallers.unlistedNodes(now: now).contains { core.controller.state.nodes[$0] == nil }
    }

    /// Why this node cannot vouch for the standby's consistency, even if all nodes answer.
    var doubt: String? { damage ?? store.record.doubt }

    // MARK: Progress

    /// Announces what the replicas have applied in this turn.
    func endTurn() {
        assert(core.home.isCurrentOrIdle)
        var news: [ProgressNotice.Replica] = []
        for group in core.groups.roster.listed where enlist(group) && gate.observe(group) {
            news.append(gate.news(of: group))
        }
        guard !news.isEmpty else { return }
        hasAdvanced = true
        announce(ProgressNotice(isComplete: false, replicas: news), to: peers)
        raiseHorizon()
    }

    private func raiseHorizon() {
        guard roster.hasFurtherGroups else { return }
        store.ledger.raiseHorizon(gate.progress)
        gate.cut.advance()
    }

    private func announceHorizon() {
        gate.progress.horizon = max(gate.progress.horizon, gate.cut.durableHorizon)
        announce(ProgressNotice(isComplete: false, replicas: []), to: peers)
    }

    /// The time of the newest entry that a local standby replica has received.
    private var loggedTime: UInt64 {
        core.groups.data.reduce(0) { $1.isLearner ? max($0, $1.lastEntryTime) : $0 }
    }

    /// Moves the horizon past all entries that this node has received.
    func keepLaterWrites() {
        assert(core.home.isCurrentOrIdle)
        store.ledger.raiseHorizon(to: loggedTime)
        gate.cut.advance()
    }

    /// Returns whether a replica is a standby replica; a change raises a doubt before anything is announced.
    private func enlist(_ group: GroupReplica) -> Bool {
        let learner = group.isLearner ? group.replica : nil
        if store.record.learners[group.id] != learner { note(learner, of: group.id) }
        return learner != nil
    }

    private func note(_ learner: ReplicaID?, of group: GroupID) {
        store.ledger.note(learner: learner, of: group, on: core.settings.node, at: now)
        if learner == nil { gate.forget(group) }
        informed = []
    }

    /// Looks at all replicas, including those that sleep or were deleted, and returns the standby replicas.
    func observeAll() -> [GroupReplica] {
        assert(core.home.isCurrentOrIdle)
        for group in store.record.learners.keys.filter({ core.groups[$0] == nil }).ordered() { note(nil, of: group) }
        let learners = core.groups.sorted.filter(enlist)
        var isNews = tickCount % Self.idleTicks == 0 || informed != peers
        for group in learners where gate.observe(group) { (isNews, hasAdvanced) = (true, true) }
        informed = peers
        var notice = ProgressNotice(isComplete: true, replicas: learners.map(gate.news))
        (notice.pointIndexes, notice.isDispensable) = (store.record.point?.indexes ?? [:], isDispensable)
        if !roster.nodes.allSatisfy(roster.holdsData) {
            notice.durablePointIndexes = store.durablePoint?.indexes ?? [:]
        }
        if exchange(&announcedDurableIndexes, with: notice.durablePointIndexes) != notice.durablePointIndexes {
            isNews = true
        }
        announce(notice, to: isNews ? informed : [])
        return learners
    }

    private func announce(_ notice: ProgressNotice, to nodes: [NodeID]) {
        gate.progress.take(notice, from: core.settings.node, roster)
        core.turnEnd.ask()
        guard !nodes.isEmpty else { return }
        var sent = notice
        sent.horizon = gate.progress.horizon
        let payload = sent.encoded
        for node in nodes { core.calls.tell(node, .standbyProgress, payload) }
    }

    /// The other nodes must hear this before a poll lets the main site remove the node.
    private func announce(isDispensable: Bool) {
        guard exchange(&self.isDispensable, with: isDispensable) != isDispensable else { return }
        informed = []
        _ = observeAll()
    }

    func peerDisconnected(_ node: NodeID) {
        gate.trust.peerDisconnected(node)
        gate.progress.noteDisconnection(of: node)
    }

    func receive(_ notice: ProgressNotice, from node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        guard roster.nodes.contains(node) else { return }
        heardAt[node] = now
        if !notice.isComplete { hasAdvanced = true }
        gate.progress.take(notice, from: node, roster)
        raiseHorizon()
        core.turnEnd.ask()
    }

    // MARK: Polls

    func tick() {
        assert(core.home.isCurrentOrIdle)
        _ = observeAll()
        store.ledger.silentNodes = Set(roster.nodes.filter { !wasHeard($0) })
        gate.advance()
        let holdsData = roster.holdsData(core.settings.node)
        store.ledger.passPointOn(isTrailing: !holdsData && passesPointOn, gate.progress)
        // A frozen node gets no newer roster, so it cannot know which replicas have lost their leaders' attention.
        if gate.isFrozen { for group in core.groups.data where group.isLearner { _ = gate.trust.isContinued(group) } }
        let log = core.host.log
        gate.review(
            confirmedAt: confirmedAt.flatMap { now < $0 + StandbyBoard.silenceNanoseconds ? $0 : nil },
            isLogFull: log.isDiskFull && log.retainedBytes > core.settings.group.retainedLogBytes,
            isLogLong: log.retainedBytes > core.snapshots.logBytesMax(of: core.settings.group),
            refusesLeader: refusesLeader,
            isUp: isUp
        )
        store.saveIfDue()
        let report = report
        announce(isDispensable: !report.isNeeded && !holdsData)
        if hasAdvanced || gate.awaitsHorizon || gate.hasGivenUp
            || tickCount % Self.idleTicks == 0
            || report.inconsistency != polledReport.inconsistency || report.isNeeded != polledReport.isNeeded
            || report.releasedReplicas != polledReport.releasedReplicas
        {
            poll(with: report)
        }
        tickCount += 1
    }

    private func poll(with report: StandbyReport) {
        (hasAdvanced, polledReport) = (false, report)
        let nodes = core.cluster.connected.keys.ordered() + [core.settings.node]
        var sample = CommitSample(askedAt: now, milliseconds: core.host.clock.wallMilliseconds)
        (sample.loggedTime, sample.storedIndexes) = (loggedTime, gate.progress.storedIndexes)
        samples[sample.askedAt] = (sample, nodes.count)
        let payload = StandbyPoll(rosterIndex: roster.index, report: report).encoded
        for node in nodes {
            core.calls.call(node, .standbyPoll, payload, timeoutNanoseconds: StandbyBoard.silenceNanoseconds) {
                [weak self, askedAt = sample.askedAt] in
                guard let self else { return }
                let answer = try? PollAnswer(decoding: $0.get())
                take(answer?.roster.map { mayBelieve($0, from: node) } == false ? nil : answer, askedAt)
            }
        }
    }

    /// A main site from older images may not know the standby, so its word that a node has left needs a history check.
    private func mayBelieve(_ newer: StandbyRoster, from node: NodeID) -> Bool {
        roster.nodes.contains(node) || roster.nodes.allSatisfy(newer.nodes.contains)
            || core.groups[.controller].map(gate.trust.isContinued) != false
    }

    private func take(_ answer: PollAnswer?, _ askedAt: UInt64) {
        if let newer = answer?.roster, gate.mayFollow(newer) { onRoster(newer) }
        guard roster.nodes.contains(core.settings.node), var (sample, openCalls) = samples.removeValue(forKey: askedAt)
        else { return }
        let confirmed = sample.add(answer?.replicas ?? [])
        if confirmed[.controller] != nil { confirmedAt = max(confirmedAt ?? 0, askedAt) }
        gate.note(confirmed, askedAt: askedAt)
        openCalls -= 1
        // A frozen node must not delay the point, so the sample ends as soon as it is complete.
        if let missing = sample.missingGroup(of: roster) {
            guard openCalls == 0 else {
                samples[askedAt] = (sample, openCalls)
                return
            }
            store.ledger.raiseHorizon(gate.progress)
            (unconfirmed, store.ledger.isSuspended) = (missing, true)
            return
        }
        if store.ledger.isSuspended, !gate.isFrozen, areAllContinued { store.ledger.isSuspended = false }
        if let regressed = sample.regressedGroup(gate.progress, roster) {
            unconfirmed = regressed
        } else if !gate.isFrozen, !hasUncheckedReplica {
            unconfirmed = nil
            store.ledger.aim(at: sample.point(for: roster), askedAt: askedAt, loggedTime: sample.loggedTime)
            gate.advance()
        }
    }

    /// Whether the leaders have confirmed all local replicas; asks those that have not.
    private var areAllContinued: Bool {
        core.groups.sorted.count { $0.isLearner && roster.groups[$0.id] != nil && !gate.trust.isContinued($0) } == 0
    }

    /// Whether a local replica was replaced, and may have entries that its successor lacks.
    private var hasUncheckedReplica: Bool {
        core.groups.data.contains { isReplaced($0) && !gate.trust.isContinued($0) }
    }

    private func isReplaced(_ group: GroupReplica) -> Bool {
        group.isLearner && !roster.counts(group.replica, of: group.id, on: core.settings.node)
    }

    // MARK: Reports

    var report: StandbyReport {
        let lag = store.ledger.lag(at: now, wallMilliseconds: core.host.clock.wallMilliseconds)
        var report = StandbyReport(point: store.ledger.reportedPoint?.milliseconds, lag: lag ?? 0)
        let silence = roster.nodes.first { !isUp($0) }.map { "standby node \($0) does not answer" }
        let absent = roster.groups.keys.filter { gate.progress.best(of: $0) == nil }.min()
        let absence = absent.map { "group \($0) has no standby replica with data yet" }
        report.inconsistency = silence ?? absence ?? doubt ?? ""
        report.conflict = store.record.conflicts.min { $0.key < $1.key }?.value.text ?? ""
        report.isReplaced = store.record.conflicts.keys.contains { core.groups[$0].map(isReplaced) == true }
        report.isNeeded = gate.mayHaveOnlyCopy(among: core.groups.data) || holdsPointForSilentNode
        if passesPointOn {
            report.releasedReplicas = store.ledger.succession(gate.progress).releasedReplicas(for: store.record.point)
            if store.ledger.hasOnlyPoint(gate.progress) { report.isNeeded = true }
        }
        if lag ?? .max > StandbyBoard.usualLagMillisecondsMax { report.hindrance = silence ?? absence ?? delay }
        return report
    }

    /// After a conflict, no successor catches up.
    private var passesPointOn: Bool { !gate.isFrozen }

    /// Whether a silent node may need this node's point and horizon, to apply its entries again after a crash.
    private var holdsPointForSilentNode: Bool {
        guard store.record.point != nil, !gate.isFrozen else { return false }
        return roster.groups.contains { group, seats in group != .controller && !seats.allSatisfy { isUp($0.node) } }
    }

    /// Names a local standby replica that cannot continue its log.
    var damage: String? {
        if let cutShort = core.groups.data.first(where: isCutShort) {
            return "group \(cutShort.id) was removed before its last entries reached node \(core.settings.node)"
        }
        return core.groups.sorted.first { ($0.stopReason != nil || $0.isQuarantined) && $0.isLearner }.map {
            "group \($0.id) \($0.isQuarantined ? "is being rebuilt" : "has stopped") on node \(core.settings.node)"
        }
    }

    /// Whether the main site has removed a group whose replica here still serves a shard, and has nothing left to apply.
    ///
    /// Polls no longer cover that group, so the horizon passes the writes that the replica lacks.
    private func isCutShort(_ group: GroupReplica) -> Bool {
        roster.groups[group.id] == nil && roster.index >= core.controller.appliedIndex && group.isLearner
            && group.appliedIndex >= group.commitIndex && group.tablets.contains { !$0.isFrozen }
    }

    private var delay: String {
        let succession = store.ledger.succession(gate.progress)
        let behind = store.ledger.goals.first.map { succession.groups(behind: $0.point) } ?? []
        let replicas = behind.compactMap { succession.successor(in: $0) ?? gate.progress.best(of: $0) }
        // Prefer a replica that lacks entries or does not wait, because the others may be waiting for it.
        let lacking = replicas.first {
            $0.news.storedIndex < store.ledger.goals.first?.point.indexes[$0.news.group] ?? 0
        }
        if let replica = lacking ?? replicas.first(where: { $0.news.awaited == nil }) ?? replicas.first {
            let state = replica.news.awaited.map { "waits for group \($0)" } ?? "is behind its leader"
            return "group \(replica.news.group) on node \(replica.node) \(state)"
        }
        if let shard = gate.progress.missingShard() {
            return "shard \(shard) has moved, and its new copy has not arrived"
        }
        return unconfirmed.map { "node \(core.settings.node) reaches no leader and majority of group \($0)" } ?? ""
    }
}

extension PollAnswer {
    /// Answers a poll without disturbing any replica.
    init(to poll: StandbyPoll, at core: NodeCore) {
        replicas = core.groups.sorted.filter { $0.stopReason == nil }.map { group in
            // Group 0's leader must have applied its commit index, so that its roster lists every group.
            let mayLead =
                group.hasAppliedItsTerm && !group.mayBeReplaced
                && (group.id != .controller || group.appliedIndex == group.commitIndex)
            var replica = Replica(group: group.id, id: group.replica, term: group.term)
            guard mayLead else { return replica }
            let members = group.configuration
            replica.lead = Lead(commitIndex: group.commitIndex, voters: members.voters, outgoing: members.outgoing)
            return replica
        }
        guard core.controller.appliedIndex > poll.rosterIndex, core.groups[.controller]?.isQuarantined == false else {
            return
        }
        roster = StandbyRoster(core.controller.state, at: core.controller.appliedIndex)
    }
}

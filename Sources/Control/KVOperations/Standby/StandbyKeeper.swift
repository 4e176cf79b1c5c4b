package import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVPlacement
import KVReplication

/// Runs a `StandbyFollower` while this node is in the standby, and tells any node how the standby is doing.
///
/// In a cluster without a standby it has no timer, and sends nothing. See docs/design/recovery-point.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class StandbyKeeper: StandbyNeeds, @unchecked Sendable {
    /// One standby node's own knowledge, for tests.
    package struct Inspection: Sendable, Equatable {
        /// In milliseconds since 1970, by this node's clock.
        package var point: UInt64?
        package var lagMilliseconds: UInt64
        /// Nil if this node knows no reason; the standby is consistent if no standby node knows one.
        package var inconsistency: String?
        /// The indexes that the standby's nodes have announced, as far as this node has heard.
        package var indexes: [GroupID: LogIndex]
    }

    private static let settlingPauseNanoseconds: UInt64 = 50_000_000
    private static let readinessPatienceNanoseconds: UInt64 = 1_200_000_000
    private static let departurePatienceNanoseconds: UInt64 = 2_000_000_000

    private let core: NodeCore
    private let store: LedgerStore
    private let kept: KeptTablets
    private let reports: Reports
    /// In milliseconds since 1970.
    private let startedAt: UInt64
    private var follower: StandbyFollower?
    private var board = StandbyBoard()
    private var departures = StandbyDepartures()
    private var isStarted = false
    /// Group 0's moves, and an index at which it had reached that state.
    private var moves: (arrivals: [ShardID: ControllerState.Arrival], unsettled: Set<ShardID>, index: LogIndex)?

    /// Closes the gate before any replica runs, if the record or the flushed state of group 0 says so.
    init(_ core: NodeCore, _ kept: KeptTablets, _ reports: Reports) {
        (self.core, self.kept, self.reports, startedAt) = (core, kept, reports, core.host.clock.wallMilliseconds)
        store = LedgerStore(core)
        controllerChanged()
        followRole()
    }

    package func start() {
        assert(core.home.isCurrentOrIdle)
        isStarted = true
        if let follower { scheduleTick(of: follower, after: 0) }
    }

    /// The standby's nodes, according to the newest version of group 0's state that this node has seen.
    package var nodes: [NodeID] {
        store.record.roster.index > core.controller.appliedIndex
            ? store.record.roster.nodes : core.controller.state.standbyNodes
    }

    // MARK: Joining and leaving the standby

    private var isListed: Bool { store.record.roster.nodes.contains(core.settings.node) }

    package func controllerChanged() {
        assert(core.home.isCurrentOrIdle)
        let (state, index) = (core.controller.state, core.controller.appliedIndex)
        if state.arrivals != moves?.arrivals || state.unsettledShards != moves?.unsettled {
            moves = (state.arrivals, state.unsettledShards, index)
        }
        if isListed || state.isStandby(core.settings.node) { adopt(StandbyRoster(state, at: index)) }
        board.expect(nodes, at: core.clock.monotonicNanoseconds)
        chooseDiscardGate()
    }

    private func adopt(_ roster: StandbyRoster) {
        guard roster.index > store.record.roster.index else { return }
        let now = core.clock.monotonicNanoseconds
        follower?.gate.progress.follow(roster)
        let hadFurtherGroups = store.record.roster.hasFurtherGroups
        store.ledger.adopt(roster, on: core.settings.node, follower?.gate.progress ?? StandbyProgress(), at: now)
        // The only group has applied its entries without a horizon, and must apply them again after a crash.
        if roster.hasFurtherGroups, !hadFurtherGroups { follower?.keepLaterWrites() }
        board.expect(roster.nodes, at: now)
        followRole()
    }

    private func followRole() {
        guard isListed != (follower != nil) else { return }
        guard isListed else {
            follower = nil
            // After a crash, this node's copy of group 0 may call it a standby again, so the doubt must be durable.
            return store.save { [self] in
                if follower == nil { core.host.applyGate = nil }
                chooseDiscardGate()
                core.turnEnd.ask()
            }
        }
        let new = StandbyFollower(core, store, kept)
        new.onRoster = { [weak self] in self?.adopt($0) }
        (follower, core.host.applyGate) = (new, new.gate)
        chooseDiscardGate()
        if isStarted { scheduleTick(of: new, after: 0) }
    }

    /// A node that has left the standby by a roster may not know of the switch yet.
    private func chooseDiscardGate() {
        let state = core.controller.state
        let mayBeSwitching = state.hasVotersInStandby || state.isStandby(core.settings.node)
        core.host.discardGate = core.host.applyGate ?? (mayBeSwitching ? SwitchGate(kept) : nil)
    }

    private func scheduleTick(of follower: StandbyFollower, after nanoseconds: UInt64) {
        _ = core.home.schedule(afterNanoseconds: nanoseconds) { [weak self, weak follower] in
            guard let self, let follower, follower === self.follower, !core.lifecycle.isStopping else { return }
            follower.tick()
            scheduleTick(of: follower, after: StandbyFollower.tickNanoseconds)
        }
    }

    // MARK: Departures

    private var departureFacts: StandbyDepartures.Facts {
        .init(
            nodes: currentBoard.presences(at: core.clock.monotonicNanoseconds),
            emptying: Set(core.controller.state.nodes.filter { $1.isLeaving || $1.isDraining }.keys),
            settings: reports.placementSettings
        )
    }

    var neededNodes: [NodeID: String] { departures.neededNodes(departureFacts) }

    /// The nodes of the leaving replicas on which the recovery point may still depend, by group.
    var neededReplicas: [GroupID: [NodeID]] {
        let (state, facts) = (core.controller.state, departureFacts)
        var needed: [GroupID: [NodeID]] = [:]
        for group in state.groups.keys where !facts.nodes.isEmpty && state.isChanging(group) {
            needed[group] = StandbyDepartures.neededSeats(
                among: StandbyRoster.seats(of: group, in: state),
                of: group,
                facts
            )
            .map(\.node)
        }
        return needed
    }

    func isNeeded(_ replica: ReplicaID, of group: GroupID) -> Bool {
        let seats = StandbyRoster.seats(of: group, in: core.controller.state)
        return StandbyDepartures.neededSeats(among: seats, of: group, departureFacts).contains { $0.replica == replica }
    }

    /// Waits until these nodes are not needed, or for two seconds; a node that was just drained is needed for about one.
    ///
    /// `completion` runs on the home scheduler.
    func awaitDeparture(of nodes: [NodeID], since start: UInt64? = nil, completion: @escaping @Sendable () -> Void) {
        assert(core.home.isCurrentOrIdle)
        let now = core.clock.monotonicNanoseconds
        let start = start ?? now
        guard neededNodes.keys.contains(where: nodes.contains), now < start + Self.departurePatienceNanoseconds else {
            return completion()
        }
        _ = core.home.schedule(afterNanoseconds: Self.settlingPauseNanoseconds) { [self] in
            awaitDeparture(of: nodes, since: start, completion: completion)
        }
    }

    /// Notes an operator's command; removing or replacing a disconnected node gives it up.
    ///
    /// A repeated command does not, because it may only resume a wait while the node reboots.
    func noteOrder(_ command: ControllerCommand) {
        assert(core.home.isCurrentOrIdle)
        switch command {
        case .nodeRemoved(let node), .nodeReplaced(let node, _, _):
            guard nodes.contains(node), !core.cluster.isReachable(node),
                core.controller.state.nodes[node]?.isLeaving == false
            else { return }
            departures.noteRemoval(of: node)
        default: break
        }
    }

    // MARK: Turns and calls

    /// Announces the entries that this turn has applied.
    package func endTurn() { follower?.endTurn() }

    package func receiveProgress(_ payload: [UInt8], from node: NodeID) throws {
        assert(core.home.isCurrentOrIdle)
        follower?.receive(try ProgressNotice(decoding: payload), from: node)
    }

    package func answerPoll(_ payload: [UInt8], from node: NodeID) throws -> [UInt8] {
        assert(core.home.isCurrentOrIdle)
        let poll = try StandbyPoll(decoding: payload)
        board.take(poll.report, from: node, at: core.clock.monotonicNanoseconds)
        departures.noteReturn(of: node)
        return PollAnswer(to: poll, at: core).encoded
    }

    package func answerHistoryCheck(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        assert(core.home.isCurrentOrIdle)
        try HistoryCheck(decoding: payload).answer(at: core, startedAt: startedAt) { reply(.success($0.encoded)) }
    }

    package func peerConnected(_ node: NodeID) {
        board.noteConnection(of: node, at: core.clock.monotonicNanoseconds)
        departures.noteReturn(of: node)
    }

    package func peerDisconnected(_ node: NodeID) { follower?.peerDisconnected(node) }

    // MARK: Status

    package var keptTabletCount: Int { kept.count }

    /// Nil if the cluster has no standby.
    package var status: NodeStatus.Standby? { currentBoard.status(at: core.clock.monotonicNanoseconds) }

    var alarms: [(alarm: NodeAlarm, text: String)] { currentBoard.alarms(at: core.clock.monotonicNanoseconds) }

    private var currentBoard: StandbyBoard {
        if let follower { board.take(follower.report, from: core.settings.node, at: core.clock.monotonicNanoseconds) }
        return board
    }

    /// Nil outside the standby.
    package var inspection: Inspection? {
        guard let follower else { return nil }
        let report = follower.report
        return Inspection(
            point: report.point,
            lagMilliseconds: report.lag,
            inconsistency: report.inconsistency.isEmpty ? nil : report.inconsistency,
            indexes: follower.gate.progress.indexes
        )
    }

    // MARK: A switch of sites

    /// Asks the standby's nodes until they have every shard, or for about a second; a doubt often ends that soon.
    ///
    /// Any thread may call this method; `completion` runs on the home scheduler.
    func awaitReadiness(completion: @escaping @Sendable (SwitchReadiness) -> Void) {
        core.home.perform { [self] in
            askReadiness(until: core.clock.monotonicNanoseconds + Self.readinessPatienceNanoseconds, completion)
        }
    }

    private func askReadiness(until deadline: UInt64, _ completion: @escaping @Sendable (SwitchReadiness) -> Void) {
        describeLogs(of: nodes, within: Self.readinessPatienceNanoseconds) { [self] answers in
            let readiness = SwitchReadiness(answers: answers)
            guard shortfall(by: readiness) != nil, core.clock.monotonicNanoseconds < deadline else {
                return completion(readiness)
            }
            _ = core.home.schedule(afterNanoseconds: Self.settlingPauseNanoseconds) { [self] in
                askReadiness(until: deadline, completion)
            }
        }
    }

    /// Why the standby may lack one of the shards that group 0 has now; nil if it has all.
    func shortfall(by readiness: SwitchReadiness) -> String? {
        assert(core.home.isCurrentOrIdle)
        return readiness.shortfall(in: Array(core.controller.state.groups.keys), settledIndex: moves?.index ?? 0)
    }

    // MARK: Recovery

    /// Lets no standby replica apply an entry after its group's index; the other groups are not limited.
    func stop(at ends: [GroupID: LogIndex]) {
        assert(core.home.isCurrentOrIdle)
        follower?.gate.ends = ends
        core.turnEnd.ask()
    }

    /// Asks all standby nodes until nothing more can be applied, which needs no node of the main site.
    ///
    /// Any thread may call this method; `completion` runs on the home scheduler.
    package func settle(completion: @escaping @Sendable (SettledStandby) -> Void) {
        core.home.perform { [self] in ask(Settling(nodes), completion) }
    }

    /// Tells all standby nodes to apply their entries after the common cut; a node that misses this still shows them.
    func keepLaterWrites(completion: @escaping @Sendable () -> Void) {
        assert(core.home.isCurrentOrIdle)
        core.calls.callAll(nodes, .standbyCut, [CutQuestion.keepLaterWrites.rawValue]) { _ in completion() }
    }

    private func ask(_ settling: Settling, _ completion: @escaping @Sendable (SettledStandby) -> Void) {
        describeLogs(of: settling.nodes, within: StandbyBoard.silenceNanoseconds) { [self] answers in
            var next = settling
            if let result = next.take(answers) { return completion(result) }
            _ = core.home.schedule(afterNanoseconds: Self.settlingPauseNanoseconds) { [self, next] in
                ask(next, completion)
            }
        }
    }

    private func describeLogs(
        of nodes: [NodeID],
        within nanoseconds: UInt64,
        completion: @escaping @Sendable ([NodeID: CutAnswer]) -> Void
    ) {
        core.calls.callAll(nodes, .standbyCut, [CutQuestion.describe.rawValue], timeoutNanoseconds: nanoseconds) {
            var answers: [NodeID: CutAnswer] = [:]
            for (node, reply) in $0 { answers[node] = try? CutAnswer(decoding: reply.get()) }
            completion(answers)
        }
    }

    package func describeCut(_ payload: [UInt8]) -> [UInt8] {
        assert(core.home.isCurrentOrIdle)
        guard let follower else { return CutAnswer(doubt: "node \(core.settings.node) is not in the standby").encoded }
        let question = payload.first.flatMap(CutQuestion.init)
        if question == .keepLaterWrites { follower.keepLaterWrites() }
        var answer = CutAnswer(groups: core.controller.state.groups.keys.ordered())
        let replicas = follower.observeAll().filter(\.hasSoundData)
        follower.gate.advance()
        if question != nil {
            (answer.horizon, answer.awaitsHorizon) = (follower.gate.progress.horizon, follower.gate.awaitsHorizon)
            for group in replicas { answer.lastTimes[group.id] = group.lastEntryTime }
        }
        answer.isAtRest = !follower.gate.cut.isPending || core.host.log.isDiskFull
        for group in replicas {
            let (applied, announced) = (group.appliedIndex, follower.gate.news(of: group).prefix.index)
            answer.replicas.append(
                SettledStandby.Replica(
                    group: group.id,
                    node: core.settings.node,
                    id: group.replica,
                    appliedIndex: applied,
                    commitIndex: group.commitIndex,
                    appliedTime: group.appliedTime
                )
            )
            answer.announced[group.id] = min(announced, follower.gate.progress.index(of: group.id))
            let hasEnded =
                applied >= min(group.commitIndex, follower.gate.ends[group.id] ?? .max)
                || follower.gate.missingCause(of: group.id) != nil || group.isQuarantined
            // A full disk may have no room for the commit index. Nothing depends on the entries that it would cover.
            let isAnnounced = announced >= applied && group.syncedCommitIndex >= group.commitIndex
            if !hasEnded || (!isAnnounced && !core.host.log.isDiskFull) { answer.isAtRest = false }
        }
        (answer.heard, answer.point) = (follower.gate.progress.indexes, store.record.point)
        answer.doubt = follower.doubt
        return answer.encoded
    }
}

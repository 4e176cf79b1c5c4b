package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVRaft
package import KVReplication
import Logging

/// Knows which nodes and replicas the standby cannot do without yet.
protocol StandbyNeeds: AnyObject {
    /// The nodes that must not leave the standby yet, each with the reason.
    var neededNodes: [NodeID: String] { get }

    /// Whether the recovery point may still depend on a leaving replica.
    func isNeeded(_ replica: ReplicaID, of group: GroupID) -> Bool
}

/// Carries out the steps that `GroupReconciler` decides, and reports finished changes to group 0.
///
/// SENDABLE: touched on the home scheduler only.
package final class Reconciliation: @unchecked Sendable {
    /// How many entries a learner may be behind when it is promoted.
    private static let lagMax: UInt64 = 256
    /// How long a data group's leader may lag behind in applying group 0's log.
    ///
    /// If the leader lags for longer while its group needs the current state, a follower asks to take over.
    private static let copyLagNanosecondsMax: UInt64 = 5_000_000_000

    private let core: NodeCore
    private let handshakes: Handshakes
    private let leadership: LeaderTransfers
    private let standby: any StandbyNeeds

    private var removalDelays = RemovalDelays()
    private var seals = Seals()
    private var catchUpMarks = CatchUpMarks()
    private var notedCopy: (index: LogIndex, until: UInt64) = (0, 0)
    private var isCheckingDepartures = false

    init(_ core: NodeCore, _ handshakes: Handshakes, _ leadership: LeaderTransfers, _ standby: any StandbyNeeds) {
        self.core = core
        self.handshakes = handshakes
        self.leadership = leadership
        self.standby = standby
    }

    /// Takes the next membership step in each group that this node leads; `visited`, if given, limits the groups.
    package func pursueMembership(in visited: [GroupReplica]? = nil) {
        assert(core.home.isCurrentOrIdle)
        guard core.controller.state.cluster != nil, core.lifecycle.isFormed, !core.lifecycle.isStopping else { return }
        if core.host.answers.hasMessages { askToDelayRemoval() }
        // Without a working replica of group 0, this node does not know the desired state.
        if let control = core.groups[.controller], control.stopReason != nil || control.quarantine != nil { return }
        if let group = core.groups[.controller], group.isLeader, !group.hasControlInFlight, !group.isTransferring {
            if let command = announcement() {
                group.proposeControl(command.encoded)
            } else if !isCheckingDepartures {
                reportDepartures()
            }
        }
        for group in visited ?? core.groups.sorted where group.mayChangeConfiguration { reconcile(group) }
        seals.keep { core.groups[$0]?.isLeader == true }
        if core.cluster.isPlaced { relieveStaleLeaders() }
    }

    /// Tells all peers, because any of them may lead group 0 next.
    private func askToDelayRemoval() {
        // A node without data can be removed before it learns that it is leaving.
        guard core.controller.state.nodes[core.settings.node]?.isLeaving == true || core.groups.data.isEmpty,
            removalDelays.takeTurn(at: core.clock.monotonicNanoseconds)
        else { return }
        for peer in core.cluster.connected.keys.ordered() { core.calls.tell(peer, .keptReplies, []) }
    }

    package func delayRemoval(of node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        removalDelays.noticeArrived(from: node, at: core.clock.monotonicNanoseconds)
    }

    private func delayedNodes() -> Set<NodeID> {
        let (state, delayed) = (core.controller.state, removalDelays.delayedNodes(at: core.clock.monotonicNanoseconds))
        // If no node stays in the standby, no other copy will ever arrive.
        guard state.hasStayingStandby else { return delayed }
        // A node that was replaced under its own id is not leaving, and its old replica has lost its data.
        return delayed.union(standby.neededNodes.keys.filter { state.nodes[$0]?.isLeaving == true })
    }

    /// Asks other leaders to transfer leadership to this node if they have lost contact with group 0.
    ///
    /// This applies only to groups that need group 0 in order to make progress.
    private func relieveStaleLeaders() {
        let now = core.clock.monotonicNanoseconds
        guard let index = takeOverdueIndex(current: core.controller.appliedIndex, now: now),
            core.cluster.reachesController
        else {
            return
        }
        for group in core.groups.data where needsController(group) && !group.mayBeReplaced {
            guard !group.isLeader, group.configuration.isVoter(group.replica), let leader = group.leaderNode else {
                continue
            }
            core.calls.tell(
                leader,
                .leadership,
                LeadershipRequest(group: group.id, target: core.settings.node, controllerIndex: index).encoded
            )
        }
    }

    /// Whether the group's leader needs contact with group 0, to move replicas or shards or to renew its `controllerLease`.
    private func needsController(_ group: GroupReplica) -> Bool {
        core.controller.state.isChanging(group.id) || core.groups.mayHaveMovingShards
            || (core.host.controllerLease.isRequired && group.shortfalls?.contains(where: \.isSilent) == true)
    }

    /// With placement on, takes the next steps without waiting for the periodic check.
    package func pursueMembershipSoon() {
        guard core.cluster.isPlaced else { return }
        core.home.execute { [weak self] in self?.pursueMembership() }
    }

    private func reconcile(_ group: GroupReplica) {
        guard let reconciler = GroupReconciler(group.id, group.configuration, core.controller.state),
            !reconciler.isSettled
        else { return }
        // After `kvctl group recover`, the group's old leader may still be running. It must not add the recovered
        // group's replicas to its own configuration.
        guard !core.controller.state.isGone(group.replica, of: group.id) else { return }
        let isFenced = group.membershipStamp?.fences(core.controller.appliedIndex) == true
        guard !isFenced || core.settings.plantedBugs.contains(.pursuesOldAim) else { return }
        let standing = standing(ofLed: group)
        let step = reconciler.step(standing, delaying: group.id == .controller ? delayedNodes() : []) {
            standby.isNeeded($0, of: group.id)
        } successor: { excluded in
            group.successor { core.cluster.couldLead($0, group) && $0 != core.settings.node && !excluded.contains($0) }
        }
        switch step {
        case .addLearner(let replica, let node):
            guard change(group, [.init(.addLearner, replica)], newcomers: [replica: node]) else { return }
            core.log.info("adding a learner", metadata: ["group": "\(group.id)", "node": "\(node)"])
        case .change(let items):
            guard change(group, items) else { return }
            let text = items.map { "\($0.step) \($0.replica)" }.joined(separator: ", ")
            core.log.notice("changing the configuration", metadata: ["group": "\(group.id)", "change": "\(text)"])
        case .handOver(let node): leadership.handOver(group, to: node)
        case nil:
            if core.cluster.isPlaced, let fact = reconciler.fact(fit: standing.fit) { sealAndReport(fact, of: group) }
        }
    }

    private func standing(ofLed group: GroupReplica) -> GroupReconciler.Standing {
        var needed = group.lastIndex - min(Self.lagMax, group.lastIndex)
        if core.controller.state.hasHadZoneRoles {
            let now = core.clock.monotonicNanoseconds
            needed = min(needed, catchUpMarks.recentEnd(of: group.id, lastIndex: group.lastIndex, now: now))
        }
        let caughtUp = group.progress.filter { $0.state == .replicate && $0.match >= needed }
        let lacking = group.shortfalls?.map(\.replica)
        let fit = group.replicaNodes.filter { replica, node in
            // The placement driver's moves do not go through `QuorumCheck`. So with placement on, count a replica only
            // if this leader has confirmed that the replica is caught up.
            if core.cluster.isPlaced { return core.cluster.isReachable(node) && lacking?.contains(replica) == false }
            return group.configuration.isLearner(replica)
                ? core.cluster.isReachable(node) : core.cluster.couldTakeOver(node, group)
        }
        return .init(leader: group.replica, caughtUp: Set(caughtUp.map(\.replica)), fit: Set(fit.keys))
    }

    private func change(
        _ group: GroupReplica,
        _ items: [ConfigurationChange.Item],
        newcomers: [ReplicaID: NodeID] = [:]
    ) -> Bool {
        if core.settings.plantedBugs.contains(.dropsReplicaEarly), core.cluster.isPlaced {
            let removed = items.filter { $0.step == .remove }.map { ControllerCommand.Replica(group.id, $0.replica) }
            core.controllerClient.tellController(
                .replicasConfirmed(ready: [], gone: removed, reversals: core.controller.state.reversals)
            )
        }
        let stamp = core.cluster.isPlaced ? GroupMembership.Stamp(controllerIndex: core.controller.appliedIndex) : nil
        return group.change(items, .init(newcomers: newcomers, stamp: stamp))
    }

    private func sealAndReport(_ fact: ControllerCommand, of group: GroupReplica) {
        let controllerIndex = core.controller.appliedIndex
        if seals.proves(fact, of: group.id, by: group.membershipStamp, controllerIndex: controllerIndex) {
            core.controllerClient.tellController(fact)
        } else {
            group.seal(controllerIndex: controllerIndex)
        }
    }

    // MARK: Departures while placement is off

    /// Records in group 0 which replicas have left their groups; runs on the leader of group 0.
    ///
    /// The leader reads the configurations from its local replicas. It waits for a read barrier first, because a stale
    /// configuration could omit a replica that has since become a voter.
    private func reportDepartures() {
        let seen = departures
        guard !seen.isEmpty else { return }
        isCheckingDepartures = true
        core.groups.barrier(core.groups.sorted.filter { group in seen.contains { $0.group == group.id } }) {
            [self] error in
            isCheckingDepartures = false
            let left = departures.filter(seen.contains)
            guard error == nil, !left.isEmpty, let group = core.groups[.controller], !group.hasControlInFlight else {
                return
            }
            group.proposeControl(ControllerCommand.replicasGone(left).encoded)
        }
    }

    private var departures: [ControllerCommand.Replica] {
        guard !core.cluster.isPlaced else { return [] }
        return core.groups.sorted.flatMap {
            GroupReconciler($0.id, $0.configuration, core.controller.state)?.departed ?? []
        }
    }

    /// Returns an index in group 0's log that every leader should have applied by now.
    ///
    /// This node applied that index at least `copyLagNanosecondsMax` ago. After returning an index, the method returns
    /// nil until that much time has passed again.
    private func takeOverdueIndex(current: LogIndex, now: UInt64) -> LogIndex? {
        guard now >= notedCopy.until else { return nil }
        defer { notedCopy = (current, now + Self.copyLagNanosecondsMax) }
        return notedCopy.index > 0 ? notedCopy.index : nil
    }

    // MARK: As leader of group 0

    /// The command that records a member's new incarnation or addresses; nil if group 0 is up to date.
    private func announcement() -> ControllerCommand? {
        for said in [handshakes.helloWithoutProof] + core.cluster.connected.values.ordered(by: { $0.node < $1.node }) {
            guard let known = core.controller.state.nodes[said.node], !core.cluster.isAwaited(said.node),
                let addresses = said.announcedAddresses(known: known.addresses)
            else { continue }
            let isNews =
                known.incarnation == nil || (known.incarnation == said.incarnation && addresses != known.addresses)
            if isNews { return .nodeAnnounced(said.node, said.incarnation, addresses: addresses) }
        }
        return nil
    }
}

import KVBase
import KVController
import KVRaft
import KVReplication

// Carries out the steps that `GroupReconciler` decides, and reports finished changes to group 0.

extension Node {
    /// How many entries a learner may be behind when it is promoted.
    private static let lagMax: UInt64 = 256

    /// Whether groups may live on only some of the nodes.
    var isPlaced: Bool { controller.state.placement != nil }

    /// Takes the next step in each group that this node leads; called periodically.
    func pursueMembership() {
        guard controller.state.cluster != nil, isFormed, !isStopping else { return }
        // Without a working replica of group 0, this node does not know the desired state.
        if let control = groups[.controller], control.stopReason != nil || control.quarantine != nil { return }
        if let group = groups[.controller], group.isLeader, !group.hasControlInFlight, !group.isTransferring {
            if let command = announcement() ?? risenLevel() {
                group.proposeControl(command.encoded)
            } else if !duties.isCheckingDepartures {
                reportDepartures()
            }
        }
        for group in sortedGroups where group.mayChangeConfiguration { reconcile(group) }
        duties.seals.keep { groups[$0]?.isLeader == true }
        if isPlaced { relieveStaleLeaders() }
    }

    /// Offers to lead the groups that need group 0 now, because a leader that is cut off from it would block them.
    private func relieveStaleLeaders() {
        let now = clock.monotonicNanoseconds
        guard let index = duties.takeOverdueView(current: controller.appliedIndex, now: now), reachesController else {
            return
        }
        for group in groups.data where needsController(group) && !group.mayBeReplaced {
            guard !group.isLeader, group.configuration.isVoter(group.replica), let leader = group.leaderNode else {
                continue
            }
            tell(
                leader,
                .leadership,
                LeadershipRequest(group: group.id, target: settings.node, viewIndex: index).encoded
            )
        }
    }

    /// Whether a group's leader needs a current view to move replicas or shards, or a view lease to serve.
    private func needsController(_ group: GroupReplica) -> Bool {
        controller.state.isChanging(group.id) || moving.isBusy
            || (host.viewLease.isRequired && group.shortfalls?.contains(where: \.isSilent) == true)
    }

    /// With placement on, takes the next steps without waiting for the periodic check.
    func pursueMembershipSoon() {
        guard isPlaced else { return }
        home.execute { [weak self] in self?.pursueMembership() }
    }

    private func reconcile(_ group: GroupReplica) {
        guard let reconciler = GroupReconciler(group.id, group.configuration, controller.state), !reconciler.isSettled
        else { return }
        // After `group recover`, a leader from before the recovery must not recruit the new replicas.
        guard !controller.state.isGone(group.replica, of: group.id) else { return }
        let isFenced = group.membershipStamp?.fences(controller.appliedIndex) == true
        guard !isFenced || settings.plantedBugs.contains(.pursuesOldAim) else { return }
        let step = reconciler.step(standing(ofLed: group)) { excluded in
            group.successor { couldLead($0, group) && $0 != settings.node && !excluded.contains($0) }
        }
        switch step {
        case .addLearner(let replica, let node):
            guard change(group, [.init(.addLearner, replica)], newcomers: [replica: node]) else { return }
            log.info("adding a learner", metadata: ["group": "\(group.id)", "node": "\(node)"])
        case .change(let items):
            guard change(group, items) else { return }
            let text = items.map { "\($0.step) \($0.replica)" }.joined(separator: ", ")
            log.notice("changing the configuration", metadata: ["group": "\(group.id)", "change": "\(text)"])
        case .handOver(let node): handOver(group, to: node)
        case nil: if isPlaced, let fact = reconciler.fact { sealAndReport(fact, of: group) }
        }
    }

    private func standing(ofLed group: GroupReplica) -> GroupReconciler.Standing {
        let caughtUp = group.progress.filter { $0.state == .replicate && $0.match + Self.lagMax >= group.lastIndex }
        let lacking = group.shortfalls?.map(\.replica)
        let fit = group.replicaNodes.filter { replica, node in
            // No operator's roll call precedes the driver's moves, so each replica must have answered this leader.
            if isPlaced { return isReachable(node) && lacking?.contains(replica) == false }
            return group.configuration.isLearner(replica) ? isReachable(node) : couldTakeOver(node, group)
        }
        return .init(leader: group.replica, caughtUp: Set(caughtUp.map(\.replica)), fit: Set(fit.keys))
    }

    private func change(
        _ group: GroupReplica,
        _ items: [ConfigurationChange.Item],
        newcomers: [ReplicaID: NodeID] = [:]
    ) -> Bool {
        if settings.plantedBugs.contains(.dropsReplicaEarly), isPlaced {
            let removed = items.filter { $0.step == .remove }.map { ControllerCommand.Replica(group.id, $0.replica) }
            tellController(.replicasConfirmed(ready: [], gone: removed, reversals: controller.state.reversals))
        }
        let stamp = isPlaced ? GroupMembership.Stamp(viewIndex: controller.appliedIndex) : nil
        return group.change(items, .init(newcomers: newcomers, stamp: stamp))
    }

    private func sealAndReport(_ fact: ControllerCommand, of group: GroupReplica) {
        let viewIndex = controller.appliedIndex
        if duties.seals.proves(fact, of: group.id, by: group.membershipStamp, viewIndex: viewIndex) {
            tellController(fact)
        } else {
            group.seal(viewIndex: viewIndex)
        }
    }

    // MARK: Departures while placement is off

    /// As leader of group 0, records the replicas that have left, judging by its own replicas of their groups.
    ///
    /// Each of those replicas passes a barrier first, because a stale one could miss that a replica has become a voter.
    private func reportDepartures() {
        let seen = departures
        guard !seen.isEmpty else { return }
        duties.beginDepartureCheck()
        barrier(sortedGroups.filter { group in seen.contains { $0.group == group.id } }) { [self] error in
            duties.endDepartureCheck()
            let left = departures.filter(seen.contains)
            guard error == nil, !left.isEmpty, let group = groups[.controller], !group.hasControlInFlight else {
                return
            }
            group.proposeControl(ControllerCommand.replicasGone(left).encoded)
        }
    }

    private var departures: [ControllerCommand.Replica] {
        guard !isPlaced else { return [] }
        return sortedGroups.flatMap { GroupReconciler($0.id, $0.configuration, controller.state)?.departed ?? [] }
    }
}

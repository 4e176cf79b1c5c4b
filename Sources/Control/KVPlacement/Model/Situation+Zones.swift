package import KVAdminModel
import KVBase
import KVController
import KVService

// Describes the zones, and how far the cluster is from their roles.

extension Situation {
    /// The groups whose leader an operator chose recently.
    var groupsLedByChoice: Set<GroupID> { Set(observations.nodes.values.flatMap(\.handedGroups)) }

    /// Whether a replica is a complete member of its group, and its leader reports that it is not far behind.
    func hasCaughtUp(_ id: ReplicaID, _ placement: ControllerState.Placement, of group: GroupID) -> Bool {
        !placement.isArriving && !placement.isLeaving && observations.nodes[placement.node] != nil
            && observations.groups[group]?.replica(id)?.isCaughtUp == true
    }

    /// Why nodes cannot leave the standby as they do in `next`; nil if they can, or if an operator ends the standby.
    ///
    /// Outside the standby, nothing would keep their data until the other nodes have copies.
    func refusalOfShrinkingStandby(to next: ControllerState) -> String? {
        let leaving = state.standbyNodes.filter { !next.isStandby($0) }
        guard next.hasStayingStandby else {
            guard !leaving.isEmpty, next.zoneRoles == state.zoneRoles else { return nil }
            return "the standby would end. Correct node.zone, or run 'kvctl zone standby ZONE --cancel'"
        }
        let replicas = state.dataGroups.flatMap(state.standbyReplicas(of:))
        let holders = Set(replicas.map(\.placement.node)).intersection(leaving)
        guard holders.isEmpty else {
            return "the rest of the standby lacks the replicas of \(Words.list("node", holders.ordered())): move them"
                + " first with 'kvctl member drain' or 'kvctl member remove', and wait until that has finished"
        }
        return leaving.compactMap { neededStandbyNodes[$0] }.first
    }

    /// Lists the zones; `status` is the driver's status in this situation.
    package func zones(with status: ClusterPlacement) -> ClusterZones {
        let roles = state.zoneRoles
        let names = roles.standby.union(roles.preferred).union(status.nodes.map(\.zone))
        var zones: [String: ClusterZones.Zone] = [:]
        for name in names {
            let role = roles.standby.contains(name) ? "standby" : roles.preferred.contains(name) ? "preferred" : "main"
            zones[name] = ClusterZones.Zone(name: name, role: role)
        }
        for node in status.nodes {
            zones[node.zone]?.nodes.append(node.id)
            if !node.isReachable { zones[node.zone]?.unreachable.append(node.id) }
        }
        for group in state.groups.keys {
            for node in votingNodes(of: group) { zones[zone(of: node)]?.voters += 1 }
            for (_, own) in state.standbyReplicas(of: group) where !own.isLeaving {
                zones[zone(of: own.node)]?.standbyReplicas += 1
            }
            if let leader = observations.groups[group]?.leader { zones[zone(of: leader)]?.leaders += 1 }
        }
        var list = ClusterZones()
        (list.driver, list.zones) = (status.driver, zones.ordered { $0.key < $1.key }.map(\.value))
        guard status.isEnabled, status.driver != nil else { return list }
        let goals = [PlacementGoal.zones, .standby, .leaders].map(\.rawValue)
        (list.steps, list.waiting) = (status.steps, status.waiting.filter { goals.contains($0.goal) })
        list.remaining = remainingWork(status)
        return list
    }

    /// The nodes whose votes count in a group now.
    private func votingNodes(of group: GroupID) -> [NodeID] {
        observations.groups[group]?.replicas.filter { $0.role != .learner }.map(\.node) ?? state.voterNodes(of: group)
    }

    private func remainingWork(_ status: ClusterPlacement) -> [ClusterPlacement.Wait] {
        var remaining: [ClusterPlacement.Wait] = []
        func note(_ goal: PlacementGoal, _ text: String, isBlocked: Bool = false, where applies: (GroupID) -> Bool) {
            let groups = state.groups.keys.filter(applies).ordered()
            guard !groups.isEmpty else { return }
            let isHeld = status.waiting.contains { $0.isBlocked && $0.goal == goal.rawValue }
            let isIdle = status.isPaused ? status.steps.isEmpty : status.isAtRest && isHeld
            remaining.append(.init(goal, isBlocked: isBlocked || isIdle, "\(text): \(Words.list("group", groups))"))
        }
        func placements(_ group: GroupID) -> [ControllerState.Placement] { Array((state.groups[group] ?? [:]).values) }
        note(.zones, "voters have yet to leave the standby") { group in
            placements(group).contains { $0.mayVote && state.isStandby($0.node) }
                || votingNodes(of: group).contains(where: state.isStandby)
        }
        note(.zones, "former standby replicas have yet to vote or leave") { group in
            group != .controller
                && placements(group).contains { state.isStandbyPlacement($0) && !state.isStandby($0.node) }
        }
        if state.standbyNodes.contains(where: { state.nodes[$0]?.incarnation != nil }) {
            note(.standby, "no standby replica has caught up") { group in
                !state.standbyReplicas(of: group).contains { hasCaughtUp($0.id, $0.placement, of: group) }
            }
        }
        let (preferred, chosenByHand) = (state.zoneRoles.preferred, groupsLedByChoice)
        note(.leaders, "the leader is not in a preferred zone", isBlocked: status.isAtRest) { group in
            !preferred.isEmpty && !chosenByHand.contains(group)
                && observations.groups[group].map { preferred.contains(zone(of: $0.leader)) } != true
        }
        return remaining
    }
}

package import KVBase
import KVController
import KVRequests
import KVService

// Validates operators' changes to the roles of zones. Group 0 checks the rules that need no reports.

extension Situation {
    /// Translates a change of roles into commands for group 0; there are none if the zones have these roles already.
    /// - Throws: if the change is refused, with the reason and the remedy.
    func commands(for change: ZoneChange) throws(ServiceError) -> [ControllerCommand] {
        let roles = try roles(after: change)
        guard roles != state.zoneRoles else { return [] }
        var commands: [ControllerCommand] = []
        if state.placement == nil { commands.append(try commandToTurnPlacementOn(for: roles)) }
        // With a standby, the driver has recorded the zones already, unless they were refused.
        for (id, node) in state.nodes.ordered(by: { $0.key < $1.key }) where zone(of: id) != node.zone {
            commands.append(.zoneSet(id, zone(of: id)))
        }
        var acceptsFewer = false
        if case .switchSites(let main, let accepts) = change {
            if let reason = refusalOfSwitch(to: main, acceptsFewer: accepts) { throw ServiceError(.conflict, reason) }
            acceptsFewer = accepts
        }
        commands.append(.zoneRolesSet(roles, acceptsFewerReplicas: acceptsFewer))
        var next = state
        for command in commands {
            if case .refused(let reason) = next.apply(command) { throw ServiceError(.conflict, reason) }
        }
        if case .switchSites = change { return commands }
        if let reason = refusalOfShrinkingStandby(to: next) { throw ServiceError(.conflict, reason) }
        return commands
    }

    /// The zones that have a member.
    private var knownZones: Set<String> { Set(state.nodes.keys.map(zone(of:))).subtracting([""]) }

    private func roles(after change: ZoneChange) throws(ServiceError) -> ZoneRoles {
        var roles = state.zoneRoles
        switch change {
        case .standby(let zones): roles.standby.formUnion(zones)
        case .cancelStandby(let zones): roles.standby.subtract(zones)
        case .prefer(let zones):
            try requireKnown(zones.subtracting(roles.standby))
            roles.preferred = zones
        case .switchSites(let main, _):
            try requireKnown(main)
            guard !roles.standby.isEmpty else {
                throw ServiceError(
                    .conflict,
                    "the cluster has no standby to switch to: see 'kvctl zone standby --help'"
                )
            }
            let present = knownZones.subtracting(roles.standby)
            guard main == present || !main.isDisjoint(with: roles.standby) else {
                throw ServiceError(
                    .conflict,
                    "the main site has \(Words.list("zone", present.ordered())) already. Name the zones that should"
                        + " take over; the standby has \(Words.list("zone", roles.standby.ordered()))"
                )
            }
            roles.standby = roles.standby.union(knownZones).subtracting(main)
            roles.preferred.formIntersection(main)
        }
        return roles
    }

    private func requireKnown(_ zones: Set<String>) throws(ServiceError) {
        guard let unknown = zones.subtracting(knownZones).min() else { return }
        let known =
            knownZones.isEmpty
            ? "no node has a zone. Set node.zone" : "the nodes are in \(Words.list("zone", knownZones.ordered()))"
        throw ServiceError(.notFound, "no node is in zone \(unknown); \(known)")
    }

    /// Turns placement on only if every voter of the main site keeps all its replicas.
    private func commandToTurnPlacementOn(for roles: ZoneRoles) throws(ServiceError) -> ControllerCommand {
        let (count, range) = (
            state.voters.count { !roles.standby.contains(zone(of: $0)) }, PlacementPolicy.replicasRange
        )
        guard count <= range.upperBound else {
            throw ServiceError(
                .conflict,
                "the roles of zones need placement, which is off: choose the number of replicas with"
                    + " 'kvctl placement on --replicas 3' or '--replicas 5' first"
            )
        }
        return .placementOn(replicas: max(count, range.lowerBound))
    }

    private func refusalOfSwitch(to main: Set<String>, acceptsFewer: Bool) -> String? {
        let site = "the new main site (\(Words.list("zone", main.ordered())))"
        let nodes = state.nodes(of: .controller).filter { id in
            state.nodes[id].map { main.contains($0.zone) && $0.isVoter && !$0.isLeaving && !$0.isDraining } == true
        }
        guard !nodes.isEmpty else { return "\(site) has no node that can take voters: add nodes to it first" }
        let needed = min(replicas, state.nodesForVoters.count)
        guard nodes.count >= needed || acceptsFewer else {
            return "\(site) has \(Words.count(nodes.count, "node")) for voters, but each group has \(needed). Add nodes"
                + " to it, or use --accept-fewer-replicas (over HTTP, \"acceptFewerReplicas\": true)"
        }
        let down = nodes.filter { observations.nodes[$0]?.isStopping != false }
        guard down.isEmpty || nodes.count - down.count >= replicas else {
            return "\(site) is not reachable: no answer from \(Words.list("node", down)). Start or remove these"
                + " nodes, or check the network between the sites"
        }
        // Voters count too, because a switch that is reversed half way finds some in the new main site.
        let members = state.nodes.filter { main.contains($0.value.zone) }.keys.ordered()
        let behind = groups(lackingReplicaOn: members)
        let omitted = Set(behind.flatMap { state.standbyReplicas(of: $0) }.map { zone(of: $0.placement.node) })
            .subtracting(main)
        guard omitted.isEmpty else {
            return "\(site) lacks the standby replicas in \(Words.list("zone", omitted.ordered())): name all zones of"
                + " the standby, or drain the nodes of the others first"
        }
        guard behind.isEmpty else {
            return "\(site) is far behind in \(Words.list("group", behind)): try again when 'kvctl zone list' shows"
                + " no remaining work"
        }
        let departing = groups(lackingReplicaOn: members.filter(isStaying))
        guard departing.isEmpty else {
            return "\(site) has \(Words.list("group", departing)) only on nodes that are being drained or removed: try"
                + " again when 'kvctl placement status' shows no further step"
        }
        // No shard has moved since a switch began, so its reversal finds all of them.
        guard !isReversal(to: main) else { return nil }
        guard state.moves.isEmpty, state.unsettledShards.isEmpty else {
            return
                "shards are moving, and \(site) may not have them yet: try again when 'kvctl shard list' shows no move"
        }
        return standbyShortfall.map {
            "\(site) may lack a shard, because \($0): try again when 'kvctl status' calls the standby consistent"
        }
    }

    /// Whether a switch to these zones returns to voters that have not left the standby yet.
    package func isReversal(to main: Set<String>) -> Bool {
        state.standbyNodes.contains { main.contains(zone(of: $0)) && state.hasVote($0) }
    }

    /// Why a node must stay during a switch; group 0 would drop its replicas without copying them first.
    ///
    /// Removing a node that is down gives its replicas up, and is always allowed.
    func refusalOfEmptyingDuringSwitch(_ node: NodeID, isRemoval: Bool) -> String? {
        let isGivenUp = isRemoval && observations.nodes[node] == nil
        let isStandby = state.isStandby(node)
        let others = state.nodes.keys.filter { $0 != node && state.isStandby($0) == isStandby && isStaying($0) }
        // In the standby, a drain copies first, and removing the last node gives the site up.
        guard !isGivenUp, isStandby ? isRemoval && !others.isEmpty : state.hasVotersInStandby else { return nil }
        let needed = groups(lackingReplicaOn: others).filter { group in
            guard let own = state.replica(of: group, on: node)?.placement else { return false }
            return isStandby ? own.mayVote : state.voterNodes(of: group).contains(where: state.isStandby)
        }
        guard !needed.isEmpty else { return nil }
        let site = isStandby ? "standby" : "main site"
        return "node \(node) has the \(site)'s only replica of \(Words.list("group", needed)): try again when the"
            + " voters have left the standby; 'kvctl zone list' shows the progress"
    }

    /// Why the standby's last staying node cannot be removed; nil unless the operator seems to be exchanging hosts.
    ///
    /// Without a staying node, group 0 deletes all standby replicas.
    func refusalOfEndingStandby(byRemoving node: NodeID) -> String? {
        // Removing a replacement cancels it, and the replaced node stays.
        guard state.isStandby(node), state.nodes[node]?.replaces ?? node == node else { return nil }
        let effect = "removing node \(node) would end the standby, and delete its data"
        if let added = state.nodes.filter({ $0.key != node && $0.value.incarnation == nil }).keys.min() {
            return "\(effect), because node \(added) has not joined yet: start node \(added) first, or remove it"
        }
        guard observations.nodes[node] == nil,
            let leaving = state.standbyNodes.first(where: { observations.nodes[$0] != nil })
        else { return nil }
        return
            "\(effect) on node \(leaving), which is being removed too: add another host to the standby first. To give"
            + " the standby up, stop node \(leaving) first"
    }

    /// Why a node cannot be replaced; nil if it can.
    package func refusalOfReplacing(_ node: NodeID) -> String? {
        // The new host would count as complete once this node is gone, although the first node still has the data.
        if let first = state.nodes[node]?.replaces, first != node, state.isStandby(first) {
            return "node \(node) is still replacing node \(first): cancel that with 'kvctl member remove \(node)', and"
                + " then replace node \(first) again"
        }
        return refusalOfEmptyingDuringSwitch(node, isRemoval: true)
    }

    private func isStaying(_ node: NodeID) -> Bool { state.nodes[node].map { !$0.isLeaving && !$0.isDraining } == true }

    /// The groups of which none of these nodes has a replica that has caught up.
    private func groups(lackingReplicaOn nodes: [NodeID]) -> [GroupID] {
        state.groups.keys.ordered().filter { group in
            !(state.groups[group] ?? [:]).contains { id, placement in
                !placement.isLeaving && nodes.contains(placement.node)
                    && observations.groups[group]?.replica(id)?.isCaughtUp == true
            }
        }
    }
}

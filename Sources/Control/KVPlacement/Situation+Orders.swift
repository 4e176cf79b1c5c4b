package import KVBase
package import KVController
package import KVRequests
package import KVService

// Validates operators' placement commands against the nodes' reports of zones, free space and reachability.

extension Situation {
    /// Translates an operator's request into commands for group 0.
    /// - Throws: if the request is refused, with the reason and the remedy.
    package func commands(for change: ParsedPlacementChange) throws(ServiceError) -> [ControllerCommand] {
        if case .zones(let change) = change { return try commands(for: change) }
        let command = try command(for: change)
        var next = state
        let outcome = next.apply(command)
        if case .refused(let reason) = outcome {
            throw ServiceError(namesUnknown(change) ? .notFound : .conflict, reason)
        }
        switch change {
        case .move(let group, let source, let target):
            if outcome == .applied, let reason = refusalOfMove(group, from: source, to: target) {
                throw ServiceError(.conflict, "cannot move group \(group) to node \(target): \(reason)")
            }
            return [command, .groupPinned(group, true)]
        case .drain(let node) where outcome == .applied:
            if let reason = refusalOfEmptying(node, isRemoval: false) { throw ServiceError(.conflict, reason) }
        default: break
        }
        return [command]
    }

    private func command(for change: ParsedPlacementChange) throws(ServiceError) -> ControllerCommand {
        switch change {
        case .turnOn(let count?):
            guard count == 3 || count == 5 else {
                throw ServiceError(.badRequest, "a group cannot have \(count) replicas: choose 3 or 5")
            }
            return .placementOn(replicas: count)
        case .turnOn(nil):
            let range = PlacementPolicy.replicasRange
            return .placementOn(replicas: min(max(replicas, range.lowerBound), range.upperBound))
        case .pause: return .placementPaused(true)
        case .resume: return .placementPaused(false)
        case .agreeToDivide:
            guard settings.divide != .never else {
                throw ServiceError(.conflict, "placement.divide is never: set it to ask or auto on all nodes first")
            }
            return .divideAgreed(true)
        case .move(let group, let source, let target): return .replicaMoved(group, from: source, to: target)
        case .pin(let group): return .groupPinned(group, true)
        case .unpin(let group): return .groupPinned(group, false)
        case .addGroup(let model): return .colocatedGroupAdded(state.nextGroup, like: model, isManual: true)
        case .removeGroup(let group): return .groupRemoved(group)
        case .drain(let node): return .drainSet(node, true)
        case .cancelDrain(let node): return .drainSet(node, false)
        case .zones: preconditionFailure("a change of roles takes several commands")
        }
    }

    private func namesUnknown(_ change: ParsedPlacementChange) -> Bool {
        switch change {
        case .turnOn, .pause, .resume, .agreeToDivide, .zones: false
        case .move(let group, let source, let target):
            state.groups[group] == nil || state.nodes[source] == nil || state.nodes[target] == nil
        case .pin(let group), .unpin(let group), .addGroup(let group), .removeGroup(let group):
            state.groups[group] == nil
        case .drain(let node), .cancelDrain(let node): state.nodes[node] == nil
        }
    }

    private func refusalOfMove(_ id: GroupID, from: NodeID, to: NodeID) -> String? {
        let layout = Layout(self)
        guard let index = layout.groupIndexes[id], let source = layout.hostIndexes[from],
            let target = layout.hostIndexes[to]
        else { return nil }
        let (group, host) = (layout.groups[index], layout.hosts[target])
        guard host.isUp else { return "the node does not answer. Start it, or choose another node" }
        guard !host.isLogFull else { return "its log disk is full. Free up space, or choose another node" }
        guard host.hasRoom(for: group.bytes, upTo: Layout.fillMax) else {
            return "the node is too full. The group has \(Words.size(group.bytes)), \(host.fillText),"
                + " and the limit is \(Words.percent(Layout.fillMax)). Choose another node"
        }
        guard layout.zoneGain(group.voters, from: source, to: target) < 0 else { return nil }
        let neighbours = layout.ids(group.voters.filter { layout.hosts[$0].zone == host.zone })
        return
            "the group is already in zone \(host.zoneName), on \(Words.list("node", neighbours)). Choose a node in another zone"
    }

    /// Explains why a node's data cannot be moved to the other nodes; nil if it can.
    ///
    /// If every remaining node already hosts a group, that group would lose a replica. This is allowed when the node is
    /// being removed, but not when it is only being drained.
    package func refusalOfEmptying(_ node: NodeID, isRemoval: Bool) -> String? {
        var layout = Layout(self)
        guard state.placement != nil, let host = layout.hostIndexes[node] else { return nil }
        let held = "\(Words.size(layout.hosts[host].bytes)) in \(Words.count(layout.hosts[host].groups.count, "group"))"
        let staying = state.joinedVoters
        if let reason = refusalOfEmptyingStandby(host, layout, isRemoval: isRemoval) { return reason }
        if let reason = refusalOfEmptyingDuringSwitch(node, isRemoval: isRemoval) { return reason }
        // First simulate emptying the nodes that are already being drained or removed, because their data also needs
        // space.
        for source in layout.hosts.indices.filter({ layout.hosts[$0].isEmptying && $0 != host }) + [host] {
            for index in layout.hosts[source].groups.ordered(by: { layout.groups[$0].bytes > layout.groups[$1].bytes })
            {
                let (group, fill) = (layout.groups[index], Layout.urgentFillMax)
                if group.voters.count > replicas || (isRemoval && staying.isSubset(of: layout.ids(group.voters))) {
                    layout.shift(index, from: source, to: nil)
                } else if let target = layout.bestTarget(for: index, from: source, upTo: fill, avoiding: [node]) {
                    layout.shift(index, from: source, to: target)
                } else if source == host {
                    return "the other nodes cannot take the data of node \(node) (\(held)). Group \(group.id) needs"
                        + " \(replicas) replicas, but \(layout.lackOfTarget(for: index, upTo: fill))"
                }
            }
        }
        return nil
    }

    /// Explains why the other nodes of the standby cannot take a host's standby replicas; nil if they can.
    ///
    /// Removing a node that is down, or the last node of the standby, gives its replicas up.
    private func refusalOfEmptyingStandby(_ host: Int, _ present: Layout, isRemoval: Bool) -> String? {
        var layout = present
        let (node, fill) = (layout.hosts[host].id, Layout.urgentFillMax)
        let isLast = !state.standbyNodes.contains { $0 != node && state.nodes[$0]?.isLeaving == false }
        if isRemoval, isLast, let reason = refusalOfEndingStandby(byRemoving: node) { return reason }
        guard !isRemoval || (layout.hosts[host].isUp && !isLast) else { return nil }
        let held = layout.groups.indices.filter { layout.groups[$0].standbys == [host] }
        for index in held.ordered(by: { layout.groups[$0].bytes > layout.groups[$1].bytes }) {
            guard let target = layout.bestStandbyTarget(for: index, upTo: fill) else {
                return "the standby replica of group \(layout.groups[index].id) cannot leave node \(node), because "
                    + layout.lackOfStandbyTarget(for: index, upTo: fill)
                    + (isRemoval ? ". To give the replica up, stop the node first" : "")
            }
            layout.shiftStandby(index, to: target)
        }
        return nil
    }

    /// A warning that an added node will get no data, because the only data group may not be divided.
    package var noteOnDividing: String? {
        // A node that has not joined yet may be in the standby.
        let voterCount = state.zoneRoles.standby.isEmpty ? state.voters.count : state.joinedVoters.count
        guard state.placement != nil, voterCount > replicas, !state.hasFurtherGroups else { return nil }
        let never = "the cluster has one group and placement.divide is never. Set it to ask or auto to use more nodes"
        return (settings.divide == .never ? never : questionOnDividing).map {
            "further nodes add no capacity yet: " + $0
        }
    }
}

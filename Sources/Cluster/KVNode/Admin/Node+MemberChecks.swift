import KVAdminModel
import KVBase
import KVController
import KVReplication
import KVRequests
import KVService

// Decides whether a membership change is needed and safe.

extension Node {
    /// Whether the change has already been made.
    func isAlreadyDone(_ change: MemberChange) -> Bool {
        let nodes = controller.state.nodes
        func isSteady(_ id: NodeID) -> Bool {
            nodes[id].map { memberState(id, $0, replicas(of: id)) == .steady } ?? false
        }
        switch change {
        case .add(let node, let address, let staysLearner):
            guard let known = nodes[node], known.addresses["peer"] == address, known.isVoter == !staysLearner else {
                return false
            }
            return isSteady(node) && refusalOfKnown(node, known, true) == nil
        case .promote(let node): return nodes[node]?.isVoter == true && isSteady(node)
        case .remove: return false
        case .replace(let old, let new, let address, let isKnownLost):
            if let present = nodes[new], present.replaces == old {
                // The replacement of a node by itself may have lost its data again.
                return new != old || present.incarnation == nil
                    || !(isAway(new) && (isKnownLost || hasNewIncarnation(new)))
            }
            // If the command is repeated after it finished, the new incarnation is running.
            if new == old, !isKnownLost, !isAway(old), !hasNewIncarnation(old) { return nodes[old] != nil }
            return nodes[old] == nil && nodes[new]?.addresses["peer"] == address && nodes[new]?.isLeaving == false
        }
    }

    /// Whether the member's known incarnation is disconnected.
    func isAway(_ id: NodeID) -> Bool {
        guard id != settings.node else { return false }
        return controller.state.nodes[id].map { $0.incarnation == nil || connected[id]?.incarnation != $0.incarnation }
            ?? false
    }

    /// Whether a host with another data directory asks to join under a member's id.
    func hasNewIncarnation(_ id: NodeID) -> Bool {
        let known = controller.state.nodes[id]?.incarnation
        return peers.strangers.hasOtherLife(of: id, than: known, now: clock.monotonicNanoseconds)
    }

    /// Why an existing member cannot be added; nil if the request only repeats an earlier one.
    private func refusalOfKnown(_ id: NodeID, _ known: ControllerState.Node, _ isSame: Bool) -> ServiceError? {
        if hasNewIncarnation(id), !isAwaited(id) {
            let text =
                "node \(id) is already a member, and a host with another data directory asks to join as node \(id). If the node lost its data,"
                + " run 'kvctl member replace \(id) \(id)'; otherwise give the host another node.id"
            return ServiceError(.conflict, text)
        }
        return isSame ? nil : ServiceError(.conflict, "node \(id) is already a member: see 'kvctl member list'")
    }

    /// Why a change cannot be made now; `silent` peers count for no majority.
    func refusal(of change: MemberChange, silent: Set<NodeID>) -> ServiceError? {
        let nodes = controller.state.nodes
        switch change {
        case .add(let node, let address, let staysLearner):
            if let known = nodes[node], !known.isLeaving {
                let isSame = known.addresses["peer"] == address && known.isVoter == !staysLearner
                return refusalOfKnown(node, known, isSame)
            }
            return refusal(of: address, for: node) ?? (isPlaced ? nil : refusalOfConcurrentChange(besides: nil))
        case .promote(let node):
            guard let known = nodes[node] else { return unknown(node) }
            if known.isVoter { return nil }
            // The leaders wait for a disconnected learner, but would promote a frozen one.
            if silent.contains(node) {
                return ServiceError(
                    .conflict,
                    "node \(node) does not answer, so it cannot become a voter; check it and try again"
                )
            }
            return refusalOfConcurrentChange(besides: node)
        case .remove(let node):
            guard let known = nodes[node] else { return unknown(node) }
            if known.isLeaving { return nil }
            guard controller.state.voters.contains(where: { $0 != node }) else {
                return ServiceError(
                    .conflict,
                    "node \(node) is the last voter and cannot be removed; add another voter first"
                )
            }
            if let reason = quorumLoss(without: node, isRemoval: true, silent: silent) {
                return ServiceError(.conflict, reason)
            }
            if isPlaced, let reason = refusalOfEmptying(node) { return ServiceError(.conflict, reason) }
            // A node without a vote may leave during any other change.
            let votes = replicas(of: node).contains { $0.role == "voter" }
            return votes ? refusalOfConcurrentChange(besides: node) : nil
        case .replace(let old, let new, let address, let isKnownLost):
            guard let known = nodes[old] else { return unknown(old) }
            if known.isLeaving { return ServiceError(.conflict, "node \(old) is already leaving") }
            if new != old, nodes[new] != nil { return ServiceError(.conflict, "node \(new) is already a member") }
            if new == old, !isKnownLost, !isAway(old) {
                let text =
                    "node \(old) is running with its data, and another host asks to join under its id: give that host another node.id, or stop node \(old) first"
                return ServiceError(.conflict, text)
            }
            if new == old, !isKnownLost, !hasNewIncarnation(old) {
                let text =
                    "node \(old) cannot be reached, and no host with a new data directory asks to replace it. Start that host with --join first. Use --force"
                    + " only if the data is certainly lost: the old data directory will be refused permanently"
                return ServiceError(.conflict, text)
            }
            if new == old, let reason = quorumLoss(without: old, isRemoval: false, silent: silent) {
                return ServiceError(.conflict, "replacing node \(old) would disconnect it immediately, and \(reason)")
            }
            return refusal(of: address, for: new, insteadOf: old) ?? refusalOfConcurrentChange(besides: old)
        }
    }

    private func unknown(_ node: NodeID) -> ServiceError {
        let ids = controller.state.nodes.keys.ordered().map(\.description).joined(separator: ", ")
        return ServiceError(.notFound, "node \(node) is not a member; members are \(ids)")
    }

    private func refusal(of address: String, for node: NodeID, insteadOf old: NodeID? = nil) -> ServiceError? {
        let port = address.lastIndex(of: ":").flatMap { Int(address[address.index(after: $0)...]) } ?? 0
        guard (1...65_535).contains(port), address.utf8.count <= ControllerFormat.textBytesMax, !address.hasPrefix(":"),
            address.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }), node.rawValue > 0
        else {
            return ServiceError(.badRequest, "'\(address)' is not a valid peer address; expected host:port")
        }
        let taken = controller.state.nodes.first {
            $0.key != node && $0.key != old && $0.value.addresses["peer"] == address
        }
        return taken.map { ServiceError(.conflict, "\(address) is the address of node \($0.key)") }
    }

    /// Whether a leaving member may be waiting for `node` to take its data, so that retiring `node` is the only way forward.
    private func mayBlockDeparture(_ node: NodeID, of leaving: NodeID) -> Bool {
        isPlaced && (isAway(node) || controller.state.nodes[node]?.replaces == leaving)
    }

    /// Refuses a change while a shard moves, or a member other than `node` changes.
    ///
    /// With placement on, group 0 itself keeps shard moves and replica changes apart, and the driver's work blocks nothing.
    func refusalOfConcurrentChange(besides node: NodeID?) -> ServiceError? {
        let state = controller.state
        let hasSpareNode = state.voters.count > state.placement?.replicas ?? .max
        if !isPlaced, let (shard, move) = state.currentMove {
            let text =
                "another change is under way: shard \(shard) is moving to group \(move.target); wait until it has finished"
            return ServiceError(.conflict, text)
        }
        for listed in currentMembers.members where listed.id != node?.description && !listed.isSteady {
            let member = (id: NodeID(reported: listed.id), state: ClusterMembers.State(rawValue: listed.state))
            if member.state == .leaving, let node, mayBlockDeparture(node, of: member.id) { continue }
            if hasSpareNode, member.state == .catchingUp, state.nodes[member.id]?.replaces == nil { continue }
            let what =
                switch member.state {
                case .awaited: "node \(member.id) was added and has not joined: start it with --join, or remove it"
                case .catchingUp: "node \(member.id) is catching up"
                default: "node \(member.id) is leaving"
                }
            return ServiceError(.conflict, "another change is under way: \(what); only one change can run at a time")
        }
        return nil
    }
}

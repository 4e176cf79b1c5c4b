import KVBase
import KVController
import KVRaft
import KVRequests
import KVTransport

// Follows group 0's list of members, and records in group 0 what the members report about themselves.

extension Node {
    /// The members' peer addresses: from group 0, or from the configuration until group 0 has a state.
    var members: [NodeID: String] {
        guard controller.state.cluster != nil else {
            let named = settings.join.map { $0.members.map { ($0.node, $0.address) } }
            return Dictionary(named ?? settings.members.map { ($0.id, $0.peerAddress) }) { one, _ in one }
        }
        return controller.state.nodes.mapValues { $0.addresses["peer"] ?? "" }
    }

    /// The nodes whose votes count, for messages.
    var voterNodes: [NodeID] {
        guard let group = groups[.controller], !group.configuration.voters.isEmpty else {
            return members.keys.ordered()
        }
        return group.configuration.voters.compactMap { group.node(of: $0) }
    }

    /// Whether a node was added and has not said yet which life of a data directory it is, so that it has no replica.
    func isAwaited(_ id: NodeID) -> Bool {
        guard let node = controller.state.nodes[id], node.incarnation == nil else { return false }
        return node.replaces == id
            || !controller.state.groups.values.contains {
                $0.values.contains { $0.node == id && $0.incarnation == nil }
            }
    }

    /// Whether this node can reach a node now, or is it.
    func isReachable(_ id: NodeID) -> Bool { id == settings.node || isConnected(id) }

    // MARK: Connections

    /// Keeps connections to exactly the members and the introduced voters.
    func syncPeers() {
        let state = controller.state
        guard let transport = outbox.transport, state.cluster != nil, !isRemoved, !isStopping else { return }
        if state.isRemoved(settings.node, identity.incarnation) {
            return becomeRemoved("recorded in group 0")
        }
        if identity.isJoined, !identityStore.identity.isFormed, !participation.isForming { noteJoined() }
        let introduced = introducedVoters
        for (id, node) in state.nodes.ordered(by: { $0.key < $1.key })
        where id != settings.node && introduced[id] == nil {
            // Another life than group 0 knows now: it must introduce itself again.
            if let hello = connected[id], let incarnation = node.incarnation, incarnation != hello.incarnation {
                transport.removePeer(id)
            }
            if let address = node.addresses["peer"], !address.isEmpty { transport.setPeer(id, address: address) }
        }
        for peer in transport.peers where state.nodes[peer] == nil && introduced[peer] == nil {
            transport.removePeer(peer)
        }
        introduceVoters()
    }

    /// Group 0's state is here, so that from now on the node finds the others without being told.
    private func noteJoined() {
        participation.beginForming()
        log.notice("joined", metadata: ["cluster": "\(identity.cluster)"])
        identityStore.markFormed { [self] error in
            participation.endForming(isStored: error == nil)
            if let error { log.error("cannot record that the node joined", metadata: ["error": "\(error)"]) }
        }
    }

    /// The cluster removed this node: it says so, takes no part any more, and remembers that.
    func becomeRemoved(_ reason: String) {
        guard !isRemoved, !isStopping else { return }
        participation.markRemoved()
        let text =
            "node \(settings.node) was removed from the cluster (\(reason)); stop it and move its data directory aside"
        health.raise(.removed, text)
        log.critical("\(text)")
        identityStore.markRemoved { [log] error in
            if let error { log.error("cannot record that the node was removed", metadata: ["error": "\(error)"]) }
        }
        for group in sortedGroups { group.stop("the node was removed from the cluster") }
        if let retirement { for request in parked.takeAll(.leader) { request.origin.fail(retirement) } }
    }

    // MARK: As leader of group 0

    /// The command that records a member's new incarnation or addresses; nil if group 0 is up to date.
    func announcement() -> ControllerCommand? {
        for said in [hello] + connected.values.ordered(by: { $0.node < $1.node }) {
            guard let known = controller.state.nodes[said.node], !isAwaited(said.node),
                let addresses = said.announcedAddresses(known: known.addresses)
            else { continue }
            let isNews =
                known.incarnation == nil || (known.incarnation == said.incarnation && addresses != known.addresses)
            if isNews { return .nodeAnnounced(said.node, said.incarnation, addresses: addresses) }
        }
        return nil
    }

    /// The order to raise the feature level, if all members are connected and support more.
    func risenLevel() -> ControllerCommand? {
        var levels = connected.mapValues(\.featureLevel)
        levels[settings.node] = settings.featureLevel
        return controller.state.rise(supported: levels, atMost: settings.usualFeatureLevel)
    }
}

extension PeerHello {
    /// The addresses by which group 0 is to know this node; nil where they are nothing that it could store.
    fileprivate func announcedAddresses(known: [String: String]) -> [String: String]? {
        var announced = addresses
        announced["peer"] = addresses["peer"] ?? known["peer"]
        let isPlain = announced.allSatisfy {
            max($0.key.utf8.count, $0.value.utf8.count) <= ControllerFormat.textBytesMax
        }
        return isPlain && announced.count <= ControllerFormat.addressesMax ? announced : nil
    }

    /// The command with which this node is announced to group 0.
    func announcement(known: [String: String]) -> ControllerCommand? {
        announcedAddresses(known: known).map { .nodeAnnounced(node, incarnation, addresses: $0) }
    }
}

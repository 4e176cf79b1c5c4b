package import KVBase
package import KVTransport

// The handshake with other nodes, and the messages that follow it.

extension Node: PeerReceiver {
    var connected: [NodeID: PeerHello] { peers.connected }
    var isFormed: Bool { participation.isFormed }
    var isRemoved: Bool { participation.isRemoved }
    var isCopy: Bool { participation.isCopy }

    package var hello: PeerHello {
        var hello = PeerHello(
            cluster: identity.cluster,
            node: identity.node,
            incarnation: identity.incarnation,
            protocolRange: PeerProtocol.supported,
            featureLevel: settings.featureLevel,
            addresses: settings.addresses,
            isBlank: !isFormed
        )
        hello.process = settings.process
        return hello
    }

    package func admit(_ hello: PeerHello, completion: @escaping @Sendable (PeerVerdict) -> Void) {
        let verdict = verdict(on: hello)
        // A node without a replica cannot vote, and group 0 records its incarnation before it gets one.
        guard verdict == .admitted, !isAwaited(hello.node) else { return completion(verdict) }
        if identityStore.identity.peers[hello.node] == hello.incarnation {
            completion(.admitted)
            return
        }
        // The incarnation must be durable before a vote or an acknowledgement of this peer counts.
        identityStore.remember(hello.node, hello.incarnation) { error in
            if let error {
                completion(
                    .refused("node \(self.settings.node) cannot store the incarnation of node \(hello.node): \(error)")
                )
            } else {
                completion(.admitted)
            }
        }
    }

    private func verdict(on hello: PeerHello) -> PeerVerdict {
        let facts = Admission.Facts(
            identity: identityStore.identity,
            participation: participation,
            controller: controller.state,
            isMember: members[hello.node] != nil,
            isConnected: isConnected(hello.node),
            introduced: introducedVoters[hello.node]?.incarnation,
            plantedBugs: settings.plantedBugs
        )
        return peers.answer(hello, .decide(hello, facts), as: identity, now: clock.monotonicNanoseconds)
    }

    /// Stops taking part, because two processes that share one vote could elect two leaders.
    package func peerSaysDuplicate(_ node: NodeID, reason: String) {
        guard !isCopy, !isRemoved, !isStopping else { return }
        participation.markCopy()
        let text = "node \(node) says: \(reason)"
        health.raise(.nodeDuplicated, "this process has stopped serving: \(text)")
        log.critical("this process has stopped serving: \(text)")
        for group in sortedGroups { group.stop("this process is a copy of node \(settings.node)") }
        if let retirement { for request in parked.takeAll(.leader) { request.origin.fail(retirement) } }
    }

    package func peerSaysRemoved(_ node: NodeID, reason: String) {
        becomeRemoved("node \(node) says: \(reason)")
    }

    /// Hands group 0 to the voter that has been a member longest.
    ///
    /// A member that was down when this incarnation joined does not know it. That member can catch up only from a leader that it knows.
    /// With placement on, the other members introduce this node instead.
    package func peerRefuses(_ node: NodeID, reason: String) {
        peers.noteRefusal(by: node, reason: reason)
        guard !isPlaced, let control = groups[.controller], control.isLeader, !control.isTransferring,
            let elder = control.eldestVoter(where: { $0 == settings.node || ($0 != node && isConnected($0)) }),
            elder != settings.node, control.replicaNodes.values.contains(node),
            peers.claimHandover(now: clock.monotonicNanoseconds)
        else { return }
        log.notice("handing over group 0, because a member does not know this node", metadata: ["peer": "\(node)"])
        // This fails during a membership change; the peer's next refusal retries it.
        try? control.transferLeadership(to: elder)
    }

    package func peerConnected(_ hello: PeerHello) {
        peers.noteConnected(hello)
        shareLayout()
        compareClocks()
        log.info("peer connected", metadata: ["peer": "\(hello.node)"])
        formIfComplete()
        introduceVoters(to: hello.node)
        announceLeaders(to: hello.node)
        updateMessageLink(to: hello.node)
        retryWaiting()
        turnEnd.ask()
    }

    package func peerDisconnected(_ node: NodeID, closedByPeer: Bool) {
        guard peers.noteDisconnected(node) else { return }
        clocks.forget(node)
        log.info("peer disconnected", metadata: ["peer": "\(node)", "closedByPeer": "\(closedByPeer)"])
        shareLayout()
        failProxies(to: node)
        noteClaims(LeaderClaims(), of: node)
        updateMessageLink(to: node)
        waits.unsent.forget(node)
        failCalls(to: node)
        dismissWaiters { $1 == node }
        for group in sortedGroups {
            if closedByPeer { group.leaderConnectionClosed(node) }
            group.peerUnreachable(node)
        }
        turnEnd.ask()
    }

    package func receive(_ messages: [PeerMessage], from node: NodeID) {
        for message in messages {
            switch message {
            case .raft(let group, let message):
                guard isFormed, let replica = groups[group] else { continue }
                replica.receive(message, from: node)
            case .requests(let requests): serve(requests, from: node)
            case .replies(let replies): receive(replies)
            case .snapshotChunk(let chunk): snapshots.receive(chunk, from: node)
            case .snapshotProgress(let progress): snapshots.receive(progress, from: node)
            case .call(let call): receive(call, from: node)
            }
        }
    }

    /// Whether a request can be sent to a node now.
    func isConnected(_ node: NodeID) -> Bool { connected[node] != nil }

    /// The founding members that are not connected; after a restore the plan names them, whatever the configuration lists.
    var unmetFounders: [NodeID] {
        (identity.isNewlyRestored ? voterNodes : settings.members.map(\.id)).filter { !isReachable($0) }
    }

    /// Starts to take part once every founding member has met this node and stored its incarnation.
    ///
    /// From then on all members recognize a host that lost its data, so it can never vote as if it had its log.
    /// See docs/design/core.md, "Identity and membership".
    func formIfComplete() {
        guard !isFormed else { return }
        let missing = unmetFounders
        guard missing.isEmpty || settings.plantedBugs.contains(.wipedVoter) else {
            log.info("waiting to meet every member for the first time", metadata: ["missing": "\(missing)"])
            return
        }
        guard !participation.isForming else { return }
        participation.beginForming()
        identityStore.markFormed { error in
            self.participation.endForming(isStored: error == nil)
            if let error {
                self.log.error(
                    "cannot record that the cluster has formed; check the disk and restart the node",
                    metadata: ["error": "\(error)"]
                )
                return
            }
            self.log.info("met every member: taking part")
            self.turnEnd.ask()
        }
    }
}

/// The versions of the protocol between nodes.
package enum PeerProtocol {
    /// The peer protocols that this version speaks.
    package static let supported: ClosedRange<UInt32> = 1...1
    /// The newest feature level that this version supports: 2 has more groups than two, and shards that move between them.
    package static let featureLevel: UInt32 = 7
    /// The level to which a cluster rises automatically; it still allows a downgrade to the previous release.
    package static let usualFeatureLevel: UInt32 = 1
}

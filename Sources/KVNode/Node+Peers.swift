package import KVBase
package import KVReplication

// What this node says to others and hears from them.

extension Node: PeerReceiver {
    /// How often group 0 is handed over at most because a member refuses this node.
    private static let elderRestNanoseconds: UInt64 = 10_000_000_000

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
        // Who has no replica yet has nothing to say that counts: group 0 will know its incarnation before that.
        guard verdict == .admitted, !isAwaited(hello.node) else { return completion(verdict) }
        if identityStore.identity.peers[hello.node] == hello.incarnation {
            completion(.admitted)
            return
        }
        // Remembered on stable storage before anything this peer says counts.
        identityStore.remember(hello.node, hello.incarnation) { error in
            if let error {
                completion(.refused("node \(self.settings.node) cannot store who you are: \(error)"))
            } else {
                completion(.admitted)
            }
        }
    }

    private func verdict(on hello: PeerHello) -> PeerVerdict {
        let own = settings.node
        if isCopy { return .refused("this process is a copy of node \(own), which runs elsewhere, and takes no part") }
        let state = controller.state
        if hello.cluster != identity.cluster {
            // The log of a node that was recovered began in the cluster that was: who is left of that one has old data, and no claim to this node.
            if hello.cluster == identity.logCluster {
                return .refused(
                    "node \(hello.node) is of the cluster from which node \(own) was recovered, and its data is out of date: stop it, keep its"
                        + " data directory elsewhere or remove it, 'kvctl member add' it here and start it with --join"
                )
            }
            strangers.callsAsMember(hello.node, now: clock.monotonicNanoseconds)
            return .refused(
                "node \(hello.node) belongs to cluster \(hello.cluster), node \(own) to \(identity.cluster): compare cluster.name,"
                    + " cluster.shards and cluster.nodes of their configurations"
            )
        }
        if hello.node == own {
            return .refused(
                "node \(own) was called by a node that says it is node \(own) too: give each its own node.id"
            )
        }
        if state.isRemoved(hello.node, hello.incarnation) {
            return .removed("node \(hello.node) (incarnation \(hello.incarnation)) was removed from the cluster")
        }
        if members[hello.node] == nil {
            return .refused(
                "node \(hello.node) is not among "
                    + (state.cluster == nil
                        ? "cluster.nodes of node \(own)" : "the members of the cluster: kvctl member add")
            )
        }
        if !hello.protocolRange.overlaps(PeerProtocol.supported) {
            return .refused(
                "node \(hello.node) speaks peer protocols \(hello.protocolRange), node \(own) \(PeerProtocol.supported):"
                    + " run versions that overlap"
            )
        }
        if hello.featureLevel < state.featureLevel {
            return .refused(
                "node \(hello.node) supports feature level \(hello.featureLevel), the cluster uses \(state.featureLevel): run a"
                    + " newer version there"
            )
        }
        // Group 0 knows best; before it does, what was met before counts.
        let isNewLife = state.nodes[hello.node]?.replaces == hello.node
        let met = isNewLife ? nil : identityStore.identity.peers[hello.node]
        if let known = state.nodes[hello.node]?.incarnation ?? met, known != hello.incarnation,
            !settings.plantedBugs.contains(.wipedVoter), !mayMeetAnew(hello)
        {
            strangers.asksToJoin(hello.node, hello.incarnation, now: clock.monotonicNanoseconds)
            return .refused(
                "node \(hello.node) comes with incarnation \(hello.incarnation), but node \(own) knows it as \(known): this host lost"
                    + " its data and must not vote as if it had not. Restore its data directory, or use 'kvctl member replace"
                    + " \(hello.node) \(hello.node) HOST:PORT' and start it with --join"
            )
        }
        // It would take part as the replica that lost its log, rather than as the new one that the order makes.
        if isNewLife, hello.isBlank {
            return .refused(
                "node \(hello.node) lost its data and is to be replaced by itself: stop it, remove its data directory and start it with"
                    + " --join"
            )
        }
        return verdict(onProcess: hello)
    }

    /// Whether another life of a node may take the place of the one that this node met: neither has taken part in anything.
    ///
    /// So a host that was first started under a wrong id does not keep the right one out. Had the former life taken part, then with a majority
    /// that has met it and refuses the new one, which needs to be met by all.
    private func mayMeetAnew(_ hello: PeerHello) -> Bool {
        !isFormed && !isForming && hello.isBlank && controller.state.cluster == nil && connected[hello.node] == nil
    }

    /// Tells a node that was started anew from one that runs twice.
    private func verdict(onProcess hello: PeerHello) -> PeerVerdict {
        let connected = connected[hello.node]
        switch duplicates.judge(hello, connected: connected, now: clock.monotonicNanoseconds) {
        case .alone: return .admitted
        case .waits:
            return .refused(
                "node \(hello.node) is connected already, by another process: this one is let in as soon as that one does not answer any more"
            )
        case .copy:
            let place = connected?.addresses["peer"].map { " at \($0)" } ?? ""
            return .duplicate(
                "node \(hello.node) runs already\(place), and this process is a copy of it. Stop this one; for another node, give it an empty"
                    + " data directory and a node.id of its own"
            )
        }
    }

    /// Another process is this node, and the cluster goes on with that one: two with one vote could elect two leaders.
    package func peerSaysDuplicate(_ node: NodeID, reason: String) {
        guard !isCopy, !isRemoved, !isStopping else { return }
        isCopy = true
        let text = "node \(node) says: \(reason)"
        alarms["copy"] = (.nodeDuplicated, "this process takes no part any more: \(text)")
        log.critical("this process takes no part any more: \(text)")
        for group in sortedGroups { group.stop("this process is a copy of node \(settings.node)") }
        if let retirement { for request in waiting.takeAll() { request.origin.fail(retirement) } }
    }

    package func peerSaysRemoved(_ node: NodeID, reason: String) {
        becomeRemoved("node \(node) says: \(reason)")
    }

    /// Lets the voter that has been there longest lead group 0.
    ///
    /// A member that was away when this node joined, or began its present life, does not know it, and hears what it missed only from a leader
    /// that it knows.
    package func peerRefuses(_ node: NodeID, reason: String) {
        refusals[node] = reason
        let now = clock.monotonicNanoseconds
        guard let control = groups[.controller], control.isLeader, !control.isTransferring,
            elderAskedAt == 0 || now > elderAskedAt + Self.elderRestNanoseconds,
            let elder = control.eldestVoter(where: { $0 == settings.node || ($0 != node && isConnected($0)) }),
            elder != settings.node, control.replicaNodes.values.contains(node)
        else { return }
        elderAskedAt = now
        log.notice("a member does not know this node: another leads group 0", metadata: ["peer": "\(node)"])
        // Refused where a change is under way: the peer will refuse again.
        try? control.transferLeadership(to: elder)
    }

    package func peerConnected(_ hello: PeerHello) {
        connected[hello.node] = hello
        refusals[hello.node] = nil
        compareClocks()
        log.info("peer connected", metadata: ["peer": "\(hello.node)"])
        formIfComplete()
        retryWaiting()
        turnEnd.ask()
    }

    package func peerDisconnected(_ node: NodeID, closedByPeer: Bool) {
        guard connected.removeValue(forKey: node) != nil else { return }
        clocks.forget(node)
        log.info("peer disconnected", metadata: ["peer": "\(node)", "closedByPeer": "\(closedByPeer)"])
        failProxies(to: node)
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
            }
        }
    }

    /// Whether a request can be sent to a node now.
    func isConnected(_ node: NodeID) -> Bool { connected[node] != nil }

    /// A new node takes part only once every member the cluster starts with has met it and stored its incarnation.
    ///
    /// From then on a member that lost its data is known to all as another, and can never vote as if it had its log
    /// (see docs/architecture.md, "Identity").
    func formIfComplete() {
        guard !isFormed else { return }
        let missing = settings.members.filter { $0.id != settings.node && connected[$0.id] == nil }
        guard missing.isEmpty || settings.plantedBugs.contains(.wipedVoter) else {
            log.info("waiting to meet every member for the first time", metadata: ["missing": "\(missing.map(\.id))"])
            return
        }
        guard !isForming else { return }
        isForming = true
        identityStore.markFormed { error in
            self.isForming = false
            if let error {
                self.log.error("cannot store that the cluster is formed", metadata: ["error": "\(error)"])
                return
            }
            self.isFormed = true
            self.log.info("met every member: taking part")
            self.turnEnd.ask()
        }
    }
}

/// What this version says between nodes.
package enum PeerProtocol {
    /// The peer protocols that this version speaks.
    package static let supported: ClosedRange<UInt32> = 1...1
    /// The newest feature level that this version supports: 2 has more groups than two, and shards that move between them.
    package static let featureLevel: UInt32 = 2
    /// The level to which a cluster rises by itself, so that the program before can still take over.
    package static let usualFeatureLevel: UInt32 = 1
}

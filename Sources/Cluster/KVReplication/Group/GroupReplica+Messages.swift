package import KVBase
import KVEnvironment
package import KVRaft

// Sends and receives Raft messages, and reacts to lost connections.

extension GroupReplica {
    private static let unknownSendersMax = 64

    func send(_ message: Message) {
        guard let node = membership.node(of: message.to) ?? unknownSenders[message.to] else { return }
        var message = message
        addHealth(to: &message)
        addTime(to: &message)
        host.outbox.add(.raft(id, message), to: node)
    }

    package func receive(_ message: Message, from node: NodeID) {
        assert(host.home.isCurrentOrIdle)
        guard message.to == replica, message.from.rawValue >= peerReplicaMin, !core.isFenced else { return }
        guard stopReason == nil else {
            let isFromLeader = message.payload.kind == .heartbeat || message.payload.kind == .append
            if isFromLeader { leadership.heardWhileStopped(fromLeader: node, term: message.term, ownTerm: core.term) }
            return
        }
        guard gate?.admits(message, from: node, to: self) != false else { return }
        // This replica may not yet have applied the membership change that adds the sender. Remember the sender's node,
        // so that a reply can reach it.
        if membership.node(of: message.from) == nil {
            // If the table is full, evict the lowest replica id. Removed replicas also count as unknown senders, and
            // they must not leave a new leader without a place in the table.
            if unknownSenders.count >= Self.unknownSendersMax, let oldest = unknownSenders.keys.min() {
                unknownSenders[oldest] = nil
            }
            unknownSenders[message.from] = node
        }
        var hasEntries = false
        if case .append(let append) = message.payload {
            guard admits(append.entries) else { return }
            hasEntries = !append.entries.isEmpty
        }
        wake(for: message)
        if !isAsleep { deliverPassedTicks() }
        // A refused message is dropped; the sender's timeouts make it try again.
        do {
            try core.step(message)
            beginTermIfElected()
            readHealth(message)
        } catch .logLost(let last, let needed) {
            noticeLostLog(last: last, needed: needed)
        } catch .committedElsewise where gate != nil {
            gate?.noteOtherHistory(of: node, in: self)
        } catch .committedElsewise(let index) {
            stop(
                "node \(node) leads the group, but its entry \(index) differs from the one committed here. Most replicas lost"
                    + " acknowledged entries, for example by starting from older copies of their files. This data directory may hold the only copy of those writes: keep it, and see 'A replica"
                    + " knows more than its leader' in docs/operations/members.md"
            )
        } catch {
            counters.strayMessages += 1
        }
        if hasEntries { noteLoggedTime() }
        host.turnEnd.ask()
    }

    /// Whether the entries are intact and fit on the disk.
    ///
    /// If not, the append message is dropped and the leader resends it. This replica can still vote in the meantime.
    private func admits(_ entries: [Entry]) -> Bool {
        for entry in entries where !entry.holdsChecksum(group: id) {
            counters.damagedAppends += 1
            return false
        }
        guard host.log.isDiskFull, entries.contains(where: { $0.kind == .commands }) else { return true }
        // Even if the disk is full, accept two kinds of entries that may free space. The first kind is deletions. The
        // second is entries of group 0, which may tell this node to delete a replica.
        let mayFreeSpace = pressure.leaderRefusesWrites || (id == .controller && host.isPlacementOn)
        return !host.log.takesNoEntries(entries.reduce(0) { $0 + $1.size }, areOrdinary: !mayFreeSpace)
    }

    /// Handles a connection that the peer closed, which means that the peer's process has ended or is stopping.
    ///
    /// If the peer was the leader, each follower campaigns after a short random delay instead of waiting for the
    /// election timeout.
    package func leaderConnectionClosed(_ node: NodeID) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, let peer = membership.replica(on: node) else { return }
        catchUp()
        guard core.leaderConnectionClosed(peer) else { return }
        let least: UInt64 = 2_000_000
        let delay = least + host.randomness.next() % (settings.quickElectionNanosecondsMax - least)
        quickElection?.cancel()
        quickElection = host.home.schedule(afterNanoseconds: delay) { [weak self] in
            guard let self, self.stopReason == nil else { return }
            self.catchUp()
            self.core.campaignSoon()
            self.askForTurn()
        }
        askForTurn()
    }

    /// Reports a lost connection, so that the leader probes the node before sending it more entries.
    package func peerUnreachable(_ node: NodeID) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, let peer = membership.replica(on: node) else { return }
        catchUp()
        core.reportUnreachable(peer)
    }
}

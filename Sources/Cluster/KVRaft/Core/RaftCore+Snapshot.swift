package import KVBase

// How a snapshot travels. The data goes from host to host; the core knows its place in the log.
//
//     leader core           leader host                    follower host               follower core
//     snapshotsToSend ────▶ makes it, sends the data ─────▶ stores it beside the old
//                           snapshotDelivered
//     .snapshot message ───────────────────────────────────────────────────────────────▶ snapshotToInstall
//                                                          switches to it, durably ◀────
//                                                          snapshotInstalled ──────────▶
//     ◀──────────────────────────────────────────────────────────── .appendAccepted at its index

extension RaftCore {
    // MARK: At the leader

    mutating func askForSnapshot(_ position: Int) {
        // One that was not heard from may be gone for good: a snapshot is too dear to try.
        guard tracker[position].isRecentlyActive, log.applied > 0 else { return }
        let peer = tracker[position].replica
        tracker[position].becomeSnapshot(atLeast: log.applied)
        output.snapshotsToSend.append(SnapshotRequest(replica: peer, atLeast: log.applied))
        trace(.snapshotNeeded(by: peer, atLeast: log.applied))
    }

    /// A follower whose log is whole asks for a snapshot of the state: its log goes on meanwhile, and its acknowledgements count.
    mutating func askForRebuild(_ position: Int) {
        guard log.applied > 0 else { return }
        let peer = tracker[position].replica
        tracker[position].isRebuilding = true
        output.snapshotsToSend.append(SnapshotRequest(replica: peer, atLeast: log.applied))
        trace(.snapshotNeeded(by: peer, atLeast: log.applied))
    }

    /// The data of a snapshot has arrived at a follower: tells its core.
    ///
    /// Repeated with heartbeats until the follower answers; one that rebuilds its state asks again itself.
    package mutating func snapshotDelivered(
        to peer: ReplicaID,
        index: LogIndex,
        term snapshotTerm: Term,
        configuration: Configuration
    ) {
        guard let position = tracker.position(of: peer),
            tracker[position].state == .snapshot || tracker[position].isRebuilding
        else { return }
        let snapshot = Message.Snapshot(index: index, term: snapshotTerm, configuration: configuration.encoded)
        if tracker[position].state == .snapshot {
            tracker[position].pendingSnapshot = index
            tracker[position].next = max(index, tracker[position].match) + 1
            tracker[position].snapshotMessage = snapshot
        }
        send(message(.snapshot(snapshot), to: peer))
    }

    /// A snapshot did not reach a follower or was refused there: it is probed again, from the next heartbeat on.
    package mutating func reportSnapshotFailed(_ peer: ReplicaID) {
        guard let position = tracker.position(of: peer), tracker[position].state == .snapshot else { return }
        tracker[position].pendingSnapshot = 0
        tracker[position].becomeProbe()
        tracker[position].isFlowPaused = true
    }

    // MARK: At the follower

    /// What this replica applied is damaged or differs from the others': from now on it leads nobody, and a snapshot of the leader takes
    /// the place of what it applied although its log goes as far.
    ///
    /// Its log, vote and acknowledgements stay what they are.
    package mutating func beginRebuild() {
        isRebuilding = true
    }

    /// Asks the leader for a snapshot; to be repeated until one comes.
    package mutating func askForRebuild() {
        guard isRebuilding, installing == nil, role == .follower, let leader else { return }
        refuse(.init(index: 0, hintIndex: log.lastIndex, wantsRebuild: true), to: leader)
    }

    /// Whether a snapshot is taken although the log may hold its last entry: it must not be older than what was applied.
    private func takesForRebuild(_ snapshot: Message.Snapshot) -> Bool {
        isRebuilding && snapshot.index >= log.applied && snapshot.index > 0
    }

    mutating func takeSnapshot(_ snapshot: Message.Snapshot, from leader: ReplicaID) throws(RaftError) {
        let configuration: Configuration
        do {
            configuration = try Configuration(decoding: snapshot.configuration)
        } catch {
            throw .malformed("the configuration of a snapshot from \(leader): \(error)")
        }
        guard !takesForRebuild(snapshot) else {
            begin(snapshot, from: leader, configuration)
            return
        }
        guard snapshot.index > log.commit else {
            acknowledge(through: log.commit, to: leader)
            return
        }
        if log.term(at: snapshot.index) == snapshot.term {
            // The log holds the entry, so it holds all before it: nothing is to be installed.
            log.commit(through: snapshot.index)
            acknowledge(through: snapshot.index, to: leader)
            return
        }
        begin(snapshot, from: leader, configuration)
    }

    private mutating func begin(_ snapshot: Message.Snapshot, from leader: ReplicaID, _ configuration: Configuration) {
        // A snapshot that does not know this replica is from before it joined or after it left.
        guard installing == nil, configuration.contains(replica) else { return }
        let offer = SnapshotOffer(
            from: leader,
            index: snapshot.index,
            term: snapshot.term,
            configuration: configuration
        )
        installing = offer
        output.snapshotToInstall = offer
    }

    /// The snapshot that was to be installed is in place, durably, and the log before it is of no use any more.
    ///
    /// The host discards its own log too, unless `lastIndex` is above `index` afterwards: then the log held the snapshot's last entry, and
    /// what follows it stays.
    package mutating func snapshotInstalled() {
        guard let offer = installing else { preconditionFailure("no snapshot was to be installed") }
        installing = nil
        guard offer.index >= log.applied else { return }
        isRebuilding = false
        log.install(index: offer.index, term: offer.term)
        applyPages.removeAll()
        applyingBytes = 0
        readToApply = []
        isReadingToApply = false
        switchTo(offer.configuration)
        if let leader { acknowledge(through: offer.index, to: leader) }
    }

    /// The snapshot that was to be installed is not, or its data never came: tells the leader, which may make another.
    package mutating func snapshotRefused() {
        guard let offer = installing else { return }
        installing = nil
        guard let leader else { return }
        refuse(.init(index: offer.index, hintIndex: log.lastIndex), to: leader)
    }
}

package import KVBase

// The steps of a snapshot transfer. The hosts move the data; the core tracks only the snapshot's log position.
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
        // An inactive follower may be gone for good, and a snapshot is too expensive to waste.
        guard tracker[position].isRecentlyActive, log.applied > 0 else { return }
        let peer = tracker[position].replica
        tracker[position].becomeSnapshot(atLeast: log.applied)
        output.snapshotsToSend.append(SnapshotRequest(replica: peer, atLeast: log.applied))
        trace(.snapshotNeeded(by: peer, atLeast: log.applied))
    }

    /// Requests a snapshot for a follower that must replace its applied state.
    ///
    /// The follower's log is intact, so replication continues and its acknowledgements count.
    mutating func askForRebuild(_ position: Int) {
        guard log.applied > 0 else { return }
        let peer = tracker[position].replica
        tracker[position].isRebuilding = true
        output.snapshotsToSend.append(SnapshotRequest(replica: peer, atLeast: log.applied))
        trace(.snapshotNeeded(by: peer, atLeast: log.applied))
    }

    /// Sends a follower the Raft message which announces that a snapshot's data has been delivered.
    ///
    /// The leader repeats the message with its heartbeats until the follower answers. During a rebuild, the leader does
    /// not repeat it; the follower repeats its request for a snapshot instead.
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

    /// Reports that a snapshot was lost or refused; the follower is probed again after the next heartbeat.
    package mutating func reportSnapshotFailed(_ peer: ReplicaID) {
        guard let position = tracker.position(of: peer), tracker[position].state == .snapshot else { return }
        tracker[position].pendingSnapshot = 0
        tracker[position].becomeProbe()
        tracker[position].isFlowPaused = true
    }

    // MARK: At the follower

    /// Marks the applied state as damaged or divergent, to be replaced by a snapshot from the leader.
    ///
    /// Until then the replica is not promotable. Its log, vote and acknowledgements stay valid.
    package mutating func beginRebuild() {
        isRebuilding = true
    }

    /// Ends a rebuild because the applied state is usable after all; returns false if a snapshot is being installed.
    package mutating func cancelRebuild() -> Bool {
        if installing == nil { isRebuilding = false }
        return installing == nil
    }

    /// Asks the leader for a snapshot; the host repeats this call until the snapshot arrives.
    package mutating func askForRebuild() {
        guard isRebuilding, installing == nil, role == .follower, let leader else { return }
        refuse(.init(index: 0, hintIndex: log.lastIndex, wantsRebuild: true), to: leader)
    }

    /// Whether this replica needs the snapshot for a rebuild.
    ///
    /// If so, it installs the snapshot even if its log already covers the same entries.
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
            // The log already has every entry that the snapshot covers, so nothing needs installing.
            log.commit(through: snapshot.index)
            acknowledge(through: snapshot.index, to: leader)
            return
        }
        begin(snapshot, from: leader, configuration)
    }

    private mutating func begin(_ snapshot: Message.Snapshot, from leader: ReplicaID, _ configuration: Configuration) {
        // Ignore a snapshot that does not list this replica: it was taken before the replica joined or after it left.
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

    /// Reports that the offered snapshot is durably installed, and drops the entries that it covers.
    ///
    /// The host must discard its log too, unless `lastIndex` is still above the snapshot's index. In that case the log
    /// matched the snapshot, and the later entries are kept.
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

    /// Reports that the offered snapshot could not be installed; the leader is notified and may send another.
    package mutating func snapshotRefused() {
        guard let offer = installing else { return }
        installing = nil
        guard let leader else { return }
        refuse(.init(index: offer.index, hintIndex: log.lastIndex), to: leader)
    }
}

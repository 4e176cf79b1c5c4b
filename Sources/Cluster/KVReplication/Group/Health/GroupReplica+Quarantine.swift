import KVBase
import KVRaft
package import KVRequests
import KVStorage

// A replica whose state is damaged or differs from the majority's goes into quarantine. It keeps its log, votes and
// acknowledges entries. It does not apply, lead or serve until the leader's snapshot has replaced its tablets.
//
//     healthy ── differs · damaged ──▶ quarantined: asks the leader ──▶ snapshot installed ──▶ healthy
//
// If the only problem is disk errors, the replica also retries its own tablets, which may be the last intact copy.

extension GroupReplica {
    /// Why this replica is quarantined; nil while it is healthy.
    package var quarantine: String? { activeQuarantine?.reason }

    package var isQuarantined: Bool { activeQuarantine != nil }

    /// The error for requests during a quarantine.
    package var quarantineError: ServiceError? {
        quarantine.map {
            ServiceError(.unavailable, "group \(id) is being rebuilt on this node from the leader's snapshot: \($0)")
        }
    }

    /// The path of the marker file that keeps the replica in quarantine across a restart.
    private var quarantinePath: String { store.directory + GroupDirectory.quarantineSuffix }

    /// The reason stored in the quarantine file; nil if there is no such file.
    package var rebuildReason: String? { reason(in: quarantinePath, or: "a rebuild was pending when the node stopped") }

    /// Reads a marker file; nil if there is none, and `fallback` if it exists but cannot be read.
    private func reason(in path: String, or fallback: String) -> String? {
        guard host.fileSystem.exists(path) else { return nil }
        return (try? host.fileSystem.readAll(path)).map { String(decoding: $0, as: UTF8.self) } ?? fallback
    }

    /// After a restart, resumes a recorded quarantine, or stops again if acknowledged entries were lost.
    package func resumeQuarantine() {
        assert(host.home.isCurrentOrIdle)
        if let reason = reason(in: lostLogPath, or: "acknowledged entries were lost here") { return loseLog(reason) }
        if let rebuildReason { quarantine(rebuildReason, isKept: true) }
    }

    /// Whether another replica can lead while this replica is rebuilt.
    ///
    /// On a leader, this is true if another voter is active, replicating and not quarantined; a voter on the given node
    /// does not count. On a follower, it is true if the leader is known.
    func hasHeir(besides node: NodeID? = nil) -> Bool {
        guard core.role == .leader else { return core.leader != nil }
        let voters = core.configuration.voters
        return core.progress.contains {
            $0.replica != replica && voters.contains($0.replica) && $0.isRecentlyActive && $0.state == .replicate
                && (node == nil || membership.node(of: $0.replica) != node) && !asksForRebuild($0.replica)
        }
    }

    /// As leader: whether a follower is quarantined, judged by its repeated requests for a snapshot.
    private func asksForRebuild(_ follower: ReplicaID) -> Bool {
        let patience = 3 * UInt64(Quarantine.ticksBetweenRequests) * settings.tickNanoseconds
        let askedAt = leaderTerm?.followerHealth.rebuildAskedAt[follower]
        return askedAt.map { host.clock.monotonicNanoseconds < $0 + patience } ?? false
    }

    /// Stops applying entries and asks the leader for a snapshot.
    ///
    /// If this is the group's only replica, it stops permanently instead.
    ///
    /// If `isKept` is true, the quarantine survives a restart. That is required if this replica's state differs from
    /// the majority's. A local failure need not be recorded: either it happens again after the restart, or it was
    /// transient, like running out of file descriptors.
    package func quarantine(_ reason: String, isKept: Bool = false) {
        assert(host.home.isCurrentOrIdle)
        // If a second reason for the quarantine appears, cancel the planned retry of this replica's own tablets.
        activeQuarantine?.retryAt = nil
        activeQuarantine?.isDataSound = false
        guard stopReason == nil, !isQuarantined else { return }
        guard core.configuration.replicas != [replica] else { return stop(reason) }
        activeQuarantine = Quarantine(reason: reason)
        handover.abandonAdoption()
        // A failure to write the marker file can be ignored. After a restart, the divergence from the other replicas
        // would be detected again.
        if isKept { try? host.fileSystem.replace(quarantinePath, with: Array(reason.utf8)) }
        catchUp()
        core.beginRebuild()
        failApplying("the group is being rebuilt on this node: \(reason)")
        loggedWrites.failAll()
        giveBack()
        if let quarantineError { barriers.failAll(quarantineError) }
        for batch in reads.takeAll() { returnToRouter(batch) }
        observer?.groupQuarantined(self, reason: reason)
        askForTurn()
    }

    /// Asks for a snapshot because an arriving shard is not on this node; the replica's own tablets stay usable.
    func quarantine(lacking shard: ShardID, _ reason: String) {
        guard !isQuarantined else { return }
        quarantine("shard \(shard) is not available on this node: \(reason)")
        activeQuarantine?.isDataSound = true
    }

    /// Periodically asks for a snapshot; a leader transfers its leadership first.
    func tickQuarantine() {
        guard !pipeline.isInstalling, activeQuarantine?.tick() == true, !resumeOwnTablets() else { return }
        if core.role == .leader {
            // If no voter can take over, a later tick tries again.
            let quarantined = core.configuration.voters.filter(asksForRebuild).compactMap(membership.node)
            if let node = successor(where: { !quarantined.contains($0) }) { try? transferLeadership(to: node) }
        } else {
            core.askForRebuild()
        }
    }

    /// Ends a quarantine for disk errors if no snapshot has arrived in time; returns whether it did.
    ///
    /// Applying continues with the entry that failed, and starts another quarantine if that entry fails again.
    private func resumeOwnTablets() -> Bool {
        guard let retryAt = activeQuarantine?.retryAt, host.clock.monotonicNanoseconds >= retryAt,
            machine.activeTablets.allSatisfy(\.tablet.state.isPassing), core.cancelRebuild()
        else { return false }
        activeQuarantine = nil
        observer?.groupResumed(self)
        applyCommitted(bytesMax: settings.applyBytesMax)
        return true
    }

    /// Ends the quarantine, if any, after a snapshot has replaced the tablets.
    func endQuarantine() {
        guard isQuarantined else { return }
        activeQuarantine = nil
        counters.rebuilds += 1
        // Ignore errors. If the marker file remains, the replica only fetches an unnecessary snapshot after its next
        // restart.
        try? host.fileSystem.remove(quarantinePath)
        observer?.groupRebuilt(self)
    }

    // MARK: A lost log

    /// A marker file that records a loss of log entries, so that the replica stays stopped after a restart.
    var lostLogPath: String { store.directory + ".lost-log" }

    /// Stops this replica because it has lost acknowledged entries, which the leader relies on.
    ///
    /// If the replica kept running, its vote could elect a leader that lacks acknowledged writes.
    func noticeLostLog(last: LogIndex, needed: LogIndex) {
        let reason =
            "it acknowledged entries through \(needed), but its log ends at \(last): its files are an older copy, or the disk lost"
            + " synced data. Give this host a new data directory: 'kvctl member replace'"
        loseLog(reason)
    }

    /// Stops permanently, even across restarts, because the node's log lacks acknowledged entries.
    ///
    /// All groups share that log, so the node stops its other groups too. They may have lost entries as well, and
    /// cannot detect that without their leaders.
    package func loseLog(_ reason: String) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil else { return }
        // A failure to write the marker file can be ignored. After a restart, the leader's messages would reveal the
        // lost entries again.
        if !host.fileSystem.exists(lostLogPath) {
            try? host.fileSystem.replace(lostLogPath, with: Array(reason.utf8))
        }
        stop(reason)
        observer?.groupLostLog(self, reason: reason)
    }
}

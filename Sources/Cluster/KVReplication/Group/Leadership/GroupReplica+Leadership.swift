package import KVBase
import KVEnvironment
import KVRaft
package import KVRequests

// Reacts to changes of leadership, and transfers it.

extension GroupReplica {
    package var isLeader: Bool { core.role == .leader && stopReason == nil }

    /// Whether leadership was lost in this turn; the writes that were not logged return to the router at its end.
    package var isSteppingDown: Bool { leaderTerm != nil && core.role != .leader && stopReason == nil }

    /// The leader's node, if it is known.
    package var leaderNode: NodeID? {
        leadership.leaderSinceStop?.node ?? core.leader.flatMap { membership.node(of: $0) ?? unknownSenders[$0] }
    }

    /// Call this after each input that can win an election, because the router submits writes as soon as `isLeader`.
    func beginTermIfElected() {
        guard core.role == .leader, leaderTerm?.number != core.term else { return }
        // The vote for a new term is logged at the end of a turn, and `noticeRoleChange` follows immediately.
        assert(leaderTerm == nil, "term \(core.term) begins before the previous term has ended")
        leaderTerm = LeaderTerm(core.term, settings)
    }

    func noticeRoleChange() {
        guard leadership.observe(role: core.role, term: core.term, leader: core.leader) else { return }
        resetStandings()
        if core.role != .leader {
            // Clean up even if the last observed role was not leader. The replica may have won and lost leadership
            // within this turn.
            giveBack()
            endEviction()
            leaderTerm = nil
        }
        if core.leader != nil {
            quickElection?.cancel()
            quickElection = nil
        }
        observer?.groupChanged(self)
    }

    /// Whether leadership is on its way to another replica.
    package var isTransferring: Bool { core.role == .leader && core.transferTarget != nil }

    /// Picks the best next leader.
    ///
    /// Only recently active voters whose node satisfies `isFit` are considered.
    package func successor(where isFit: (NodeID) -> Bool) -> NodeID? {
        assert(host.home.isCurrentOrIdle)
        let voters = Set(core.configuration.voters)
        let candidates = core.progress.compactMap { progress -> Leadership.Candidate? in
            guard voters.contains(progress.replica), progress.replica != replica, isActive(progress),
                let node = membership.node(of: progress.replica), isFit(node)
            else { return nil }
            return Leadership.Candidate(
                node: node,
                match: progress.match,
                hasWrongClock: host.wrongClocks.contains(node),
                isDiskFull: isDiskFull(on: node),
                isDiskSuspect: hasSuspectDisk(on: node),
                zoneRank: host.leaderRanks[node] ?? 0
            )
        }
        return Leadership.successor(among: candidates, lastTarget: leaderTerm?.lastTransferTarget)
    }

    /// Whether a replica counts as active.
    ///
    /// Raft clears `isRecentlyActive` at each quorum check, so the flag is briefly false for healthy replicas. A leader
    /// with a full or failing disk cannot serve until it finds a successor, so it also accepts any replica that
    /// responded recently.
    private func isActive(_ progress: ReplicaProgress) -> Bool {
        progress.isRecentlyActive
            || ((isOwnDiskFull || host.disk.isAvoided)
                && !standings.isSilent(progress.replica, at: host.clock.monotonicNanoseconds))
    }

    /// Whether this node's wall clock disagrees with the majority.
    private var hasWrongClock: Bool { membership.node(of: replica).map(host.wrongClocks.contains) ?? false }

    /// Whether the follower on `node` last reported a full disk; meaningful only on the leader.
    package func isDiskFull(on node: NodeID) -> Bool {
        leaderTerm?.followerDisks.full.contains { membership.node(of: $0) == node } == true
    }

    /// As leader: returns the node of the oldest active voter that satisfies `isFit`.
    ///
    /// Replica ids only increase, so the oldest voter has the lowest id.
    package func eldestVoter(where isFit: (NodeID) -> Bool) -> NodeID? {
        assert(host.home.isCurrentOrIdle)
        let heard = Set(core.progress.filter(\.isRecentlyActive).map(\.replica)).union([replica])
        return core.configuration.voters.ordered().lazy.filter(heard.contains)
            .compactMap { self.membership.node(of: $0) }.first { isFit($0) && !hasSuspectDisk(on: $0) }
    }

    /// Transfers leadership if this replica is unfit to lead.
    ///
    /// A replica is unfit in these cases:
    /// - A disk of its node hangs or fails (`DiskHealth`), and the successor's disks work.
    /// - Its log is stalled while a majority already holds the entries.
    /// - Its disk is full and the successor's is not.
    /// - A tablet is read-only, so no snapshot can be made.
    /// - It cannot adopt a moving shard, because the source group's replica on this node is unhealthy.
    /// - Its clock is wrong. It gives up leadership now, because after further node failures too few clocks might
    ///   remain to detect the error.
    ///
    /// A failed log write needs no transfer: this replica stops, and the other replicas elect a leader.
    func leaveLeadershipToFitterNode(_ now: UInt64) {
        let limit = settings.slowDiskNanoseconds
        if host.disk.isAvoided, isLeader, !isTransferring, leadership.mayStepAway(at: now, pauseNanoseconds: limit),
            let node = successorWithHealthyDisk(at: now)
        {
            return stepAway(to: node, at: now)
        }
        // After a long turn, the followers' answers and this tick can come before the news of a finished log write.
        let isSlow =
            core.log.commit > core.durableIndex && durability.isStalled(longerThan: limit, at: now)
            && host.disk.isLogStalled
        let isStuck = handover.isAdoptionStalled(longerThan: limit, at: now)
        let isUnfit = isSlow || isOwnDiskFull || pressure.local.isReadOnly || isStuck
        guard isLeader, isUnfit || hasWrongClock, core.transferTarget == nil,
            leadership.mayStepAway(at: now, pauseNanoseconds: settings.slowDiskRestNanoseconds),
            let node = successor(where: { !hasSuspectDisk(on: $0) && (isUnfit || !host.wrongClocks.contains($0)) }),
            !isOwnDiskFull || !isDiskFull(on: node)
        else { return }
        stepAway(to: node, at: now)
    }

    /// A voter that has caught up, and whose disks have worked for a while.
    ///
    /// If the load makes all disks stall in turn, there is no such voter, and leadership stays where it is.
    func successorWithHealthyDisk(at now: UInt64) -> NodeID? {
        let suspects = leaderTerm?.followerDisks.suspects(inLast: settings.slowDiskRestNanoseconds, at: now) ?? []
        return successor { node in
            !suspects.contains { membership.node(of: $0) == node } && shortfall(on: node) == nil
                && !isDiskFull(on: node)
        }
    }

    private func stepAway(to node: NodeID, at now: UInt64) {
        // If the target is no longer a voter, the next tick tries again.
        guard (try? transferLeadership(to: node)) != nil else { return }
        leadership.steppedAway(at: now)
        observer?.groupStepsAway(self, to: node)
    }

    /// Transfers leadership to the voter on a node.
    /// - Throws: `notLeader`; `conflict` if the node has no voter of the group.
    package func transferLeadership(to node: NodeID) throws(ServiceError) {
        assert(host.home.isCurrentOrIdle)
        guard isLeader else {
            throw ServiceError(.notLeader, "this node does not lead group \(id)", leader: leaderNode)
        }
        let voters = core.configuration.voters.filter { membership.node(of: $0) == node }
        guard let target = voters.max() else {
            throw ServiceError(.conflict, "node \(node) cannot lead group \(id) because it is not a voter")
        }
        catchUp()
        do {
            try core.transferLeadership(to: target)
            leaderTerm?.lastTransferTarget = node
        } catch {
            throw ServiceError(.conflict, "leadership of group \(id) cannot be transferred to node \(node): \(error)")
        }
        askForTurn()
    }
}

package import KVBase
import KVRaft
import KVRequests

// Recovers a group from one surviving replica after a loss of quorum, and keeps the lost replicas from serving.

extension GroupReplica {
    // MARK: Lost replicas

    /// Whether the group may have been recovered without this replica; if so, the replica must not serve requests.
    package var mayBeReplaced: Bool {
        guard host.viewLease.isRequired, id != .controller else { return false }
        return !host.viewLease.permits(
            now: host.clock.monotonicNanoseconds,
            isGroupComplete: core.hearsLeader && shortfalls?.contains(where: \.isSilent) == false
                && host.includesPossibleSurvivors(self)
        )
    }

    var mayBeReplacedError: ServiceError {
        ServiceError(
            .unavailable,
            "this node cannot confirm that it still belongs to group \(id), because it reaches neither the leader of group 0"
                + " nor all replicas of the group; try another node"
        )
    }

    /// Fails the requests that timed out while waiting for the `ViewLease` to be renewed.
    func expireHeldRequests(at now: UInt64) {
        leaderTerm?.proposals.expire(at: now, with: mayBeReplacedError)
        loggedWrites.expire(at: now)
        reads.expireHeld(at: now, mayBeReplacedError)
    }

    // MARK: The survivor

    /// The time of the newest entry in the log, in milliseconds since 1970.
    package var lastEntryTime: UInt64 { core.lastTime }

    /// Whether this replica has completed the recovery whose new replica ids start at `firstNewReplica`.
    package func hasRecovered(firstNewReplica: UInt64) -> Bool { store.state.peerReplicaMin >= firstNewReplica }

    /// From now on, drops messages from replicas whose id is below `number`.
    package func ignoreReplicas(below number: UInt64) { peerReplicaMin = max(peerReplicaMin, number) }

    /// Whether `standAlone` may be called.
    ///
    /// The replica must be healthy, its whole log must be durable, and it must not be installing a snapshot.
    package var mayStandAlone: Bool {
        stopReason == nil && !isQuarantined && !pipeline.isInstalling && core.durableIndex == core.log.lastIndex
    }

    /// Makes this replica the group's only member, overriding all membership changes in its log.
    ///
    /// The shards' revision counters jump ahead, because the lost replicas may have issued higher versions.
    ///
    /// - Parameters:
    ///   - node: This replica's node.
    ///   - viewIndex: An index in group 0's log. If set, only a leader that has applied this index may change the
    ///     membership again.
    ///   - skipsTerms: Whether the term jumps past all terms of the lost replicas (see `RecoveryTerms`). Set this only
    ///     if the cluster uses placement.
    ///   - completion: Called on the home scheduler once the change is durable.
    package func standAlone(
        on node: NodeID,
        viewIndex: LogIndex? = nil,
        skipsTerms: Bool,
        completion: @escaping @Sendable ((any Error)?) -> Void
    ) {
        let alone = GroupMembership(configuration: Configuration(), nodes: [:]).changed(
            to: Configuration(voters: [replica]),
            .init(newcomers: [replica: node], stamp: viewIndex.map { .init(viewIndex: $0) })
        )
        let term = skipsTerms ? RecoveryTerms.first(after: core.term) : core.term
        store.change { state in
            overwrite(&state, with: alone)
            // The lost entries may have issued key versions, so the shards' revision counters must skip ahead. They do
            // so when the first entry of the next term is applied. Only this replica applies that entry; new members
            // start from a later snapshot.
            state.versionsIndex = core.log.lastIndex + 1
            state.versionsFrom = host.clock.wallMilliseconds * 1_000
            if skipsTerms { (state.peerReplicaMin, state.recoveryTerm) = (peerReplicaMin, term) }
        } completion: { [self] error in
            if let error { return completion(error) }
            wake()
            membership = alone
            core.becomeOnlyVoter(from: term)
            // Remove the lost-log marker last: the replica must not vote before the new membership is durable.
            do {
                if host.fileSystem.exists(lostLogPath) { try host.fileSystem.remove(lostLogPath) }
                completion(nil)
            } catch { completion(error) }
        }
    }

    /// Empties the membership of a replica that has not run yet; after a restart, it waits for a leader's snapshot.
    ///
    /// `completion` is called on the home scheduler once the change is durable.
    package func forgetMembership(completion: @escaping @Sendable ((any Error)?) -> Void) {
        let nobody = GroupMembership(configuration: Configuration(), nodes: [:])
        store.change({ overwrite(&$0, with: nobody) }, completion: completion)
    }

    private func overwrite(_ state: inout GroupManifestState, with membership: GroupMembership) {
        state.membership = membership.encoded
        state.membershipIndex = core.log.lastIndex
        state.replica = replica.rawValue
    }
}

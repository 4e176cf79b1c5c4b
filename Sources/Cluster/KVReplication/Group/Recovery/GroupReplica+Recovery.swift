package import KVBase
import KVRaft
package import KVRequests

// Recovers a group from one surviving replica after a loss of quorum, and keeps the lost replicas from serving.

extension GroupReplica {
    // MARK: Lost replicas

    /// Whether the group may have been recovered without this replica; if so, the replica must not serve requests.
    package var mayBeReplaced: Bool {
        guard host.controllerLease.isRequired, id != .controller else { return false }
        return !host.controllerLease.permits(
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

    /// Fails the requests that timed out while waiting for the `ControllerLease` to be renewed.
    func expireHeldRequests(at now: UInt64) {
        leaderTerm?.proposals.expire(at: now, with: mayBeReplacedError)
        loggedWrites.expire(at: now)
        reads.expireHeld(at: now, mayBeReplacedError)
    }

    // MARK: The fence

    /// Stops or resumes taking part in Raft; a fenced replica still applies the entries that it knows to be committed.
    package func setFenced(_ isFenced: Bool) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, isFenced != core.isFenced else { return }
        catchUp()
        if isFenced { core.fence() } else { core.liftFence() }
        beginTermIfElected()
        askForTurn()
    }

    // MARK: The survivor

    /// The lowest replica id from which this replica accepts messages.
    package var lowestPeerReplica: UInt64 { peerReplicaMin }

    /// The highest index that a tablet holds, which exceeds `appliedIndex` while the log is replayed.
    package var heldIndex: LogIndex { tablets.map(\.tablet.mark.appliedIndex).reduce(appliedIndex, max) }

    /// Whether the whole log is durable, and no snapshot is being installed.
    package var hasSettledLog: Bool { !pipeline.isInstalling && core.durableIndex == core.log.lastIndex }

    /// The time of the newest entry in the log, in milliseconds since 1970.
    package var lastEntryTime: UInt64 { core.lastTime }

    /// Whether this replica has completed the recovery whose new replica ids start at `firstNewReplica`.
    package func hasRecovered(firstNewReplica: UInt64) -> Bool { store.state.peerReplicaMin >= firstNewReplica }

    /// From now on, drops messages from replicas whose id is below `number`.
    package func ignoreReplicas(below number: UInt64) { peerReplicaMin = max(peerReplicaMin, number) }

    /// Whether `standAlone` may be called.
    ///
    /// The replica must be healthy, its whole log must be durable, and it must not be installing a snapshot.
    package var mayStandAlone: Bool { stopReason == nil && !isQuarantined && hasSettledLog }

    /// Durably replaces the entries after `end` with `commands`, which get the term `term`.
    ///
    /// The log cannot merely end earlier, so an empty entry overwrites the rest if there is no command. The Raft core
    /// does not learn of the change: the replica must not run again before it is reopened. The call may be repeated.
    /// `completion` runs on the home scheduler, with the log's last index.
    package func rewriteLog(
        after end: LogIndex,
        commands: [[UInt8]],
        term: Term,
        completion: @escaping @Sendable (Result<LogIndex, ServiceError>) -> Void
    ) {
        assert(host.home.isCurrentOrIdle)
        guard !commands.isEmpty || lastIndex > end else { return completion(.success(lastIndex)) }
        let last = end + LogIndex(max(1, commands.count))
        // An earlier process has rewritten the log, and this process has applied the new entries.
        if heldIndex > end, lastIndex == last { return completion(.success(last)) }
        guard heldIndex <= end, let endTerm = core.term(at: end) else {
            let text = "group \(id) cannot end at entry \(end): it has applied \(heldIndex) of \(lastIndex) entries"
            return completion(.failure(ServiceError(.conflict, text)))
        }
        let (kind, entryTerm): (EntryKind, Term) = commands.isEmpty ? (.empty, endTerm) : (.commands, term)
        let time = lastLoggedTime
        let entries = zip((end + 1)..., commands.isEmpty ? [[]] : commands).map { index, payload in
            let checksum = Entry.checksum(group: id, kind: kind, time: time, payload: payload)
            return Entry(index: index, term: entryTerm, kind: kind, time: time, checksum: checksum, payload: payload)
        }
        let state = HardState(
            term: max(core.term, entryTerm),
            vote: entryTerm > core.term ? nil : vote,
            commit: min(end, commitIndex)
        )
        host.log.append(NodeLogWork(group: id, entries: entries, hardState: state) { completion(.success(last)) })
    }

    /// Makes this replica the group's only member, overriding all membership changes in its log.
    ///
    /// The shards' revision counters jump ahead, because the lost replicas may have issued higher versions.
    ///
    /// - Parameters:
    ///   - node: This replica's node.
    ///   - controllerIndex: An index in group 0's log. If set, only a leader that has applied this index may change the
    ///     membership again.
    ///   - term: If set, the term jumps to this value, past all terms of the lost replicas (see `RecoveryTerms`).
    ///   - end: The log's last index, if `rewriteLog` has changed it.
    ///   - completion: Called on the home scheduler once the change is durable.
    package func standAlone(
        on node: NodeID,
        controllerIndex: LogIndex? = nil,
        term: Term?,
        end: LogIndex? = nil,
        completion: @escaping @Sendable ((any Error)?) -> Void
    ) {
        assert(host.home.isCurrentOrIdle)
        let alone = GroupMembership(configuration: Configuration(), nodes: [:]).changed(
            to: Configuration(voters: [replica]),
            .init(newcomers: [replica: node], stamp: controllerIndex.map { .init(controllerIndex: $0) })
        )
        let end = end ?? lastIndex
        // The unapplied entries may have been cut off. Those that remain are noted again.
        termStarts = termStarts.through(appliedIndex)
        store.change { [termStarts] state in
            overwrite(&state, with: alone, at: end)
            state.termStarts = termStarts
            // The lost entries may have issued key versions, so the shards' revision counters must skip ahead. They do
            // so when the first entry of the next term is applied. Only this replica applies that entry; new members
            // start from a later snapshot.
            state.versionsIndex = end + 1
            state.versionsFrom = host.clock.wallMilliseconds * 1_000
            if let term { (state.peerReplicaMin, state.recoveryTerm) = (peerReplicaMin, term) }
        } completion: { [self] error in
            if let error { return completion(error) }
            wake()
            membership = alone
            core.becomeOnlyVoter(from: term ?? core.term)
            // Remove the lost-log marker last: the replica must not vote before the new membership is durable.
            do {
                if host.fileSystem.exists(lostLogPath) { try host.fileSystem.remove(lostLogPath) }
                completion(nil)
            } catch { completion(error) }
        }
    }

    /// Empties the membership of a replica that does not run; after a restart, it waits for a leader's snapshot.
    ///
    /// `end` is the log's last index. `completion` is called on the home scheduler once the change is durable.
    package func forgetMembership(end: LogIndex, completion: @escaping @Sendable ((any Error)?) -> Void) {
        assert(host.home.isCurrentOrIdle)
        let nobody = GroupMembership(configuration: Configuration(), nodes: [:])
        // The recovered log may continue another history than this replica has followed.
        termStarts = TermStarts()
        store.change(
            {
                overwrite(&$0, with: nobody, at: end)
                $0.termStarts = TermStarts()
            },
            completion: completion
        )
    }

    private func overwrite(_ state: inout GroupManifestState, with membership: GroupMembership, at index: LogIndex) {
        state.membership = membership.encoded
        state.membershipIndex = index
        state.replica = replica.rawValue
    }
}

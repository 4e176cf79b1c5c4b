package import KVBase

extension RaftCore {
    /// Throws if another configuration change is pending, or if this one is invalid.
    func checkChange(_ payload: [UInt8]) throws(RaftError) {
        let change = try decodeChange(payload)
        guard settings.validatesChanges else { return }
        guard pendingConfigurationIndex <= log.applied else {
            throw .configurationRefused(.pending(pendingConfigurationIndex))
        }
        // An empty change can only mean "leave the joint configuration".
        guard !change.items.isEmpty || tracker.configuration.isJoint else { throw .configurationRefused(.notJoint) }
        do {
            _ = try ConfigurationChanger.apply(change, to: tracker.configuration)
        } catch {
            throw .configurationRefused(error)
        }
    }

    /// After a restart, commits all configuration entries in the log except the newest.
    ///
    /// Those entries are known to be committed, because a leader proposes a change only after applying the previous
    /// change. However, a crash can lose the latest commit index. Without this step, the replica could then ask for
    /// votes from replicas that have been deleted.
    mutating func commitEarlierChanges() {
        guard settings.validatesChanges, let implied = log.configurations.dropLast().last else { return }
        log.commit(through: implied)
    }

    private func decodeChange(_ payload: [UInt8]) throws(RaftError) -> ConfigurationChange {
        do {
            return try ConfigurationChange(decoding: payload)
        } catch {
            throw .configurationRefused(.undecodable)
        }
    }

    /// Switches to the configuration in `entry`; the host calls this when it applies the entry.
    ///
    /// - Returns: the new configuration, which the host stores with the applied index.
    /// - Throws: `configurationRefused` if the change is invalid; every replica then keeps its configuration.
    package mutating func applyConfiguration(_ entry: Entry) throws(RaftError) -> Configuration {
        precondition(
            entry.kind == .configuration && entry.index > log.applied && entry.index <= log.applying,
            "configuration entry \(entry.index) outside \(log.applied)…\(log.applying)"
        )
        // A replica with an empty configuration must not apply a change, because its result would differ from the rest
        // of the group. See `RestoredState.founding`.
        guard !tracker.configuration.voters.isEmpty else { throw .configurationRefused(.noVoterToStartFrom) }
        let change = try decodeChange(entry.payload)
        let changed: Configuration
        do {
            changed = try ConfigurationChanger.apply(change, to: tracker.configuration)
        } catch {
            throw .configurationRefused(error)
        }
        // Do not reset this replica's own progress, even if the change removes the replica and adds it again.
        switchTo(changed, anew: change.replaced(in: changed).filter { $0 != replica })
        return changed
    }

    mutating func switchTo(_ configuration: Configuration, anew: [ReplicaID] = []) {
        tracker.adopt(configuration, anew: anew, lastIndex: log.lastIndex, settings: settings)
        trace(.switched(to: configuration))
        askedToLeaveJoint = false
        guard role == .leader else { return }
        guard configuration.isVoter(replica) else {
            if settings.stepsDownOnRemoval {
                trace(.steppedDown(term: term, lostQuorum: false))
                becomeFollower(term: term, leader: nil)
            }
            return
        }
        lease.configurationChanged()
        // Announce the commit immediately. If this leader fails, replicas that still use the old configuration might
        // not reach a majority.
        isCommitDue = true
        // The quorum may have become smaller.
        advanceCommit()
        confirmReads()
        // Probe new replicas immediately.
        for position in tracker.replicas.indices where tracker[position].replica != replica {
            sendAppend(position, evenEmpty: false)
        }
        if let target = transferTarget, !configuration.voters.contains(target) { transferTarget = nil }
    }

    /// Whether the host should now propose leaving the joint configuration.
    var wantsToLeaveJoint: Bool {
        role == .leader && tracker.configuration.isJoint && tracker.configuration.leavesAutomatically
            && pendingConfigurationIndex <= log.applied && transferTarget == nil
    }
}

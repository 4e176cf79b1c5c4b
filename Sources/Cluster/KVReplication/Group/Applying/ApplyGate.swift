package import KVBase
package import KVRaft

/// Decides when the non-voting replicas of a standby node may change their state; see docs/design/recovery-point.md.
///
/// Home scheduler only.
package protocol ApplyGate: DiscardGate {
    /// Whether the replica may apply its next entry; once true, the answer for that entry stays true.
    ///
    /// A replica that is refused asks again in each turn.
    func admits(_ entry: Entry, of group: GroupReplica) -> Bool
    /// Whether the group's replica has been refused for so long that other replicas should serve its reads.
    func holdsBack(_ group: GroupID) -> Bool
    /// Whether nothing waits for a group any more, because the standby has no replica that will get its entries.
    func hasGivenUp(on group: GroupID) -> Bool
    /// Whether the replica may take a message; if not, the message is dropped.
    func admits(_ message: Message, from node: NodeID, to group: GroupReplica) -> Bool
    /// Reports that a leader has sent an entry which differs from a committed one; the replica has not taken it.
    func noteOtherHistory(of node: NodeID, in group: GroupReplica)
    /// Whether a replica that has left its group may be deleted; if not, the caller asks again later.
    func mayDelete(_ group: GroupReplica) -> Bool
}

extension GroupReplica {
    /// Whether this replica is a member of its group that neither votes nor leads.
    package var isLearner: Bool {
        core.peek { [replica] in $0.role != .leader && $0.configuration.isLearner(replica) }
    }

    /// The index through which this replica would know after a crash that its entries are committed.
    package var syncedCommitIndex: LogIndex { max(host.log.commit(id), durableTruncatedIndex) }

    /// The newest timestamp among the applied commands, in milliseconds since 1970.
    package var appliedTime: UInt64 { machine.loggedTime }

    /// Whether this replica has applied entries that another replica cannot have.
    ///
    /// `time` is the other replica's logged time, or 0 if it is unknown.
    package func hasLeft(_ other: TermStarts, at time: UInt64) -> Bool {
        // In a replay, the tablets' time is ahead of the applied entries.
        let end = (appliedIndex, heldIndex > appliedIndex ? 0 : appliedTime)
        return termStarts.kinship(at: end, with: other, at: time) == .diverged
    }

    /// Whether the tablets hold a true prefix of the log, even if the replica cannot continue it.
    package var hasSoundData: Bool { stopReason == nil && activeQuarantine?.isDataSound != false }

    /// The gate, if it applies to this replica.
    var gate: (any ApplyGate)? { host.applyGate.flatMap { isLearner ? $0 : nil } }

    @inline(__always)
    func passesGate(_ entry: Entry) -> Bool {
        guard let gate = host.applyGate else { return true }
        return !isLearner || gate.admits(entry, of: self)
    }

    /// Whether this replica waits at the gate, although its leader could serve its reads.
    var isHeldBack: Bool { host.applyGate?.holdsBack(id) == true && core.hearsLeader }

    /// Lets a standby node announce the entries that it has applied, without waking the group.
    func commitLogged() {
        guard host.applyGate != nil, stopReason == nil else { return }
        listForTurns()
        host.turnEnd.ask()
    }
}

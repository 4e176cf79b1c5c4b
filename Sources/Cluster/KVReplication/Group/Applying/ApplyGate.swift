package import KVBase
import KVRaft

/// Decides when the non-voting replicas of a standby node may change their state; see docs/design/recovery-point.md.
///
/// Home scheduler only.
package protocol ApplyGate: AnyObject {
    /// Whether the replica may apply its next entry; once true, the answer for that entry stays true.
    ///
    /// A replica that is refused asks again in each turn.
    func admits(_ entry: Entry, of group: GroupReplica) -> Bool
    /// Whether the group's replica has been refused for so long that other replicas should serve its reads.
    func holdsBack(_ group: GroupID) -> Bool
    /// Calls `install` once a snapshot may replace the state of the group's replica.
    func prepareForSnapshot(of group: GroupID, then install: @escaping @Sendable () -> Void)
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

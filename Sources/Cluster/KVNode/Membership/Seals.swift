import KVBase
import KVController
import KVReplication

/// Decides when a leader's fact about its group's configuration is proven.
///
/// A fact is proven by a *seal*: an empty configuration change, stamped with a view of group 0 in which the fact was
/// due. See docs/design/placement.md, "Changing the nodes of a group".
struct Seals {
    /// Each group's pending report, and the index of group 0 at which it first became pending.
    private var due: [GroupID: (fact: ControllerCommand, since: LogIndex)] = [:]

    /// Whether `stamp`, of the group's last applied change, proves this fact; if not, the leader must propose a seal.
    mutating func proves(
        _ fact: ControllerCommand,
        of group: GroupID,
        by stamp: GroupMembership.Stamp?,
        viewIndex: LogIndex
    ) -> Bool {
        let since = due[group].flatMap { $0.fact == fact ? $0.since : nil } ?? viewIndex
        due[group] = (fact, since)
        guard let stamp else { return false }
        return stamp.isSeal && stamp.viewIndex >= since
    }

    /// Forgets the groups for which `isNeeded` is false.
    mutating func keep(where isNeeded: (GroupID) -> Bool) {
        for group in due.keys where !isNeeded(group) { due[group] = nil }
    }
}

import KVBase
import KVController
import KVReplication

/// Decides when a leader may safely report its group's configuration to group 0.
///
/// The leader must first commit a *seal*, which is an empty configuration change. The seal records how far the leader
/// had applied group 0's log. That index must be at least the index at which the report became pending. See
/// docs/design/placement.md, "Changing the nodes of a group".
struct Seals {
    /// Each group's pending report, with the applied index of group 0 at the time when the report became pending.
    private var due: [GroupID: (fact: ControllerCommand, since: LogIndex)] = [:]

    /// Returns true if the group has committed a seal since the report (`fact`) became pending.
    ///
    /// The `stamp` argument describes the group's last applied configuration change. If the result is false, the leader
    /// must propose a new seal.
    mutating func proves(
        _ fact: ControllerCommand,
        of group: GroupID,
        by stamp: GroupMembership.Stamp?,
        controllerIndex: LogIndex
    ) -> Bool {
        let since = due[group].flatMap { $0.fact == fact ? $0.since : nil } ?? controllerIndex
        due[group] = (fact, since)
        guard let stamp else { return false }
        return stamp.isSeal && stamp.controllerIndex >= since
    }

    /// Forgets the groups for which `isNeeded` is false.
    mutating func keep(where isNeeded: (GroupID) -> Bool) {
        for group in due.keys where !isNeeded(group) { due[group] = nil }
    }
}

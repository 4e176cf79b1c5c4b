import KVBase

/// Unfinished work that this node does for group 0, as the leader of that group or of another.
struct ControllerDuties {
    /// An administrator that the node was started with.
    struct Administrator {
        let name: String
        let hash: String
        /// Whether to create the user even if the cluster has an administrator.
        let isRecovery: Bool
    }

    /// How far a leader's view of group 0 may lag before a follower takes over a group that needs the view.
    private static let viewLagNanosecondsMax: UInt64 = 5_000_000_000

    private var notedView: (index: LogIndex, until: UInt64) = (0, 0)
    private var administrator: Administrator?
    private(set) var isCheckingDepartures = false
    var seals = Seals()
    var sentFacts = RepeatFilter()
    var proposedFacts = RepeatFilter()

    var hasPendingAdministrator: Bool { administrator != nil }

    mutating func enqueue(_ administrator: Administrator) { self.administrator = administrator }

    /// Removes the pending administrator, and returns it if it must be created.
    mutating func takeAdministrator(clusterHasOne: Bool) -> Administrator? {
        defer { administrator = nil }
        return administrator.flatMap { $0.isRecovery || !clusterHasOne ? $0 : nil }
    }

    /// Once per period, returns the index that this node had a period ago, which every leader should have by now.
    mutating func takeOverdueView(current: LogIndex, now: UInt64) -> LogIndex? {
        guard now >= notedView.until else { return nil }
        defer { notedView = (current, now + Self.viewLagNanosecondsMax) }
        return notedView.index > 0 ? notedView.index : nil
    }

    mutating func beginDepartureCheck() { isCheckingDepartures = true }

    mutating func endDepartureCheck() { isCheckingDepartures = false }
}

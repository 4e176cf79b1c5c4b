/// Unfinished work that this node does for group 0, as the leader of that group or of another.
struct ControllerDuties {
    /// An administrator that the node was started with.
    struct Administrator {
        let name: String
        let hash: String
        /// Whether to create the user even if the cluster has an administrator.
        let isRecovery: Bool
    }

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

    mutating func beginDepartureCheck() { isCheckingDepartures = true }

    mutating func endDepartureCheck() { isCheckingDepartures = false }
}

import KVBase

/// Holds an administrator account that this node will create once it leads group 0.
struct AdministratorBootstrap {
    /// An administrator account that was specified when the node was started.
    struct Administrator {
        let name: String
        let hash: String
        /// Whether to create the user even if the cluster has an administrator.
        let isRecovery: Bool
    }

    private var administrator: Administrator?

    var hasPendingAdministrator: Bool { administrator != nil }

    mutating func enqueue(_ administrator: Administrator) { self.administrator = administrator }

    /// Takes the pending administrator, or returns nil if no administrator needs to be created.
    ///
    /// The pending administrator is cleared in either case.
    mutating func takeAdministrator(clusterHasOne: Bool) -> Administrator? {
        defer { administrator = nil }
        return administrator.flatMap { $0.isRecovery || !clusterHasOne ? $0 : nil }
    }
}

import KVBase

/// The administrator that this node creates as soon as it leads group 0.
struct AdministratorBootstrap {
    /// An administrator that the node was started with.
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

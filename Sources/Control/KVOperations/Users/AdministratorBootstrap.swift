import KVBase
import KVService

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
    /// The user that a recovery would reset, as this node first saw it; `.some(nil)` if the user did not exist.
    private var firstSeen: AccessUser??

    var hasPendingAdministrator: Bool { administrator != nil }

    mutating func enqueue(_ administrator: Administrator) { (self.administrator, firstSeen) = (administrator, nil) }

    /// Drops a pending recovery once its user has changed, so that a later election cannot undo a newer password.
    ///
    /// Until the node has caught up, a change may be older than the recovery, and does not count.
    mutating func follow(_ users: [String: AccessUser], hasCaughtUp: Bool) {
        guard let administrator, administrator.isRecovery else { return }
        let user = users[administrator.name]
        if let firstSeen {
            if user != firstSeen { self.administrator = nil }
        } else if hasCaughtUp {
            firstSeen = .some(user)
        }
    }

    /// Takes the pending administrator, or returns nil if no administrator needs to be created.
    ///
    /// The pending administrator is cleared in either case.
    mutating func takeAdministrator(clusterHasOne: Bool) -> Administrator? {
        defer { administrator = nil }
        return administrator.flatMap { $0.isRecovery || !clusterHasOne ? $0 : nil }
    }
}

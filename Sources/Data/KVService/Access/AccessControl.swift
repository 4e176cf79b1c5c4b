package import KVRequests
import Synchronization

/// This node's copy of the users in group 0.
///
/// The node updates it while applying entries, and the protocol servers read it.
///
/// Thread-safe. A change takes effect with each connection's next request.
package final class AccessControl: Sendable {
    private struct State {
        var access = AccessState()
        /// User names by token id.
        var tokens: [UInt64: String] = [:]
        var catalog = CommandCatalog()
        /// The selectors that have been compiled so far, by user name.
        var permits: [String: Permit] = [:]

        @export(interface)
        mutating func principal(_ name: String) -> Principal? {
            guard let user = access.users[name] else { return nil }
            guard user.hasSelectors, !user.isAdministrator else { return Principal(name, user) }
            let permit = permits[name] ?? Permit(user.selectors, catalog)
            permits[name] = permit
            return Principal(name, user, permit: permit)
        }
    }

    /// The observers to notify after each change.
    ///
    /// Permissions are normally checked with each request. A blocked client sends no requests, so an observer must
    /// recheck its permissions.
    package let observers = Observers()
    private let state = Mutex(State())
    private let generationNumber = Atomic<UInt64>(1)
    private let isOn: Atomic<Bool>
    private let isCheckingClients: Atomic<Bool>
    private let hasSeenRules = Atomic(false)
    private let isDemanded: Bool

    /// Creates an instance with no users.
    ///
    /// If `isDemanded` is true, clients must authenticate regardless of the cluster's setting.
    package init(isDemanded: Bool = false) {
        self.isDemanded = isDemanded
        isOn = Atomic(isDemanded)
        isCheckingClients = Atomic(isDemanded)
    }

    /// Adopts the current state of group 0.
    package func update(_ access: AccessState) {
        var tokens: [UInt64: String] = [:]
        for (name, user) in access.users {
            for id in user.tokens.keys { tokens[id] = name }
        }
        let byToken = tokens
        // Turn checking on before publishing the state, so that no user with ACL rules can log in before the rules are
        // enforced.
        if access.hasRules { hasSeenRules.store(true, ordering: .relaxed) }
        let isRequired = isDemanded || access.requiresLogin
        isCheckingClients.store(isRequired || hasSeenRules.load(ordering: .relaxed), ordering: .releasing)
        state.withLock { state in
            let before = state.access
            state.permits = state.permits.filter { access.users[$0.key]?.rules == before.users[$0.key]?.rules }
            (state.access, state.tokens) = (access, byToken)
        }
        isOn.store(isRequired, ordering: .releasing)
        generationNumber.wrappingAdd(1, ordering: .releasing)
        observers.notify()
    }

    /// Sets the commands that ACL rules refer to; until then, selectors allow no command.
    package func adopt(_ catalog: CommandCatalog) {
        state.withLock { ($0.catalog, $0.permits) = (catalog, [:]) }
        generationNumber.wrappingAdd(1, ordering: .releasing)
    }

    package var catalog: CommandCatalog { state.withLock { $0.catalog } }

    /// Whether any client may be restricted: logins are required, or a user has had ACL rules.
    ///
    /// It stays true when the last such user is removed. Otherwise that user's connections would become unrestricted.
    package var isChecking: Bool { isCheckingClients.load(ordering: .acquiring) }

    /// Whether clients that have not logged in may do everything.
    package var isOpen: Bool { !isDemanded && state.withLock { $0.access.isOpen } }

    /// The user `default`, if its ACL rules apply to the clients that have not logged in.
    package var anonymous: Principal? {
        guard !isDemanded else { return nil }
        return state.withLock {
            $0.access.isOpen || $0.access.requiresLogin ? nil : $0.principal(AccessUser.defaultName)
        }
    }

    /// A user with its current permissions, whether or not it may log in.
    package func principal(_ name: String) -> Principal? { state.withLock { $0.principal(name) } }

    /// Whether clients must authenticate.
    package var isRequired: Bool { isOn.load(ordering: .acquiring) }

    package var isRequiredByConfiguration: Bool { isDemanded }

    /// A counter that increases whenever the access state changes.
    package var generation: UInt64 { generationNumber.load(ordering: .acquiring) }

    package var current: AccessState { state.withLock { $0.access } }

    package var hasUsers: Bool { state.withLock { !$0.access.users.isEmpty } }

    package func user(_ name: String) -> AccessUser? { state.withLock { $0.access.users[name] } }

    /// The owner of a token, and the digest of its secret.
    package func owner(ofToken id: UInt64) -> (name: String, user: AccessUser, digest: [UInt8])? {
        state.withLock { state in
            guard let name = state.tokens[id], let user = state.access.users[name], let digest = user.tokens[id] else {
                return nil
            }
            return (name, user, digest)
        }
    }

    /// Returns `principal` with its permissions brought up to date.
    ///
    /// Returns nil if the user was removed or turned off, or the user's credentials have changed.
    package func renewed(_ principal: Principal) -> Principal? {
        state.withLock { state in
            guard let user = state.access.users[principal.name], user.isOn,
                user.credentialVersion == principal.credentialVersion
            else { return nil }
            return state.principal(principal.name)
        }
    }
}

/// Asks the leader of group 0 to apply a command, and reports the decrease in the number of users.
///
/// The completion is called once, on any thread.
package typealias UserChanging =
    @Sendable (AccessCommand, _ completion: @escaping @Sendable (Result<Int, ServiceError>) -> Void) -> Void

/// Changes users and their permissions.
package protocol AccessAdministration: AnyObject, Sendable {
    /// Proposes a change to group 0.
    ///
    /// `completion` is called once, on any thread, when the change is applied or has failed. A `notLeader` error names
    /// the node to try.
    func change(_ command: AccessCommand, completion: @escaping @Sendable (ServiceError?) -> Void)
}

extension AccessAdministration {
    /// Proposes a change to group 0, and waits until it is applied.
    package func change(_ command: AccessCommand) async throws(ServiceError) {
        let error: ServiceError? = await withCheckedContinuation { continuation in
            change(command) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
    }
}

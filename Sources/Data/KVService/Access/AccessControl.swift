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
    }

    /// The observers to notify after each change.
    ///
    /// Permissions are normally checked with each request. A blocked client sends no requests, so an observer must
    /// recheck its permissions.
    package let observers = Observers()
    private let state = Mutex(State())
    private let generationNumber = Atomic<UInt64>(1)
    private let isOn: Atomic<Bool>
    private let isDemanded: Bool

    /// Creates an instance with no users.
    ///
    /// If `isDemanded` is true, clients must authenticate regardless of the cluster's setting.
    package init(isDemanded: Bool = false) {
        self.isDemanded = isDemanded
        isOn = Atomic(isDemanded)
    }

    /// Adopts the current state of group 0.
    package func update(_ access: AccessState) {
        var tokens: [UInt64: String] = [:]
        for (name, user) in access.users {
            for id in user.tokens.keys { tokens[id] = name }
        }
        let byToken = tokens
        state.withLock { $0 = State(access: access, tokens: byToken) }
        isOn.store(isDemanded || access.isEnabled, ordering: .releasing)
        generationNumber.wrappingAdd(1, ordering: .releasing)
        observers.notify()
    }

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
    /// Returns nil if the user was removed or the user's credentials have changed.
    package func renewed(_ principal: Principal) -> Principal? {
        guard let user = user(principal.name), user.credentialVersion == principal.credentialVersion else { return nil }
        return Principal(principal.name, user)
    }
}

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

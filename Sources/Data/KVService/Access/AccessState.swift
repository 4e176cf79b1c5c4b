package import KVRequests

/// The users, their permissions, and whether authentication is required.
///
/// A pure state machine in group 0, next to the controller's. Every replica applies the commands in log order and
/// refuses the same ones. Passwords arrive as slow hashes and tokens as digests, so no log or tablet holds a secret.
package struct AccessState: Sendable, Equatable {
    /// Whether clients must authenticate; a node's configuration can also require that.
    package private(set) var isEnabled = false
    /// The users by name.
    package private(set) var users: [String: AccessUser] = [:]
    /// A counter that is incremented with each change.
    ///
    /// Credential versions are taken from this counter, so a user who is deleted and recreated never gets an old
    /// version again.
    package private(set) var revision: UInt64 = 0

    /// Creates a state that has no users and does not require authentication.
    package init() {}

    init(isEnabled: Bool, users: [String: AccessUser], revision: UInt64) {
        self.isEnabled = isEnabled
        self.users = users
        self.revision = revision
    }

    package enum Outcome: Sendable, Equatable {
        case applied
        /// The command was valid but had nothing to change.
        case unchanged
        /// The command was refused with this error, and nothing was changed.
        case refused(ServiceError)
    }

    /// Applies one command deterministically.
    package mutating func apply(_ command: AccessCommand) -> Outcome {
        var next = self
        next.revision += 1
        do throws(ServiceError) {
            try next.take(command)
        } catch {
            return .refused(error)
        }
        if next.users == users, next.isEnabled == isEnabled { return .unchanged }
        self = next
        return .applied
    }

    /// Whether any administrator has a password.
    package var hasAdministrator: Bool {
        users.values.contains { $0.isAdministrator && !$0.passwordHash.isEmpty }
    }

    private mutating func take(_ command: AccessCommand) throws(ServiceError) {
        let revision = revision
        switch command {
        case .addUser(let name, let isAdministrator, let hash, let grants):
            if let fault = AccessLimits.fault(ofName: name) { throw ServiceError(.badRequest, fault) }
            guard users[name] == nil else { throw ServiceError(.accessConflict, "user '\(name)' already exists") }
            guard users.count < AccessLimits.usersMax else {
                throw ServiceError(
                    .accessConflict,
                    "the limit of \(users.count) users has been reached; remove one first"
                )
            }
            var user = AccessUser(
                isAdministrator: isAdministrator,
                passwordHash: hash,
                credentialVersion: revision
            )
            try user.grant(grants)
            users[name] = user
        case .setPassword(let name, let hash):
            try change(name) { (user) throws(ServiceError) in
                user.passwordHash = hash
                user.credentialVersion = revision
            }
        case .setAdministrator(let name, let isAdministrator):
            try change(name) { (user) throws(ServiceError) in user.isAdministrator = isAdministrator }
        case .grant(let name, let grants):
            try change(name) { (user) throws(ServiceError) in try user.grant(grants) }
        case .revoke(let name, let prefixes):
            try change(name) { (user) throws(ServiceError) in user.grants.removeAll { prefixes.contains($0.prefix) } }
        case .removeUser(let name):
            guard users.removeValue(forKey: name) != nil else { throw Self.unknown(name) }
        case .addToken(let name, let id, let digest):
            let isTaken = users.values.contains { $0.tokens[id] != nil }
            try change(name) { (user) throws(ServiceError) in
                guard !isTaken, user.tokens.count < AccessLimits.tokensMax else {
                    throw ServiceError(.accessConflict, "'\(name)' has \(user.tokens.count) tokens; remove one first")
                }
                user.tokens[id] = digest
            }
        case .removeToken(let name, let id):
            try change(name) { (user) throws(ServiceError) in
                guard user.tokens.removeValue(forKey: id) != nil else {
                    throw ServiceError(.accessNotFound, "'\(name)' has no such token")
                }
                user.credentialVersion = revision
            }
        case .enable(let isOn): isEnabled = isOn
        case .bootstrap(let name, let hash, let isRecovery):
            if let fault = AccessLimits.fault(ofName: name) { throw ServiceError(.badRequest, fault) }
            guard isRecovery || !hasAdministrator else { return }
            var user = users[name] ?? AccessUser(isAdministrator: true, passwordHash: hash)
            user.isAdministrator = true
            user.passwordHash = hash
            user.credentialVersion = revision
            users[name] = user
        }
        guard hasAdministrator || !isEnabled else {
            throw ServiceError(
                .accessConflict,
                "this would lock everyone out: the cluster needs an administrator with a password"
                    + " while authentication is on"
            )
        }
    }

    private mutating func change(
        _ name: String,
        _ body: (inout AccessUser) throws(ServiceError) -> Void
    ) throws(ServiceError) {
        guard var user = users[name] else { throw Self.unknown(name) }
        try body(&user)
        users[name] = user
    }

    private static func unknown(_ name: String) -> ServiceError {
        ServiceError(.accessNotFound, "there is no user '\(name)'")
    }
}

extension AccessUser {
    /// Adds grants, replacing existing grants for the same prefixes.
    fileprivate mutating func grant(_ added: [AccessGrant]) throws(ServiceError) {
        for grant in added {
            guard grant.prefix.count <= AccessLimits.prefixBytesMax, !grant.permissions.isEmpty else {
                throw ServiceError(.badRequest, "a prefix may have at most \(AccessLimits.prefixBytesMax) bytes")
            }
            grants.removeAll { $0.prefix == grant.prefix }
            grants.append(grant)
        }
        guard grants.count <= AccessLimits.grantsMax else {
            throw ServiceError(.accessConflict, "a user may have grants for at most \(AccessLimits.grantsMax) prefixes")
        }
        grants.sort { $0.prefix.lexicographicallyPrecedes($1.prefix) }
    }
}

/// A command that changes the users, their credentials and grants, or whether authentication is required.
package enum AccessCommand: Sendable, Equatable {
    case addUser(String, isAdministrator: Bool, passwordHash: String, grants: [AccessGrant])
    case setPassword(String, hash: String)
    case setAdministrator(String, Bool)
    /// Adds grants to a user, replacing any existing grants for the same prefixes.
    case grant(String, [AccessGrant])
    /// Removes the grants for exactly these prefixes.
    case revoke(String, prefixes: [[UInt8]])
    case removeUser(String)
    case addToken(String, id: UInt64, digest: [UInt8])
    case removeToken(String, id: UInt64)
    /// Sets whether clients must authenticate.
    case enable(Bool)
    /// Creates an administrator if the cluster has none.
    ///
    /// If `isRecovery` is true, the user's password is set even if an administrator already exists.
    case bootstrap(String, hash: String, isRecovery: Bool)

    /// The action and the affected user, without secrets, for the audit log.
    package var summary: (action: String, subject: String) {
        switch self {
        case .addUser(let name, _, _, _): ("user add", name)
        case .setPassword(let name, _): ("user passwd", name)
        case .setAdministrator(let name, let isOn): (isOn ? "user promote" : "user demote", name)
        case .grant(let name, _): ("user grant", name)
        case .revoke(let name, _): ("user revoke", name)
        case .removeUser(let name): ("user remove", name)
        case .addToken(let name, _, _): ("user token add", name)
        case .removeToken(let name, _): ("user token remove", name)
        case .enable(let isOn): (isOn ? "auth enable" : "auth disable", "")
        case .bootstrap(let name, _, let isRecovery): (isRecovery ? "recover" : "bootstrap", name)
        }
    }
}

import KVBase
package import KVRequests

/// The users, their permissions, and whether authentication is required.
///
/// A pure state machine in group 0, next to the controller's. Every replica applies the commands in log order and
/// refuses the same ones. Passwords arrive as slow hashes and tokens as digests, so no log or tablet holds a secret.
package struct AccessState: Sendable, Equatable {
    /// Whether an administrator has turned authentication on; see also `requiresLogin`.
    package private(set) var isEnabled = false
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
    @export(interface)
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

    /// Whether any administrator can log in with a password.
    package var hasAdministrator: Bool { users.values.contains { $0.isAdministrator && $0.isOn && $0.hasPassword } }

    /// Whether any user has ACL rules.
    package var hasRules: Bool { users.values.contains { $0.rules != nil } }

    /// Whether clients must authenticate; a node's configuration can also require that.
    package var requiresLogin: Bool { isEnabled || isDefaultClosed }

    /// Whether ACL rules have turned the user `default` off or given it a password.
    package var isDefaultClosed: Bool { defaultRules?.isOpen == false }

    /// Whether nothing in this state restricts the clients that have not logged in.
    var isOpen: Bool { !isEnabled && defaultRules == nil }

    private var defaultRules: ACLRules? { users[AccessUser.defaultName]?.rules }

    private mutating func take(_ command: AccessCommand) throws(ServiceError) {
        let revision = revision
        switch command {
        case .addUser(let name, let isAdministrator, let hash, let grants):
            guard users[name] == nil else { throw ServiceError(.accessConflict, "user '\(name)' already exists") }
            try checkNewUser(name)
            var user = AccessUser(
                isAdministrator: isAdministrator,
                passwordHash: hash,
                credentialVersion: revision
            )
            try user.grant(grants)
            users[name] = user
        case .setPassword(let name, let hash):
            try change(name) { (user) throws(ServiceError) in user.setPassword(hash: hash, revision: revision) }
        case .setAdministrator(let name, let isAdministrator):
            try change(name) { (user) throws(ServiceError) in user.setAdministrator(isAdministrator) }
        case .allowBackups(let name, let isAllowed):
            try change(name) { (user) throws(ServiceError) in user.mayBackUp = isAllowed }
        case .grant(let name, let grants):
            try change(name) { (user) throws(ServiceError) in try user.grant(grants) }
        case .revoke(let name, let prefixes):
            try change(name) { (user) throws(ServiceError) in
                user.grants.removeAll { prefixes.contains($0.prefix) }
                for prefix in prefixes { user.setKeyPattern(for: prefix, to: []) }
            }
        case .removeUser(let name):
            guard users[name] != nil else { throw Self.unknown(name) }
            try remove(name)
        case .removeUsers(let names): for name in names { try remove(name) }
        case .setUsers(let edits, let isLoginDemanded):
            for edit in edits {
                do throws(ServiceError) {
                    try set(edit, isLoginRequired: isEnabled || isLoginDemanded)
                } catch {
                    throw edits.count == 1 ? error : ServiceError(error.code, "user '\(edit.name)': \(error.message)")
                }
            }
            guard !hasRules || encoded.count <= AccessLimits.stateBytesMax else {
                let text = "all users together may take \(AccessLimits.stateBytesMax) bytes; remove users or rules"
                throw ServiceError(.accessConflict, text)
            }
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
        case .enable(let isOn):
            guard !isOn || defaultRules?.isOpen != true else {
                let text = "the user 'default' accepts any password: give it a password or turn it off first"
                throw ServiceError(.accessConflict, text)
            }
            isEnabled = isOn
        case .bootstrap(let name, let hash, let isRecovery):
            if let fault = AccessLimits.fault(ofName: name) { throw ServiceError(.badRequest, fault) }
            guard isRecovery || !hasAdministrator else { return }
            var user = users[name] ?? AccessUser(isAdministrator: true, passwordHash: hash)
            user.setAdministrator(true)
            user.setPassword(hash: hash, revision: revision)
            user.rules?.isOn = true
            try store(user, as: name)
        }
        let isAnyoneAdministrator = !requiresLogin && users[AccessUser.defaultName]?.isAdministrator == true
        guard hasAdministrator || isOpen || isAnyoneAdministrator else {
            throw ServiceError(
                .accessConflict,
                "this would lock everyone out: the cluster needs an administrator with a password"
                    + " while authentication is on or the user 'default' is restricted."
                    + " Create one first; in ACL rules, that is 'on >password ~* &* +@all'"
            )
        }
    }

    private func checkNewUser(_ name: String) throws(ServiceError) {
        if let fault = AccessLimits.fault(ofName: name) { throw ServiceError(.badRequest, fault) }
        guard users.count < AccessLimits.usersMax else {
            throw ServiceError(.accessConflict, "the limit of \(users.count) users has been reached; remove one first")
        }
    }

    private mutating func set(_ edit: UserEdit, isLoginRequired: Bool) throws(ServiceError) {
        let isDefault = edit.name == AccessUser.defaultName
        var user = users[edit.name] ?? (isDefault && !isLoginRequired ? .openDefault : .blank)
        if users[edit.name] == nil {
            try checkNewUser(edit.name)
            user.credentialVersion = revision
        }
        try user.apply(edit.rules, revision: revision)
        if isDefault, isLoginRequired, user.rules?.isOpen == true {
            throw ServiceError(
                .accessConflict,
                "this cluster requires logins, so the user 'default' cannot be 'on' with 'nopass';"
                    + " give it a password or turn it off"
            )
        }
        if isDefault, user.rules == AccessUser.openDefault.rules, user.tokens.isEmpty {
            users[edit.name] = nil
        } else {
            try store(user, as: edit.name)
        }
    }

    private mutating func remove(_ name: String) throws(ServiceError) {
        // The rules of `default` restrict clients that have not logged in, so removing them could open the cluster to
        // everyone.
        guard name != AccessUser.defaultName || defaultRules == nil else {
            throw ServiceError(.accessConflict, "The 'default' user cannot be removed; use the rule 'off' instead")
        }
        users[name] = nil
    }

    private mutating func store(_ user: AccessUser, as name: String) throws(ServiceError) {
        if let fault = user.faultOfRules { throw ServiceError(.badRequest, fault) }
        users[name] = user
        // Drop empty rules, except for the user `default`, whose empty rules still mean that clients must log in.
        if user.rules == ACLRules(), name != AccessUser.defaultName { users[name]?.rules = nil }
    }

    private mutating func change(
        _ name: String,
        _ body: (inout AccessUser) throws(ServiceError) -> Void
    ) throws(ServiceError) {
        guard var user = users[name] else { throw Self.unknown(name) }
        try body(&user)
        try store(user, as: name)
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
            guard !hasSelectors else {
                setKeyPattern(for: grant.prefix, to: grant.permissions)
                continue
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

package enum AccessCommand: Sendable, Equatable {
    case addUser(String, isAdministrator: Bool, passwordHash: String, grants: [AccessGrant])
    case setPassword(String, hash: String)
    case setAdministrator(String, Bool)
    /// Grants or revokes the right to take backups.
    case allowBackups(String, Bool)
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
    /// Applies ACL rules to users, all or nothing.
    ///
    /// `isLoginDemanded` says whether the configuration of the client's node requires logins.
    case setUsers([UserEdit], isLoginDemanded: Bool)
    /// Atomically removes the named users, and ignores names that do not exist.
    case removeUsers([String])

    /// The feature level below which the logged command is refused.
    package var requiredLevel: UInt32 {
        if createdNames.contains(where: { $0.contains(":") }) { return FeatureLevel.colonsInUserNames }
        return switch self {
        case .setUsers, .removeUsers: FeatureLevel.installations
        case .allowBackups: FeatureLevel.operations
        default: 0
        }
    }

    /// The users that the command creates if they do not exist.
    private var createdNames: [String] {
        switch self {
        case .addUser(let name, _, _, _), .bootstrap(let name, _, _): [name]
        case .setUsers(let edits, _): edits.map(\.name)
        default: []
        }
    }

    /// The action and the affected user, without secrets, for the audit log.
    package var summary: (action: String, subject: String) {
        switch self {
        case .addUser(let name, _, _, _): ("user add", name)
        case .setPassword(let name, _): ("user passwd", name)
        case .setAdministrator(let name, let isOn): (isOn ? "user promote" : "user demote", name)
        case .allowBackups(let name, let isOn): (isOn ? "user backup on" : "user backup off", name)
        case .grant(let name, _): ("user grant", name)
        case .revoke(let name, _): ("user revoke", name)
        case .removeUser(let name): ("user remove", name)
        case .addToken(let name, _, _): ("user token add", name)
        case .removeToken(let name, _): ("user token remove", name)
        case .enable(let isOn): (isOn ? "auth enable" : "auth disable", "")
        case .bootstrap(let name, _, let isRecovery): (isRecovery ? "recover" : "bootstrap", name)
        case .setUsers(let edits, _): ("user set", edits.map(\.name).joined(separator: " "))
        case .removeUsers(let names): ("user remove", names.joined(separator: " "))
        }
    }
}

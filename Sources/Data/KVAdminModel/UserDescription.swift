import KVBase

/// A user as administrators see it.
public struct UserDescription: Codable, Sendable, Equatable {
    /// A user's permissions for the keys with a prefix.
    public struct Grant: Codable, Sendable, Equatable {
        /// `r`, `w` or `rw`.
        public let permissions: String
        /// The prefix in base64; empty for all keys.
        public let prefix: String
        /// The prefix as text, if it is valid UTF-8.
        public let utf8: String?

        package init(permissions: String, prefix: [UInt8]) {
            self.permissions = permissions
            self.prefix = Base64.encode(prefix)
            self.utf8 = String(validating: prefix, as: UTF8.self)
        }
    }

    /// The user's name.
    public let name: String
    /// Whether the user is an administrator, with all permissions.
    public let admin: Bool
    /// Whether the user has a password.
    ///
    /// A user without one can still log in with a token.
    public let hasPassword: Bool
    /// The user's permissions.
    public let grants: [Grant]
    /// The ids of the user's tokens.
    public let tokens: [String]
    /// The user's Redis ACL rules, without passwords; nil if the user has only a role and grants.
    public let rules: String?
    /// True if the user was given the right to back up; else nil.
    public let backup: Bool?
    /// The served etcd keyspaces in which the user may read or write keys; nil if there are none.
    public let etcdKeyspaces: [Int]?
    /// The user's rules that forbid a command which kv lacks; nil if there are none.
    public let unknownRules: [String]?

    package init(
        name: String,
        admin: Bool,
        hasPassword: Bool,
        grants: [Grant],
        tokens: [String],
        rules: String? = nil,
        backup: Bool = false,
        etcdKeyspaces: [Int] = [],
        unknownRules: [String] = []
    ) {
        self.etcdKeyspaces = etcdKeyspaces.isEmpty ? nil : etcdKeyspaces
        self.unknownRules = unknownRules.isEmpty ? nil : unknownRules
        self.backup = backup ? true : nil
        self.rules = rules
        self.name = name
        self.admin = admin
        self.hasPassword = hasPassword
        self.grants = grants
        self.tokens = tokens
    }
}

extension UserDescription: OmitsNulls {}

extension UserDescription.Grant: OmitsNulls {}

/// Whether clients must authenticate, and how many users exist.
public struct AuthenticationStatus: Codable, Sendable, Equatable {
    /// Whether authentication is enabled for the cluster.
    public let enabled: Bool
    /// Whether the responding node's configuration requires authentication.
    public let requiredByConfiguration: Bool
    /// True if the ACL rules of the user `default` require authentication, which `enabled` then reports too; else nil.
    public let requiredByDefaultUser: Bool?
    /// How many users there are.
    public let users: Int
    /// How many users are administrators.
    public let administrators: Int

    package init(
        enabled: Bool,
        requiredByConfiguration: Bool,
        requiredByDefaultUser: Bool = false,
        users: Int,
        administrators: Int
    ) {
        self.requiredByDefaultUser = requiredByDefaultUser ? true : nil
        self.enabled = enabled
        self.requiredByConfiguration = requiredByConfiguration
        self.users = users
        self.administrators = administrators
    }
}

extension AuthenticationStatus: OmitsNulls {}

/// A new token, whose secret cannot be retrieved again.
public struct IssuedToken: Codable, Sendable, Equatable {
    /// The id for revoking the token.
    public let id: String
    /// The secret.
    public let token: String

    package init(id: String, token: String) {
        self.id = id
        self.token = token
    }
}

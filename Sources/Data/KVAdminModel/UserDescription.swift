import KVBase

/// A user as administrators see it.
public struct UserDescription: Codable, Sendable, Equatable {
    /// What it may do with the keys under a prefix.
    public struct Grant: Codable, Sendable, Equatable {
        /// `r`, `w` or `rw`.
        public let permissions: String
        /// The prefix in base64; empty for all keys.
        public let prefix: String
        /// The prefix as text, where it is text.
        public let utf8: String?

        package init(permissions: String, prefix: [UInt8]) {
            self.permissions = permissions
            self.prefix = Base64.encode(prefix)
            self.utf8 = String(validating: prefix, as: UTF8.self)
        }
    }

    /// Its name.
    public let name: String
    /// Whether it may do everything.
    public let admin: Bool
    /// Whether it has a password; who has none may have tokens.
    public let hasPassword: Bool
    /// What it may do.
    public let grants: [Grant]
    /// The ids of its tokens.
    public let tokens: [String]

    package init(name: String, admin: Bool, hasPassword: Bool, grants: [Grant], tokens: [String]) {
        self.name = name
        self.admin = admin
        self.hasPassword = hasPassword
        self.grants = grants
        self.tokens = tokens
    }
}

extension UserDescription.Grant: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        fields.omitNulls()
    }
}

/// Whether clients must prove who they are.
public struct AuthenticationStatus: Codable, Sendable, Equatable {
    /// Whether the cluster asks for it.
    public let enabled: Bool
    /// Whether the configuration of the node that answered asks for it.
    public let requiredByConfiguration: Bool
    /// How many users there are.
    public let users: Int
    /// How many of them administer.
    public let administrators: Int

    package init(enabled: Bool, requiredByConfiguration: Bool, users: Int, administrators: Int) {
        self.enabled = enabled
        self.requiredByConfiguration = requiredByConfiguration
        self.users = users
        self.administrators = administrators
    }
}

/// A token as it is shown once.
public struct IssuedToken: Codable, Sendable, Equatable {
    /// By which it is removed.
    public let id: String
    /// The secret.
    public let token: String

    package init(id: String, token: String) {
        self.id = id
        self.token = token
    }
}

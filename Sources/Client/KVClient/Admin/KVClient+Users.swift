package import KVAdminModel

extension KVClient {
    /// Lists all users.
    public func users() async throws(ClientError) -> [UserDescription] {
        try await perform(AdminRequest(\.users.list)).users
    }

    /// Creates a user.
    ///
    /// A user without a password needs a token to log in.
    public func addUser(_ name: String, password: String?, isAdministrator: Bool) async throws(ClientError) {
        let body = Array((password ?? "").utf8)
        try await perform(AdminRequest(\.users.add, name, query: isAdministrator ? ["admin": true] : [:], body: body))
    }

    /// Removes a user and their tokens.
    ///
    /// The user's open connections lose access.
    public func removeUser(_ name: String) async throws(ClientError) {
        try await perform(AdminRequest(\.users.remove, name))
    }

    /// Changes a password.
    ///
    /// Connections that logged in with the old password lose access.
    public func setPassword(of name: String, to password: String) async throws(ClientError) {
        try await perform(AdminRequest(\.users.setPassword, name, body: Array(password.utf8)))
    }

    /// Grants or revokes administrator rights.
    public func setAdministrator(_ name: String, _ isAdministrator: Bool) async throws(ClientError) {
        try await perform(AdminRequest(\.users.setRole, name, query: ["is": isAdministrator]))
    }

    /// Grants or revokes the right to back up, with which a user can download all data but cannot use keys.
    public func allowBackups(_ name: String, _ isAllowed: Bool) async throws(ClientError) {
        try await perform(AdminRequest(\.users.allowBackups, name, query: ["is": isAllowed]))
    }

    /// Lets a user read (`r`), write (`w`) or both (`rw`) the keys that start with a prefix.
    public func grant(_ permissions: String, prefix: [UInt8], to name: String) async throws(ClientError) {
        try await perform(AdminRequest(\.users.grant, name, query: ["permissions": permissions, "prefix": prefix]))
    }

    /// Revokes the grant for exactly this prefix.
    public func revoke(prefix: [UInt8], from name: String) async throws(ClientError) {
        try await perform(AdminRequest(\.users.revoke, name, query: ["prefix": prefix]))
    }

    /// Creates or changes a user with the rules of Redis's ACL SETUSER, such as `on ~app:* +@read`.
    public func applyRules(_ rules: String, to name: String) async throws(ClientError) {
        try await perform(AdminRequest(\.users.applyRules, name, body: Array(rules.utf8)))
    }

    /// Creates or replaces the users of a Redis `users.acl` file, all or nothing, and returns their names.
    ///
    /// Other users stay as they are.
    public func importUsers(_ file: [UInt8]) async throws(ClientError) -> [String] {
        try await importAndDescribeUsers(file).users
    }

    package func importAndDescribeUsers(_ file: [UInt8]) async throws(ClientError) -> ImportedUsers {
        try await perform(AdminRequest(\.users.importFile, body: file))
    }

    /// Creates a token, whose secret cannot be retrieved again.
    public func addToken(for name: String) async throws(ClientError) -> IssuedToken {
        try await perform(AdminRequest(\.users.addToken, name))
    }

    /// Revokes a token.
    public func removeToken(_ id: String, of name: String) async throws(ClientError) {
        try await perform(AdminRequest(\.users.removeToken, name, id))
    }

    /// Reports whether clients must authenticate.
    public func authenticationStatus() async throws(ClientError) -> AuthenticationStatus {
        try await perform(AdminRequest(\.users.authentication))
    }

    /// Enables or disables authentication.
    public func setAuthentication(_ isEnabled: Bool) async throws(ClientError) -> AuthenticationStatus {
        try await perform(AdminRequest(\.users.setAuthentication, query: ["enabled": isEnabled]))
    }
}

/// The operations on users and authentication; see docs/operations/security.md.
package struct UserOperations: Sendable {
    package let authentication = AdminOperation<Void, AuthenticationStatus>(.get, "auth")
    package let setAuthentication = AdminOperation<Void, AuthenticationStatus>(.put, "auth", query: ["enabled"]) {
        "turned authentication \($0.isOn("enabled") ? "on" : "off")"
    }
    package let list = AdminOperation<Void, UserListing>(.get, "users")
    /// Creates or replaces the users of the `users.acl` file in the body, all or nothing.
    package let importFile = AdminOperation<[UInt8], ImportedUsers>(.post, "users") { _ in "imported users" }
    /// The body is the password, or empty.
    package let add = AdminOperation<[UInt8], NoContent>(.put, "users/{name}", query: ["admin"], status: 201) {
        "added the \($0.isOn("admin") ? "administrator" : "user") \($0["name"])"
    }
    package let remove = AdminOperation<Void, NoContent>(.delete, "users/{name}", status: 204) { "removed \($0.user)" }
    package let setPassword = AdminOperation<[UInt8], NoContent>(
        .put,
        "users/{name}/password",
        right: .ownUser,
        status: 204
    ) { "changed the password of \($0.user)" }
    package let setRole = AdminOperation<Void, NoContent>(.put, "users/{name}/admin", query: ["is"], status: 204) {
        $0.isOn("is") ? "made \($0.user) an administrator" : "revoked the administrator role of \($0.user)"
    }
    package let allowBackups = AdminOperation<Void, NoContent>(
        .put,
        "users/{name}/backup",
        query: ["is"],
        status: 204
    ) { $0.isOn("is") ? "allowed \($0.user) to back up" : "revoked the right of \($0.user) to back up" }
    package let grant = AdminOperation<Void, NoContent>(
        .put,
        "users/{name}/grants",
        query: ["permissions", "prefix"],
        status: 204
    ) { "granted \($0.user) \($0["permissions"]) on the prefix \"\($0["prefix"])\"" }
    package let revoke = AdminOperation<Void, NoContent>(
        .delete,
        "users/{name}/grants",
        query: ["prefix"],
        status: 204
    ) { "revoked the grant of \($0.user) on the prefix \"\($0["prefix"])\"" }
    /// The body has the rules of ACL SETUSER.
    package let applyRules = AdminOperation<[UInt8], NoContent>(.post, "users/{name}/rules", status: 204) {
        "changed the ACL rules of \($0.user)"
    }
    package let addToken = AdminOperation<Void, IssuedToken>(.post, "users/{name}/tokens", status: 201) {
        "created a token for \($0.user)"
    }
    package let removeToken = AdminOperation<Void, NoContent>(.delete, "users/{name}/tokens/{token}", status: 204) {
        "revoked a token of \($0.user)"
    }
}

extension AuditedRequest {
    fileprivate var user: String { "the user \(self["name"])" }
}

package struct UserListing: Codable, Sendable {
    /// Whether clients must log in.
    package let enabled: Bool?
    package let users: [UserDescription]

    package init(enabled: Bool, users: [UserDescription]) { (self.enabled, self.users) = (enabled, users) }
}

package struct ImportedUsers: Codable, Sendable {
    package let users: [String]
    /// Nil if an older node answered.
    package let details: [UserDescription]?

    package init(users: [String], details: [UserDescription]) { (self.users, self.details) = (users, details) }
}

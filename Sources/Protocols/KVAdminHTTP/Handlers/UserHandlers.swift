import KVAccess
import KVAdminModel
import KVBase
import KVRequests
import KVService

/// The handlers of `UserOperations`.
struct UserHandlers {
    let users: any AccessAdministration
    let authenticator: Authenticator

    private var control: AccessControl { authenticator.control }

    var all: [AdminHandler] {
        [
            AdminHandler(\.users.authentication) { _ in authentication },
            AdminHandler(\.users.setAuthentication) { call in
                try await users.change(.enable(call.query.requiredFlag("enabled")))
                return authentication
            },
            AdminHandler(\.users.list) { call in
                let state = control.current
                return UserListing(
                    enabled: state.requiresLogin,
                    users: await describe(state.users.keys.ordered(), call)
                )
            },
            AdminHandler(\.users.importFile) { call in
                let names = try await setUsers(call) { try UserEdit.parse(file: $0, control.catalog) }
                return ImportedUsers(users: names, details: await describe(names, call))
            },
            AdminHandler(\.users.add) { call in
                let (isAdministrator, hash) = (try call.query.flag("admin"), try await passwordHash(call) ?? "")
                return try await apply(
                    .addUser(call.user(), isAdministrator: isAdministrator, passwordHash: hash, grants: [])
                )
            },
            AdminHandler(\.users.remove) { try await apply(.removeUser($0.user())) },
            AdminHandler(\.users.setPassword) { call in
                guard let hash = try await passwordHash(call) else {
                    throw ServiceError(.badRequest, "the password is empty")
                }
                return try await apply(.setPassword(call.user(), hash: hash))
            },
            AdminHandler(\.users.setRole) {
                try await apply(.setAdministrator($0.user(), $0.query.requiredFlag("is")))
            },
            AdminHandler(\.users.allowBackups) {
                try await apply(.allowBackups($0.user(), $0.query.requiredFlag("is")))
            },
            AdminHandler(\.users.grant, grant),
            AdminHandler(\.users.revoke, revoke),
            AdminHandler(\.users.applyRules) { call in
                _ = try await setUsers(call) { [try UserEdit.parse(call.user(), text: $0, control.catalog)] }
                return NoContent()
            },
            AdminHandler(\.users.addToken, addToken),
            AdminHandler(\.users.removeToken) { call in
                let text = call.pathValue("token")
                guard let id = UInt64(text, radix: 16) else {
                    throw ServiceError(.badRequest, "'\(text)' is not a token id")
                }
                return try await apply(.removeToken(call.user(), id: id))
            },
        ]
    }

    private var authentication: AuthenticationStatus {
        let state = control.current
        return AuthenticationStatus(
            enabled: state.requiresLogin,
            requiredByConfiguration: control.isRequiredByConfiguration,
            requiredByDefaultUser: state.isDefaultClosed,
            users: state.users.count,
            administrators: state.users.values.count { $0.isAdministrator }
        )
    }

    private func apply(_ command: AccessCommand) async throws -> NoContent {
        try await users.change(command)
        return NoContent()
    }

    /// Applies the ACL rules in the request's body, all or nothing, and returns the names of their users.
    private func setUsers(_ call: any AdminCall, parse: ([UInt8]) throws -> [UserEdit]) async throws -> [String] {
        let edits = try parse(await call.readBytes(max: AccessLimits.editBytesMax, timeout: nil))
        call.note(subject: edits.map { edits.count == 1 ? $0.redacted : $0.name }.joined(separator: " "))
        try await users.change(.setUsers(edits, isLoginDemanded: control.isRequiredByConfiguration))
        return edits.map(\.name)
    }

    private func grant(_ call: any AdminCall) async throws -> NoContent {
        guard let permissions = Permissions(call.query.text("permissions") ?? "") else {
            throw ServiceError(.badRequest, "'permissions' must be r, w or rw")
        }
        guard let prefix = call.query.bytes("prefix") else {
            throw ServiceError(.badRequest, "'prefix' is missing; use an empty prefix for all keys")
        }
        return try await apply(.grant(call.user(), [AccessGrant(permissions, prefix: prefix)]))
    }

    private func revoke(_ call: any AdminCall) async throws -> NoContent {
        guard let prefix = call.query.bytes("prefix") else { throw ServiceError(.badRequest, "'prefix' is missing") }
        let name = try call.user()
        if let user = control.current.users[name], !user.hasGrant(for: prefix) {
            let held = user.hasSelectors ? user.selectors[0].keyWords : user.grants.map(\.prefix)
            let all = held.map { "'\(String(decoding: $0, as: UTF8.self))'" }.joined(separator: ", ")
            let text = "'\(name)' has no grant for this exact prefix; its grants: \(all.isEmpty ? "none" : all)"
            throw ServiceError(.accessNotFound, text)
        }
        return try await apply(.revoke(name, prefixes: [prefix]))
    }

    private func addToken(_ call: any AdminCall) async throws -> IssuedToken {
        var random = SystemRandomNumberGenerator()
        let token = AccessToken(
            id: random.next(),
            secret: (0..<32).map { _ in UInt8.random(in: 0...255, using: &random) }
        )
        try await users.change(.addToken(call.user(), id: token.id, digest: token.digest))
        call.note(subject: "id=\(hexadecimal(token.id))")
        return IssuedToken(id: hexadecimal(token.id), token: token.text)
    }

    /// Hashes the password in the request body; nil if the body is empty.
    private func passwordHash(_ call: any AdminCall) async throws -> String? {
        let password = try await call.readBytes(max: AccessLimits.passwordBytesMax, timeout: nil)
        return password.isEmpty ? nil : try await authenticator.hash(password)
    }

    /// The users as administrators see them: no hash, no secret.
    private func describe(_ names: [String], _ call: any AdminCall) async -> [UserDescription] {
        let (listeners, catalog) = (await call.service.status().etcdListeners, control.catalog)
        return names.compactMap { name in
            guard let user = control.user(name), let principal = control.principal(name) else { return nil }
            let keyspaces = listeners.filter { user.isOn && $0.admits(principal) }.map(\.keyspace)
            return UserDescription(
                name: name,
                admin: user.isAdministrator,
                hasPassword: user.hasPassword,
                grants: user.grants.map { .init(permissions: $0.permissions.text, prefix: $0.prefix) },
                tokens: user.tokens.keys.ordered().map(hexadecimal),
                rules: user.rules.map { _ in String(decoding: user.ruleText(withPasswords: false), as: UTF8.self) },
                backup: user.mayBackUp,
                etcdKeyspaces: Set(keyspaces).ordered(),
                unknownRules: catalog.unknownRules(of: user)
            )
        }
    }
}

extension AdminCall {
    /// The user whom `{name}` in the path names.
    fileprivate func user() throws -> String { try AdminPath.userName(in: pathValue("name")) }
}

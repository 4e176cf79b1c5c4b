import HTTPTypes
import Hummingbird
import KVAccess
import KVAdminModel
import KVBase
import KVRequests
import KVService
import Synchronization

// The routes for managing users; see docs/operations/security.md.
//
//   GET    /admin/v1/auth                                 whether login is required
//   PUT    /admin/v1/auth?enabled=true|false
//   GET    /admin/v1/users                                names, rights and token ids, no secrets
//   POST   /admin/v1/users                                imports the users.acl file in the body
//   PUT    /admin/v1/users/{name}[?admin=true]            adds a user; the body is the optional password
//   DELETE /admin/v1/users/{name}
//   PUT    /admin/v1/users/{name}/password                the body is the password; a user may change its own
//   PUT    /admin/v1/users/{name}/admin?is=true|false
//   PUT    /admin/v1/users/{name}/backup?is=true|false    the right to back up
//   PUT    /admin/v1/users/{name}/grants?permissions=rw&prefix=…
//   DELETE /admin/v1/users/{name}/grants?prefix=…
//   POST   /admin/v1/users/{name}/rules                   the body has the rules of ACL SETUSER
//   POST   /admin/v1/users/{name}/tokens                  creates a token, which is shown only once
//   DELETE /admin/v1/users/{name}/tokens/{id}

extension HTTPServerContext {
    /// Runs a user management route; nil if the path does not match one.
    func userRoute(
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response? {
        let path = Endpoint.users.rawValue
        let isOurs =
            target.path == path || target.path.hasPrefix(path + "/")
            || target.path == Endpoint.authentication.rawValue
        guard isOurs else { return nil }
        let parts = target.path.split(separator: "/", omittingEmptySubsequences: false).dropFirst(3).map(String.init)
        guard let users, let authenticator else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support user administration")
        }
        switch (parts.first, parts.count) {
        case ("auth", 1):
            endpoint = .authentication
            return try await authentication(request.method, target, users, authenticator.control)
        case ("users", 1):
            endpoint = .users
            guard request.method == .get || request.method == .post else { throw notAllowed("GET, POST") }
            try target.check([])
            if request.method == .post {
                let edits = try await setUsers(request, context, users, authenticator.control) {
                    (body, catalog) throws(ServiceError) in try UserEdit.parse(file: body, catalog)
                }
                let names = edits.map(\.name)
                let details = await descriptions(of: names, authenticator.control)
                return json(.ok, fields: ["users": names, "details": details])
            }
            let state = authenticator.control.current
            let all = await descriptions(of: state.users.keys.ordered(), authenticator.control)
            return json(.ok, fields: ["enabled": state.requiresLogin, "users": all])
        case ("users", 2...4):
            endpoint = .user
            guard let name = percentDecoded(parts[1].utf8) else {
                throw .badRequest("invalid percent escape in the user name")
            }
            let user = String(decoding: name, as: UTF8.self)
            if let fault = AccessLimits.fault(ofName: user) { throw .badRequest(fault) }
            let change = UserChange(
                server: self,
                request: request,
                context: context,
                target: target,
                name: user,
                users: users,
                authenticator: authenticator
            )
            return try await change.answer(Array(parts.dropFirst(2)))
        default: return nil
        }
    }

    /// Applies the ACL rules in the request's body, all or nothing.
    fileprivate func setUsers(
        _ request: Request,
        _ context: HTTPContext,
        _ users: any AccessAdministration,
        _ control: AccessControl,
        parse: ([UInt8], CommandCatalog) throws(ServiceError) -> [UserEdit]
    ) async throws(HTTPFailure) -> [UserEdit] {
        let bytesMax = AccessLimits.editBytesMax
        let body = try await readBody(request, context, bodies, bytesMax: bytesMax, timeout: settings.bodyTimeout)
        adminCall?.findings.withLock { $0.body = body }
        let edits: [UserEdit]
        do throws(ServiceError) {
            edits = try parse(body, control.catalog)
        } catch {
            throw HTTPFailure(error)
        }
        let subject = edits.map { edits.count == 1 ? $0.redacted : $0.name }.joined(separator: " ")
        adminCall?.findings.withLock { $0.subject = subject }
        try await UserChange.apply(.setUsers(edits, isLoginDemanded: control.isRequiredByConfiguration), users)
        return edits
    }

    private func authentication(
        _ method: HTTPRequest.Method,
        _ target: Target,
        _ users: any AccessAdministration,
        _ control: AccessControl
    ) async throws(HTTPFailure) -> Response {
        switch method {
        case .get: try target.check([])
        case .put:
            try target.check(["enabled"])
            let isOn = try target.requiredFlag("enabled")
            try await UserChange.apply(.enable(isOn), users)
        default: throw notAllowed("GET, PUT")
        }
        let state = control.current
        let status = AuthenticationStatus(
            enabled: state.requiresLogin,
            requiredByConfiguration: control.isRequiredByConfiguration,
            requiredByDefaultUser: state.isDefaultClosed,
            users: state.users.count,
            administrators: state.users.values.count { $0.isAdministrator }
        )
        return json(.ok, report: status)
    }
}

/// One request about one user.
private struct UserChange {
    let server: HTTPServerContext
    let request: Request
    let context: HTTPContext
    let target: Target
    let name: String
    let users: any AccessAdministration
    let authenticator: Authenticator

    /// Commits a change of users, and converts a refusal to an `HTTPFailure`.
    static func apply(_ command: AccessCommand, _ users: any AccessAdministration) async throws(HTTPFailure) {
        do throws(ServiceError) {
            try await users.change(command)
        } catch {
            throw HTTPFailure(error)
        }
    }

    func answer(_ rest: [String]) async throws(HTTPFailure) -> Response {
        switch (rest.first, rest.count, request.method) {
        case (nil, 0, .put): return try await add()
        case (nil, 0, .delete):
            try target.check([])
            return try await done(.removeUser(name))
        case ("password", 1, .put):
            try target.check([])
            guard let hash = try await passwordHash() else { throw .badRequest("the password is empty") }
            return try await done(.setPassword(name, hash: hash))
        case ("admin", 1, .put):
            try target.check(["is"])
            return try await done(.setAdministrator(name, try target.requiredFlag("is")))
        case ("backup", 1, .put):
            try target.check(["is"])
            return try await done(.allowBackups(name, try target.requiredFlag("is")))
        case ("grants", 1, .put):
            try target.check(["permissions", "prefix"])
            guard let permissions = Permissions(target.text("permissions") ?? "") else {
                throw .badRequest("'permissions' must be r, w or rw")
            }
            guard let prefix = target.bytes("prefix") else {
                throw .badRequest("'prefix' is missing; use an empty prefix for all keys")
            }
            return try await done(.grant(name, [AccessGrant(permissions, prefix: prefix)]))
        case ("grants", 1, .delete):
            try target.check(["prefix"])
            guard let prefix = target.bytes("prefix") else { throw .badRequest("'prefix' is missing") }
            if let user = authenticator.control.current.users[name], !user.hasGrant(for: prefix) {
                let held = user.hasSelectors ? user.selectors[0].keyWords : user.grants.map(\.prefix)
                let all = held.map { "'\(String(decoding: $0, as: UTF8.self))'" }.joined(separator: ", ")
                let text =
                    "'\(name)' has no grant for this exact prefix; its grants: \(all.isEmpty ? "none" : all)"
                throw HTTPFailure(ServiceError(.accessNotFound, text))
            }
            return try await done(.revoke(name, prefixes: [prefix]))
        case ("rules", 1, .post):
            try target.check([])
            _ = try await server.setUsers(request, context, users, authenticator.control) {
                (body, catalog) throws(ServiceError) in [try UserEdit.parse(name, text: body, catalog)]
            }
            return Response(status: .noContent)
        case ("tokens", 1, .post):
            try target.check([])
            return try await addToken()
        case ("tokens", 2, .delete):
            try target.check([])
            guard let id = UInt64(rest[1], radix: 16) else { throw .badRequest("'\(rest[1])' is not a token id") }
            return try await done(.removeToken(name, id: id))
        default: throw server.notAllowed("PUT, DELETE; see docs/operations/security.md")
        }
    }

    private func add() async throws(HTTPFailure) -> Response {
        try target.check(["admin"])
        let isAdministrator = try target.flag("admin")
        let hash = try await passwordHash() ?? ""
        try await Self.apply(
            .addUser(name, isAdministrator: isAdministrator, passwordHash: hash, grants: []),
            users
        )
        return Response(status: .created)
    }

    private func addToken() async throws(HTTPFailure) -> Response {
        var random = SystemRandomNumberGenerator()
        let token = AccessToken(
            id: random.next(),
            secret: (0..<32).map { _ in UInt8.random(in: 0...255, using: &random) }
        )
        try await Self.apply(.addToken(name, id: token.id, digest: token.digest), users)
        server.adminCall?.findings.withLock { $0.subject = "id=\(hexadecimal(token.id))" }
        return server.json(.created, report: IssuedToken(id: hexadecimal(token.id), token: token.text))
    }

    private func done(_ command: AccessCommand) async throws(HTTPFailure) -> Response {
        try await Self.apply(command, users)
        return Response(status: .noContent)
    }

    /// Hashes the password in the request body; nil if the body is empty.
    private func passwordHash() async throws(HTTPFailure) -> String? {
        let password = try await readBody(
            request,
            context,
            server.bodies,
            bytesMax: AccessLimits.passwordBytesMax,
            timeout: server.settings.bodyTimeout
        )
        server.adminCall?.findings.withLock { $0.body = password }
        guard !password.isEmpty else { return nil }
        do throws(ServiceError) {
            return try await authenticator.hash(password)
        } catch {
            throw HTTPFailure(error)
        }
    }
}

extension HTTPServerContext {
    /// The users as administrators see them: no hash, no secret.
    private func descriptions(of names: [String], _ control: AccessControl) async -> [UserDescription] {
        let (listeners, catalog) = (await service.status().etcdListeners, control.catalog)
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

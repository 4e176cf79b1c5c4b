import FoundationEssentials

// Nodes forward changes to the leader of group 0. Older nodes refuse them instead, so the client then looks up the
// leader itself.

extension KVClient {
    /// Lists all users.
    public func users() async throws(ClientError) -> [UserDescription] {
        struct Body: Decodable, Sendable {
            let users: [UserDescription]
        }
        let body: Body = try await administer("GET", "users")
        return body.users
    }

    /// Creates a user.
    ///
    /// A user without a password needs a token to log in.
    public func addUser(_ name: String, password: String?, isAdministrator: Bool) async throws(ClientError) {
        let query = isAdministrator ? "?admin=true" : ""
        _ = try await change("PUT", "users/\(Self.escaped(name))\(query)", Array((password ?? "").utf8))
    }

    /// Removes a user and their tokens.
    ///
    /// The user's open connections lose access.
    public func removeUser(_ name: String) async throws(ClientError) {
        _ = try await change("DELETE", "users/\(Self.escaped(name))")
    }

    /// Changes a password.
    ///
    /// Connections that logged in with the old password lose access.
    public func setPassword(of name: String, to password: String) async throws(ClientError) {
        _ = try await change("PUT", "users/\(Self.escaped(name))/password", Array(password.utf8))
    }

    /// Grants or revokes administrator rights.
    public func setAdministrator(_ name: String, _ isAdministrator: Bool) async throws(ClientError) {
        _ = try await change("PUT", "users/\(Self.escaped(name))/admin?is=\(isAdministrator)")
    }

    /// Grants or revokes the right to back up, with which a user can download all data but cannot use keys.
    public func allowBackups(_ name: String, _ isAllowed: Bool) async throws(ClientError) {
        _ = try await change("PUT", "users/\(Self.escaped(name))/backup?is=\(isAllowed)")
    }

    /// Lets a user read (`r`), write (`w`) or both (`rw`) the keys that start with a prefix.
    public func grant(_ permissions: String, prefix: [UInt8], to name: String) async throws(ClientError) {
        let query = "permissions=\(Self.escaped(permissions))&prefix=\(HTTPAccess.percentEncoded(prefix))"
        _ = try await change("PUT", "users/\(Self.escaped(name))/grants?\(query)")
    }

    /// Revokes the grant for exactly this prefix.
    public func revoke(prefix: [UInt8], from name: String) async throws(ClientError) {
        _ = try await change("DELETE", "users/\(Self.escaped(name))/grants?prefix=\(HTTPAccess.percentEncoded(prefix))")
    }

    /// Creates or changes a user with the rules of Redis's ACL SETUSER, such as `on ~app:* +@read`.
    public func applyRules(_ rules: String, to name: String) async throws(ClientError) {
        _ = try await change("POST", "users/\(Self.escaped(name))/rules", Array(rules.utf8))
    }

    /// Creates or replaces the users of a Redis `users.acl` file, all or nothing, and returns their names.
    ///
    /// Other users stay as they are.
    public func importUsers(_ file: [UInt8]) async throws(ClientError) -> [String] {
        try await importAndDescribeUsers(file).users
    }

    package struct ImportedUsers: Codable, Sendable {
        package let users: [String]
        /// Nil if an older node answered.
        package let details: [UserDescription]?
    }

    package func importAndDescribeUsers(_ file: [UInt8]) async throws(ClientError) -> ImportedUsers {
        try await administer("POST", "users", file)
    }

    /// Creates a token, whose secret cannot be retrieved again.
    public func addToken(for name: String) async throws(ClientError) -> IssuedToken {
        try await administer("POST", "users/\(Self.escaped(name))/tokens")
    }

    /// Revokes a token.
    public func removeToken(_ id: String, of name: String) async throws(ClientError) {
        _ = try await change("DELETE", "users/\(Self.escaped(name))/tokens/\(Self.escaped(id))")
    }

    /// Reports whether clients must authenticate.
    public func authenticationStatus() async throws(ClientError) -> AuthenticationStatus {
        try await administer("GET", "auth")
    }

    /// Enables or disables authentication.
    public func setAuthentication(_ isEnabled: Bool) async throws(ClientError) -> AuthenticationStatus {
        try await administer("PUT", "auth?enabled=\(isEnabled)")
    }

    static func escaped(_ text: String) -> String { HTTPAccess.percentEncoded(Array(text.utf8)) }

    func administer<Value: Decodable>(
        _ method: String,
        _ path: String,
        _ body: [UInt8]? = nil
    ) async throws(ClientError) -> Value {
        let answer = try await change(method, path, body)
        do {
            return try JSONDecoder().decode(Value.self, from: Data(answer.body))
        } catch {
            throw .protocolViolation("unexpected JSON: \(error)")
        }
    }

    /// Tries each node in turn until one accepts the request.
    ///
    /// After a timeout, only reads are retried. A change may already have been applied, and repeating it could, for
    /// example, create a second token.
    private func change(
        _ method: String,
        _ path: String,
        _ body: [UInt8]? = nil
    ) async throws(ClientError) -> HTTPAccess.Answer {
        guard !configuration.httpEndpoints.isEmpty else { throw .noHTTPEndpoint }
        let deadline = ContinuousClock.now + configuration.requestTimeout
        var backOff = BackOff(from: .milliseconds(50), to: .milliseconds(500))
        var last: ClientError = .closed
        // A node's refusal is more informative than a later connection error.
        var refusal: ClientError?
        var needsLeader = false
        asking: repeat {
            let endpoints =
                needsLeader ? await adminEndpoints(until: deadline) : http.ordered(configuration.httpEndpoints)
            for endpoint in endpoints where ContinuousClock.now < deadline {
                // Do not start an attempt just before the deadline. If it timed out, the caller would get "outcome
                // unknown" instead of the earlier, definite refusal.
                if refusal != nil, method != "GET",
                    left(deadline) < min(configuration.requestTimeout / 10, .milliseconds(250))
                {
                    break asking
                }
                let limit = method == "GET" ? min(left(deadline), http.attemptTimeout) : left(deadline)
                do throws(ClientError) {
                    let answer = try await http.send(method, "/admin/v1/\(path)", body, to: endpoint, within: limit)
                    switch answer.status {
                    case 200..<300: return answer
                    // The request had no effect, so it can be retried.
                    case 429, 502, 503:
                        needsLeader =
                            needsLeader
                            || ["not_leader", "unavailable"].contains { HTTPAccess.message(answer).hasPrefix($0) }
                        refusal = .unavailable("\(endpoint): \(HTTPAccess.message(answer))")
                    case 504: throw ClientError.unknownOutcome("\(endpoint): \(HTTPAccess.message(answer))")
                    default: throw ClientError.httpStatus(answer.status, message: HTTPAccess.message(answer))
                    }
                } catch {
                    switch error {
                    case .cannotConnect: last = error
                    case .timedOut, .connectionLost:
                        guard method == "GET" else { throw .unknownOutcome("\(error)") }
                        last = error
                    default: throw error
                    }
                }
            }
            do {
                try await Task.sleep(for: min(backOff.next(), max(.zero, deadline - ContinuousClock.now)))
            } catch {
                throw .closed
            }
        } while ContinuousClock.now < deadline
        throw refusal ?? last
    }
}

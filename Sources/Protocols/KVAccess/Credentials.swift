import KVBase
package import KVRequests
package import KVService

/// The contents of an `authorization` header in HTTP or gRPC.
package enum Credentials: Sendable, Equatable {
    /// `Bearer …`: a token.
    case token(String)
    /// `Basic …`: a name and a password.
    case password(name: String, [UInt8])

    /// Parses the value of an `authorization` header.
    ///
    /// - Throws: `unauthenticated` unless the value has valid Basic or Bearer syntax.
    package init(authorization field: String) throws(ServiceError) {
        let parts = field.split(separator: " ", maxSplits: 1)
        switch parts.first?.lowercased() {
        case "bearer" where parts.count == 2: self = .token(String(parts[1]))
        case "basic" where parts.count == 2:
            guard let (name, password) = Self.basic(parts[1]) else {
                throw ServiceError(.unauthenticated, "the Basic credentials are malformed")
            }
            self = .password(name: name, password)
        default: throw ServiceError(.unauthenticated, "expected Basic or Bearer credentials")
        }
    }

    /// Decodes Basic credentials (RFC 7617), which are the base64 encoding of `name:password`.
    ///
    /// The first colon ends the name, so a colon within the name is written as `%3A`.
    package static func basic(_ text: some StringProtocol) -> (name: String, password: [UInt8])? {
        var urlSafe = String(text.map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
        while urlSafe.last == "=" { urlSafe.removeLast() }
        guard let bytes = Base64.decodeURLSafe(urlSafe), let colon = bytes.firstIndex(of: UInt8(ascii: ":")) else {
            return nil
        }
        return (userName(escaped: String(decoding: bytes[..<colon], as: UTF8.self)), [UInt8](bytes[(colon + 1)...]))
    }

    private static func userName(escaped name: String) -> String {
        name.utf8.contains(UInt8(ascii: "%")) ? name.replacing("%3A", with: ":").replacing("%3a", with: ":") : name
    }
}

extension Authenticator {
    /// Whether a request with this `authorization` field, or without one, must authenticate.
    ///
    /// If no login is required, credentials are ignored unless ACL rules restrict anonymous clients or the user that
    /// the field names.
    package func examines(_ field: String?) -> Bool {
        if control.isRequired { return true }
        guard control.isChecking, let field else { return false }
        return !control.isOpen || control.user(knownName(inField: field))?.rules != nil
    }

    /// The user name to log for an `authorization` field.
    ///
    /// A name that does not exist becomes `unknown`, because it may be a mistyped password.
    package func knownName(inField field: String) -> String {
        // A malformed field names no user.
        switch try? Credentials(authorization: field) {
        case .password(let name, _): knownName(name)
        case .token(let text): AccessToken(text).flatMap { control.owner(ofToken: $0.id)?.name } ?? "unknown"
        case nil: "unknown"
        }
    }

    /// Returns `name` if that user exists, and the string "unknown" otherwise.
    package func knownName(_ name: String) -> String { control.user(name) == nil ? "unknown" : name }

    /// Verifies an `authorization` header without hashing a password.
    ///
    /// Returns nil if the credentials are wrong or not cached.
    package func proven(_ field: String) -> Principal? {
        switch try? Credentials(authorization: field) {
        case .password(let name, let password): provenUser(name, password: password)
        case .token(let text): owner(ofToken: text)
        case nil: nil
        }
    }

    /// Verifies the credentials and returns their user.
    /// - Throws: `unauthenticated` or `overloaded`.
    package func prove(_ credentials: Credentials, from address: String) async throws(ServiceError) -> Principal {
        switch credentials {
        case .token(let token): try prove(token: token, from: address).get()
        case .password(let name, let password): try await prove(name, password: password, from: address)
        }
    }
}

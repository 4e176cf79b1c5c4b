import KVBase
package import KVService

/// Identifies the password that was exchanged for a console cookie or an etcd token, so that they end with it.
///
/// ACL rules change passwords without changing the user's credential version, because Redis connections stay logged in.
package struct LoginPassword: Sendable, Equatable {
    /// A slowly hashed password or an access token; removing one changes the credential version.
    package static let versioned = LoginPassword(number: 0)
    /// The rule `nopass`.
    static let unchecked = LoginPassword(number: 1)

    private let number: UInt64

    private init(number: UInt64) { self.number = number }

    /// The password of an ACL rule, given as its SHA-256.
    init(digest: [UInt8]) { number = digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }

    /// These bytes would let a client test guesses of the password, so use them only in a hash that it cannot compute or see.
    package var secretBytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: number)
        return bytes
    }
}

extension AccessControl {
    /// The passwords whose cookies and tokens are valid for a user.
    package func loginPasswords(of name: String) -> [LoginPassword] {
        guard let rules = user(name)?.rules else { return [.versioned] }
        return [.versioned]
            + (rules.acceptsAnyPassword ? [.unchecked] : rules.passwords.map(LoginPassword.init(digest:)))
    }
}

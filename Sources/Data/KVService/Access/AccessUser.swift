/// The operations allowed on the keys under a prefix.
package struct Permissions: OptionSet, Sendable, Hashable {
    /// The permission bits, which are part of the storage format.
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    /// Permission to read values, and to test whether keys exist.
    package static let read = Permissions(rawValue: 1)
    /// Permission to write and delete keys.
    package static let write = Permissions(rawValue: 2)
    /// All bits that this version knows.
    package static let all: Permissions = [.read, .write]

    /// The text form: `r`, `w` or `rw`.
    package var text: String {
        (contains(.read) ? "r" : "") + (contains(.write) ? "w" : "")
    }

    /// Reads `r`, `w`, `rw`; nil for anything else.
    package init?(_ text: some StringProtocol) {
        switch text {
        case "r": self = .read
        case "w": self = .write
        case "rw": self = .all
        default: return nil
        }
    }
}

/// Permissions for the keys that start with a prefix; the empty prefix covers all keys.
package struct AccessGrant: Sendable, Equatable {
    package var prefix: [UInt8]
    package var permissions: Permissions

    package init(_ permissions: Permissions, prefix: [UInt8]) {
        self.prefix = prefix
        self.permissions = permissions
    }
}

/// A user account as it is stored in group 0.
package struct AccessUser: Sendable, Equatable {
    /// An administrator may use all keys and all administration commands.
    ///
    /// A user with selectors is an administrator if one of them is unrestricted.
    package var isAdministrator: Bool
    /// A slow hash in crypt(5) format; empty if the user has no password.
    package var passwordHash: String
    /// A number that increases whenever the user's password or tokens change.
    ///
    /// Logins that were made with an older version become invalid.
    package var credentialVersion: UInt64
    /// The user's grants, sorted by prefix and without duplicates.
    package var grants: [AccessGrant]
    /// SHA-256 of each token's secret, by the token's id.
    package var tokens: [UInt64: [UInt8]]
    /// The user's ACL rules; nil if the other fields are enough to describe the user.
    package var rules: ACLRules?
    /// Whether the user may take backups without being an administrator.
    package var mayBackUp = false

    package init(isAdministrator: Bool, passwordHash: String, credentialVersion: UInt64 = 1, grants: [AccessGrant] = [])
    {
        self.isAdministrator = isAdministrator
        self.passwordHash = passwordHash
        self.credentialVersion = credentialVersion
        self.grants = grants
        tokens = [:]
    }
}

package enum AccessLimits {
    package static let usersMax = 1024
    package static let grantsMax = 64
    package static let tokensMax = 16
    package static let nameBytesMax = 64
    /// The longest hash that crypt(3) can return.
    package static let hashBytesMax = 384
    /// The longest password that crypt(3) accepts, without the NUL.
    package static let passwordBytesMax = 511
    package static let prefixBytesMax = 1024
    /// The size of a SHA-256.
    static let digestBytes = 32
    /// How many passwords ACL rules may give a user.
    static let passwordsMax = 64
    static let selectorsMax = 64
    static let rulesMax = 1_024
    /// The maximum length of a command rule, in bytes.
    static let commandBytesMax = 64
    /// The maximum total size of the rules in a user's selectors.
    static let ruleBytesMax = 64 << 10
    /// The maximum size of the rules in one change, which also limits an imported file.
    package static let editBytesMax = 1 << 20
    /// ACL rules may not grow the stored users beyond this size, because every change rewrites all of them.
    static let stateBytesMax = 4 << 20

    /// Why the name is invalid; nil if it is valid.
    package static func fault(ofName name: String) -> String? {
        let isPlain = name.utf8.allSatisfy { byte in
            (0x30...0x39).contains(byte) || (0x41...0x5a).contains(byte) || (0x61...0x7a).contains(byte)
                || byte == 0x2d || byte == 0x2e || byte == 0x5f || byte == 0x40 || byte == 0x3a
        }
        guard isPlain, (1...nameBytesMax).contains(name.utf8.count) else {
            return "a user name must have 1 to \(nameBytesMax) characters: letters, digits, '-', '.', '_', '@' or ':'"
        }
        return nil
    }

    /// Why the password is invalid; nil if it is valid.
    package static func fault(ofPassword password: [UInt8]) -> String? {
        guard (8...passwordBytesMax).contains(password.count) else {
            return "a password must have 8 to \(passwordBytesMax) bytes"
        }
        return password.contains(0) ? "a password must not contain a NUL byte" : nil
    }
}

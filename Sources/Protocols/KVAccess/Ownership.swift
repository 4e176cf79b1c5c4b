import KVBase
import KVDigest
import KVRequests

/// Gives each user a separate namespace for idempotency keys and session numbers.
///
/// Each key or number is hashed together with the user's name (SHA-256), so nobody can construct a collision with
/// another user. If login is off, every client is the user `default`, whose keys and numbers are logged unchanged.
package enum Ownership {
    /// The form of a user's idempotency key that is stored in the log.
    package static func token(_ token: [UInt8], of user: String) -> [UInt8] {
        user == "default" ? token : digest(of: user, token)
    }

    /// Maps a user's session number to the number that is stored in the log, which is never 0.
    package static func session(_ number: UInt64, of user: String) -> UInt64 {
        guard user != "default" else { return number }
        var bytes: [UInt8] = []
        bytes.append(littleEndian: number)
        let own = digest(of: user, bytes).prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return max(1, own >> 1)
    }

    private static func digest(of user: String, _ name: [UInt8]) -> [UInt8] {
        Digest.sha256(Array(user.utf8) + [0] + name)
    }
}

extension ShardRequest {
    /// The request with its session number mapped into the user's namespace.
    func owned(by user: String) -> ShardRequest {
        switch self {
        case .openSession(let number, let life):
            .openSession(Ownership.session(number, of: user), lifeMilliseconds: life)
        case .keepSession(let number): .keepSession(Ownership.session(number, of: user))
        case .endSession(let number): .endSession(Ownership.session(number, of: user))
        case .clear, .clearDatabases: self
        }
    }
}

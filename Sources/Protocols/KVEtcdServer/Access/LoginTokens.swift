import Glibc
import KVAccess
import KVBase
import KVDigest
import KVRequests
import KVService
import Synchronization

/// Signs and verifies the tokens of `Authenticate`, which every node accepts; thread-safe.
///
/// A token is `user:credential version:terms:HMAC`; see docs/formats/etcd.md. The first login stores the signing key in
/// a record of group 0. Backups omit that record.
final class LoginTokens: Sendable {
    struct Login {
        var user: Principal
        var password = LoginPassword.versioned
        var lifetime = TokenLifetimes.Token(endSeconds: .max)
    }

    private static let recordName = "etcd-token-key"
    /// The low bits of the terms hold the expiry, and the others the password's stamp.
    ///
    /// They share one number, because older nodes would refuse a token with another field.
    private static let expiryBits: UInt64 = 33

    let lifetimes: TokenLifetimes
    /// The time in seconds since 1970.
    private let now: @Sendable () -> UInt64
    private let cluster: (any ClusterService)?
    private let key: Mutex<[UInt8]>

    init(_ cluster: (any ClusterService)?, now: @escaping @Sendable () -> UInt64 = { UInt64(clamping: time(nil)) }) {
        (self.cluster, self.now) = (cluster, now)
        lifetimes = TokenLifetimes(cluster, now: now)
        key = Mutex(cluster == nil ? Self.randomKey() : [])
        cluster?.observe(record: Self.recordName) { [weak self] bytes in self?.key.withLock { $0 = bytes } }
    }

    /// Calls `completion` once, on any thread.
    func issue(
        for user: Principal,
        with password: LoginPassword,
        completion: @escaping @Sendable (Result<String, EtcdError>) -> Void
    ) {
        if let token = token(for: user, password) { return completion(.success(token)) }
        cluster?.change(record: Self.recordName) {
            $0.isEmpty ? Self.randomKey() : $0
        } completion: { [self] error in
            completion(
                token(for: user, password).map { .success($0) } ?? .failure(error.map { EtcdError($0) } ?? .timedOut)
            )
        }
    }

    /// Returns nil if the token is forged, or if its password is no longer among the `passwords` of its user.
    ///
    /// The caller must check the lifetime and the credential version.
    func verify(_ token: String, passwords: (_ user: String) -> [LoginPassword]) -> Login? {
        let key = key.withLock { $0 }
        let parts = token.split(separator: ":", omittingEmptySubsequences: false).dropLast()
        guard parts.count >= 3, !key.isEmpty,
            isEqualInConstantTime(Array(Self.signed(parts.joined(separator: ":"), key).utf8), Array(token.utf8)),
            let version = UInt64(parts[parts.count - 2]), let terms = UInt64(parts[parts.count - 1])
        else { return nil }
        let user = Principal(parts.dropLast(2).joined(separator: ":"), credentialVersion: version)
        let (stamp, end) = terms.quotientAndRemainder(dividingBy: 1 << Self.expiryBits)
        // An older node's token has no stamp. Extending that token could keep it alive after its password.
        guard stamp != 0 else { return Login(user: user, lifetime: .init(endSeconds: end)) }
        let lifetime = TokenLifetimes.Token(id: Self.number(Digest.sha256(Array(token.utf8))), endSeconds: end)
        return passwords(user.name).first { Self.stamp(of: $0, user, key) == stamp }
            .map { Login(user: user, password: $0, lifetime: lifetime) }
    }

    /// Returns nil if the cluster has no signing key yet.
    private func token(for user: Principal, _ password: LoginPassword) -> String? {
        let key = key.withLock { $0 }
        guard !key.isEmpty else { return nil }
        let terms = Self.stamp(of: password, user, key) << Self.expiryBits | (now() + TokenLifetimes.idleSeconds)
        return Self.signed("\(user.name):\(user.credentialVersion):\(terms)", key)
    }

    /// A nonzero number that tells a user's passwords apart, but reveals nothing about them without the key.
    private static func stamp(of password: LoginPassword, _ user: Principal, _ key: [UInt8]) -> UInt64 {
        let subject: [UInt8] = [0] + password.secretBytes + Array(user.name.utf8)
        return max(1, number(Digest.hmac(subject, key: key)) >> expiryBits)
    }

    private static func signed(_ claim: String, _ key: [UInt8]) -> String {
        "\(claim):\(Base64.encodeURLSafe(Digest.hmac(Array(claim.utf8), key: key)))"
    }

    private static func number(_ digest: [UInt8]) -> UInt64 { digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }

    private static func randomKey() -> [UInt8] { (0..<32).map { _ in .random(in: 0...255) } }
}

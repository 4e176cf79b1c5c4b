import Glibc
import KVAccess
import KVBase
import KVDigest
import KVRequests
import KVService
import Synchronization

/// Signs and verifies the tokens of `Authenticate`, which every node accepts; thread-safe.
///
/// A token is `user:credential version:expiry:HMAC`; see docs/formats/etcd.md. The first login stores the signing key in
/// a record of group 0. Backups omit that record.
final class LoginTokens: Sendable {
    struct Login {
        var user: Principal
        var password = LoginPassword.versioned
        var lifetime = TokenLifetimes.Token(endSeconds: .max)
    }

    private static let recordName = "etcd-token-key"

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
        guard parts.count >= 3, !key.isEmpty, let version = UInt64(parts[parts.count - 2]),
            let end = UInt64(parts[parts.count - 1])
        else { return nil }
        let user = Principal(parts.dropLast(2).joined(separator: ":"), credentialVersion: version)
        func isSigned(with password: LoginPassword) -> Bool {
            let expected = Self.signed(parts.joined(separator: ":"), password, key)
            return isEqualInConstantTime(Array(expected.utf8), Array(token.utf8))
        }
        guard let password = passwords(user.name).first(where: isSigned) else { return nil }
        let id = Self.number(Digest.sha256(Array(token.utf8)))
        return Login(user: user, password: password, lifetime: .init(id: id, endSeconds: end))
    }

    /// Returns nil if the cluster has no signing key yet.
    private func token(for user: Principal, _ password: LoginPassword) -> String? {
        let key = key.withLock { $0 }
        guard !key.isEmpty else { return nil }
        let end = now() + TokenLifetimes.idleSeconds
        return Self.signed("\(user.name):\(user.credentialVersion):\(end)", password, key)
    }

    private static func signed(_ claim: String, _ password: LoginPassword, _ key: [UInt8]) -> String {
        let prefix: [UInt8] = [0] + password.secretBytes
        return "\(claim):\(Base64.encodeURLSafe(Digest.hmac(prefix + claim.utf8, key: key)))"
    }

    private static func number(_ digest: [UInt8]) -> UInt64 { digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }

    private static func randomKey() -> [UInt8] { (0..<32).map { _ in .random(in: 0...255) } }
}

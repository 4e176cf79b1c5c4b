import Glibc
import KVAccess
import KVBase
import KVDigest
import KVRequests
import KVService
import Synchronization

/// Signs and verifies the tokens of `Authenticate`, which every node accepts; thread-safe.
///
/// A token is `user:credential version:expiry:HMAC`. The first login stores the signing key in a record of group 0.
/// Backups omit that record.
final class LoginTokens: Sendable {
    /// How long a token is valid.
    ///
    /// etcd extends a token with each use, so some clients never log in again. A signed token cannot be extended, so it
    /// gets a long lifetime instead.
    static let lifeSeconds: UInt64 = 24 * 3_600
    private static let recordName = "etcd-token-key"

    /// The time in seconds since 1970.
    let now: @Sendable () -> UInt64
    private let cluster: (any ClusterService)?
    private let key: Mutex<[UInt8]>

    init(_ cluster: (any ClusterService)?, now: @escaping @Sendable () -> UInt64 = { UInt64(clamping: time(nil)) }) {
        (self.cluster, self.now) = (cluster, now)
        key = Mutex(cluster == nil ? Self.randomKey() : [])
        cluster?.observe(record: Self.recordName) { [weak self] bytes in self?.key.withLock { $0 = bytes } }
    }

    /// Calls `completion` once, on any thread.
    func issue(for user: Principal, completion: @escaping @Sendable (Result<String, EtcdError>) -> Void) {
        let claim = "\(user.name):\(user.credentialVersion):\(now() + Self.lifeSeconds)"
        if let token = signed(claim) { return completion(.success(token)) }
        cluster?.change(record: Self.recordName) {
            $0.isEmpty ? Self.randomKey() : $0
        } completion: { [self] error in
            completion(signed(claim).map { .success($0) } ?? .failure(error.map { EtcdError($0) } ?? .timedOut))
        }
    }

    /// Returns nil if the token is forged; the caller must check its expiry and the credential version.
    func verify(_ token: String) -> (Principal, endSeconds: UInt64)? {
        let parts = token.split(separator: ":", omittingEmptySubsequences: false).dropLast()
        guard parts.count >= 3, let expected = signed(parts.joined(separator: ":")),
            isEqualInConstantTime(Array(expected.utf8), Array(token.utf8)),
            let version = UInt64(parts[parts.count - 2]), let end = UInt64(parts[parts.count - 1])
        else { return nil }
        return (Principal(parts.dropLast(2).joined(separator: ":"), credentialVersion: version), end)
    }

    private func signed(_ claim: String) -> String? {
        let key = key.withLock { $0 }
        return key.isEmpty ? nil : "\(claim):\(Base64.encodeURLSafe(Digest.hmac(Array(claim.utf8), key: key)))"
    }

    private static func randomKey() -> [UInt8] { (0..<32).map { _ in .random(in: 0...255) } }
}

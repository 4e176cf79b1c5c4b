import KVRequests
import KVService
import Synchronization

/// Extends the login tokens that are in use, because some clients never log in again; thread-safe.
///
/// A record of group 0 carries the extensions to the other nodes, and across restarts. No call waits for that record.
final class TokenLifetimes: Sendable {
    struct Token: Hashable {
        /// Nil if the token cannot be extended.
        var id: UInt64?
        /// The expiry without extensions, in seconds since 1970.
        var endSeconds: UInt64
    }

    /// Keeps a token in use for as long as this object lives.
    final class Hold {
        private let token: Token
        private let lifetimes: TokenLifetimes

        init(_ token: Token, _ lifetimes: TokenLifetimes) {
            (self.token, self.lifetimes) = (token, lifetimes)
            lifetimes.state.withLock { $0.holdCounts[token, default: 0] += 1 }
        }

        deinit {
            lifetimes.state.withLock { state in
                state.holdCounts[token] = state.holdCounts[token].flatMap { $0 > 1 ? $0 - 1 : nil }
            }
        }
    }

    private struct State {
        var extensions = TokenExtensions()
        var holdCounts: [Token: Int] = [:]
        var hasUnshared = false
        var sharedAt: UInt64 = 0
    }

    /// How long an unused token is valid.
    static let idleSeconds: UInt64 = 24 * 3_600
    /// The minimum time between two extensions of a token, so that short-lived clients cause no write.
    private static let extensionPauseSeconds: UInt64 = 3_600
    /// The minimum time between two writes of the record by one node.
    private static let sharingPauseSeconds: UInt64 = 60
    private static let recordName = "etcd-token-ends"

    private let cluster: (any ClusterService)?
    private let now: @Sendable () -> UInt64
    private let state = Mutex(State())

    /// `now` returns seconds since 1970.
    init(_ cluster: (any ClusterService)?, now: @escaping @Sendable () -> UInt64) {
        (self.cluster, self.now) = (cluster, now)
        cluster?.observe(record: Self.recordName) { [weak self] bytes in _ = self?.merge(bytes) }
    }

    /// Notes a use of the token, and returns false if the token has expired.
    func use(_ token: Token) -> Bool {
        let now = now()
        guard let id = token.id else { return now < token.endSeconds }
        let end = max(token.endSeconds, state.withLock { $0.extensions.end(of: id) })
        guard now < end else { return false }
        guard end - now <= Self.idleSeconds - Self.extensionPauseSeconds else { return true }
        state.withLock { state in
            state.extensions.extend(id, to: now + Self.idleSeconds)
            state.hasUnshared = true
        }
        share()
        return true
    }

    /// Extends the held tokens, and writes the record if a write was postponed or has failed.
    func tick() {
        for token in state.withLock({ Array($0.holdCounts.keys) }) { _ = use(token) }
        share()
    }

    private func share() {
        let now = now()
        let isDue = state.withLock { state in
            // If the clock has gone back, the subtraction wraps, and the previous write counts as old.
            guard state.hasUnshared, now &- state.sharedAt >= Self.sharingPauseSeconds else { return false }
            (state.hasUnshared, state.sharedAt) = (false, now)
            return true
        }
        guard isDue else { return }
        cluster?.change(record: Self.recordName) { [self] in
            merge($0).encoded
        } completion: { [self] error in
            if error != nil { state.withLock { $0.hasUnshared = true } }
        }
    }

    private func merge(_ record: [UInt8]) -> TokenExtensions {
        let (shared, now) = (TokenExtensions(decoding: record), now())
        return state.withLock { state in
            state.extensions.merge(shared, now: now)
            return state.extensions
        }
    }
}

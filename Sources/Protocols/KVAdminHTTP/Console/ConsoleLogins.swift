import FoundationEssentials
import KVAccess
import KVBase
import KVDigest
import KVRequests
import KVService
import Synchronization

/// Keeps the console's logins, and shares them with the other nodes so that any node accepts a browser's cookie.
///
/// The nodes exchange and merge their login tables at each login and logout, and every few seconds while a cookie is in
/// use. An unused console therefore costs nothing. Thread-safe.
final class ConsoleLogins: Sendable {
    private struct State {
        var table = LoginTable()
        /// The latest exchange of login tables with the other nodes, and when it began.
        var comparison: (task: Task<Void, Never>, beganAt: UInt64)?
    }

    static let service = "console-logins"
    static let lifeMilliseconds: UInt64 = 12 * 3_600_000
    /// The time between two exchanges of login tables while cookies are in use.
    private static let refreshMilliseconds: UInt64 = 5_000
    /// The minimum time between two exchanges caused by unknown cookies, because anybody can send those.
    private static let lookupMilliseconds: UInt64 = 1_000
    /// How long a request waits for an exchange; without this limit, a frozen node would delay it for much longer.
    private static let patience = Duration.milliseconds(500)
    /// Ends the secret of a login that depends on a password from ACL rules.
    ///
    /// Such a login has a second row in the table, whose key covers the password. Older nodes pass that row on.
    private static let passwordMark = ".p"

    private let cluster: (any ClusterService)?
    private let now: @Sendable () -> UInt64
    private let state = Mutex(State())

    /// `now` returns milliseconds since 1970.
    init(_ cluster: (any ClusterService)?, now: @escaping @Sendable () -> UInt64 = wallMilliseconds) {
        (self.cluster, self.now) = (cluster, now)
        cluster?.serve(Self.service) { [weak self] question, _, reply in
            guard let self else { return reply(.failure(ServiceError(.unavailable, "this node is stopping"))) }
            merge(question)
            reply(.success(state.withLock { $0.table.encoded }))
        }
    }

    /// Starts a login, and returns the secret for its cookie.
    func begin(as user: Principal, with password: LoginPassword = .versioned) async -> String {
        let random = Base64.encodeURLSafe((0..<32).map { _ in UInt8.random(in: 0...255) })
        let (secret, now) = (password == .versioned ? random : random + Self.passwordMark, now())
        var login = LoginTable.Login(
            user: user.name,
            credentialVersion: user.credentialVersion,
            expiresAt: now + Self.lifeMilliseconds
        )
        var rows = [Self.digest(secret): login]
        // No user has this name, so the second row logs nobody in, and does not count toward the user's limit.
        login.user += " password"
        if password != .versioned { rows[Self.digest(secret, password)] = login }
        state.withLock { $0.table.merge(LoginTable(rows), now: now) }
        await comparison(notOlderThan: 0).task.value
        return secret
    }

    func end(_ secret: String) async {
        state.withLock { $0.table.end(Self.digest(secret)) }
        await comparison(notOlderThan: 0).task.value
    }

    /// The user who logged in with this secret.
    ///
    /// The caller must check that the user's credentials are still current.
    func user(of secret: String) async -> Principal? {
        let digest = Self.digest(secret)
        let isKnown = state.withLock { $0.table.logins[digest] != nil }
        let (task, pause) = comparison(notOlderThan: isKnown ? Self.refreshMilliseconds : Self.lookupMilliseconds)
        // Wait for the other nodes if the table may be outdated. This node may have missed the login during a restart,
        // or the logout during a partition.
        if !isKnown || pause > 2 * Self.refreshMilliseconds { await task.value }
        let login = state.withLock { $0.table.login(digest, now: now()) }
        return login.map { Principal($0.user, credentialVersion: $0.credentialVersion) }
    }

    /// The password that was exchanged for a valid secret; nil if it is not among the user's `current` ones.
    func password(of secret: String, among current: [LoginPassword]) -> LoginPassword? {
        guard secret.hasSuffix(Self.passwordMark) else { return .versioned }
        let table = state.withLock { $0.table }
        return current.first { table.logins[Self.digest(secret, $0)] != nil }
    }

    /// Returns a recent exchange of login tables, or starts a new one.
    ///
    /// `pause` is the time since the previous exchange began.
    private func comparison(notOlderThan milliseconds: UInt64) -> (task: Task<Void, Never>, pause: UInt64) {
        let now = now()
        return state.withLock { state in
            // If the clock has gone back, the subtraction wraps, and the previous exchange counts as old.
            let pause = state.comparison.map { now &- $0.beganAt } ?? .max
            if let recent = state.comparison, pause < milliseconds { return (recent.task, pause) }
            let task = Task { await compare() }
            state.comparison = (task, now)
            return (task, pause)
        }
    }

    private func compare() async {
        guard let cluster else { return }
        let (finished, signal) = AsyncStream.makeStream(of: Void.self)
        cluster.callAll(Self.service, state.withLock { $0.table.encoded }) { [self] answers in
            // Ignore failures. They come from older or unreachable nodes, whose logins do not matter here.
            for case .success(let answer) in answers.values { merge(answer) }
            signal.finish()
        }
        let timeout = Task {
            try await Task.sleep(for: Self.patience)
            signal.finish()
        }
        for await _ in finished {}
        timeout.cancel()
    }

    private func merge(_ bytes: [UInt8]) {
        guard let table = try? LoginTable(decoding: bytes) else { return }
        state.withLock { if $0.table != table { $0.table.merge(table, now: now()) } }
    }

    private static func digest(_ secret: String, _ password: LoginPassword? = nil) -> [UInt8] {
        Digest.sha256(Array(secret.utf8) + (password?.secretBytes ?? []))
    }
}

/// The time in milliseconds since 1970.
@Sendable func wallMilliseconds() -> UInt64 { UInt64(max(0, Date().timeIntervalSince1970 * 1_000)) }

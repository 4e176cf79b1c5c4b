import KVBase
import KVDigest
package import KVRequests
package import KVService
import Synchronization

/// Hashes and verifies passwords.
///
/// Each call deliberately costs tens of milliseconds and megabytes of memory. Thread-safe.
package protocol PasswordHashing: Sendable {
    /// A freshly salted hash in the format of crypt(5); nil if hashing fails.
    func hash(_ password: [UInt8]) -> String?
    func verify(_ password: [UInt8], against hash: String) -> Bool
}

/// Verifies passwords and tokens.
///
/// Verified passwords are cached until they change, so that HTTP requests avoid the slow hash. The cache holds only
/// digests, keyed with a random secret of this process.
///
/// Uncached passwords wait in a bounded queue, and are checked one at a time. The rate limits apply again when an
/// attempt's turn comes, so parallel guesses get no more checks than sequential ones. An unknown name takes as long to
/// check as a real one. While an attacker guesses a user's password, the user can still log in from an address without
/// failures.
///
/// Tokens are long and random, so comparing their digests in constant time suffices. Thread-safe.
package final class Authenticator: Sendable {
    package struct Settings: Sendable {
        /// The maximum number of new passwords that may wait to be hashed.
        package var pendingMax = 64
        /// The maximum number of different login attempts that may wait.
        package var waitingMax = 8 * AccessLimits.usersMax
        /// The part of `waitingMax` that one address may use; all users may be behind one load balancer.
        package var waitingPerAddressMax = AccessLimits.usersMax
        /// The capacity of the cache of verified credentials.
        package var provenMax = 4_096
        /// The failures allowed for an address or a name before the rate limit applies.
        package var failuresMax = 10
        /// The time after which one failure is forgotten, in nanoseconds.
        package var failureInterval: UInt64 = 2_000_000_000
        /// Multiplies a user name's failure limit for logins that come from addresses without recent failures.
        ///
        /// An attacker therefore needs at least this many addresses to lock a user out.
        package var newcomerFactor = 10

        package init() {}
    }

    private typealias Completion = @Sendable (Result<Principal, ServiceError>) -> Void

    private struct State {
        var proven: Set<[UInt8]> = []
        var order: [[UInt8]] = []
        var limiter: AttemptLimiter
        /// Counts failed logins per user name, but only from addresses that had no earlier failures.
        var newcomers: AttemptLimiter
        var pending = 0
        /// Digests of recently refused credentials.
        ///
        /// Clients retry the same credentials automatically, and such a retry does not count as a new guess.
        var refused: Set<[UInt8]> = []
        /// While this queue is not empty, exactly one job on the pool works on it.
        var queue: LoginQueue<Completion>

        /// Whether the rate limits allow this address to try this name.
        func mayTry(_ keys: AttemptKeys, now: UInt64) -> Bool {
            guard limiter.mayTry(keys.address, now: now) else { return false }
            guard let name = keys.name, !limiter.mayTry(name, now: now) else { return true }
            return limiter.isClean(keys.address, now: now) && newcomers.mayTry(name, now: now)
        }

        mutating func fail(_ keys: AttemptKeys, now: UInt64) {
            if let name = keys.name {
                if limiter.isClean(keys.address, now: now) { newcomers.fail(name, now: now) }
                limiter.fail(name, now: now)
            }
            limiter.fail(keys.address, now: now)
        }

        mutating func remember(_ digest: [UInt8], isRight: Bool, countMax: Int) {
            guard isRight else {
                if refused.count >= countMax { refused = [] }
                refused.insert(digest)
                return
            }
            guard proven.insert(digest).inserted else { return }
            order.append(digest)
            guard order.count > countMax else { return }
            for old in order.prefix(countMax / 2) { proven.remove(old) }
            order.removeFirst(countMax / 2)
        }
    }

    /// The address and the name under which an attempt's failure is counted.
    private struct AttemptKeys {
        let address: String
        let name: String?

        init(address: String, name: String?) {
            self.address = "a:\(address)"
            self.name = name.map { "n:\($0)" }
        }
    }

    package let control: AccessControl
    private let hasher: any PasswordHashing
    private let pool: @Sendable (@escaping @Sendable () -> Void) -> Void
    private let now: @Sendable () -> UInt64
    private let key: [UInt8]
    private let settings: Settings
    private let state: Mutex<State>
    /// A dummy hash, so that checking an unknown user takes as long as checking a real one.
    ///
    /// It is created lazily on the pool.
    private let decoy = Mutex<String?>(nil)

    /// Creates an authenticator for the users in `control`.
    ///
    /// `pool` runs a job on a thread that may block. `now` is a monotonic clock in nanoseconds, and `key` is 32 random
    /// bytes.
    package init(
        _ control: AccessControl,
        hasher: any PasswordHashing,
        settings: Settings = Settings(),
        key: [UInt8],
        now: @escaping @Sendable () -> UInt64,
        pool: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void
    ) {
        self.control = control
        self.hasher = hasher
        self.settings = settings
        self.key = key
        self.now = now
        self.pool = pool
        let limits = AttemptLimiter.Settings(burst: settings.failuresMax, interval: settings.failureInterval)
        let factor = max(1, settings.newcomerFactor)
        let newcomers = AttemptLimiter.Settings(
            burst: settings.failuresMax * factor,
            interval: settings.failureInterval / UInt64(factor)
        )
        let queue = LoginQueue<Completion>(
            attemptsMax: settings.waitingMax,
            attemptsPerOriginMax: settings.waitingPerAddressMax
        )
        state = Mutex(State(limiter: AttemptLimiter(limits), newcomers: AttemptLimiter(newcomers), queue: queue))
    }

    /// The error does not reveal whether the name or the password was wrong.
    static let refusal = ServiceError(.unauthenticated, "the user name or the password is wrong")
    private static let throttled = ServiceError(.overloaded, "too many attempts to authenticate; wait a few seconds")

    /// The login error to return while this node has not received the user table; nil once it has.
    ///
    /// Reporting a wrong password instead would mislead people, and their retries would lock them out.
    private var ignorance: ServiceError? {
        guard control.isRequired, !control.hasUsers else { return nil }
        return ServiceError(
            .unavailable,
            "this node does not know any users yet: a new cluster waits until all its founders have connected, and then"
                + " creates its first user from auth.bootstrap_file. Any other cluster waits for a majority"
        )
    }

    /// Verifies a user's password.
    ///
    /// A failed attempt counts toward the rate limit of `address`. `completion` is called once, either immediately or
    /// later on the pool.
    package func prove(
        _ name: String,
        password: [UInt8],
        from address: String,
        completion: @escaping @Sendable (Result<Principal, ServiceError>) -> Void
    ) {
        guard password.count <= AccessLimits.passwordBytesMax, name.utf8.count <= AccessLimits.nameBytesMax else {
            return completion(.failure(Self.refusal))
        }
        if let ignorance { return completion(.failure(ignorance)) }
        // If a protocol has only passwords, clients send their token as the password.
        if password.starts(with: AccessToken.beginning) {
            let result = prove(token: String(decoding: password, as: UTF8.self), from: address)
            if case .success(let principal) = result, !principal.answers(to: name) {
                return completion(.failure(Self.refusal))
            }
            return completion(result)
        }
        let attempt = LoginAttempt(origin: AttemptLimiter.origin(of: address), name: name, password: password)
        if let result = resultWithoutCheck(attempt) { return completion(result) }
        let (wasIdle, isQueued) = state.withLock { ($0.queue.first == nil, $0.queue.add(attempt, completion)) }
        guard isQueued else { return completion(.failure(Self.throttled)) }
        if wasIdle { pool { [self] in answerFirstAttempt() } }
    }

    /// The token's owner; nil if the token is invalid.
    func owner(ofToken text: String) -> Principal? {
        guard let token = AccessToken(text), let owner = control.owner(ofToken: token.id), owner.user.isOn,
            isEqualInConstantTime(token.digest, owner.digest)
        else { return nil }
        return Principal(owner.name, owner.user)
    }

    /// Verifies credentials from memory only, without a slow hash and without counting an attempt.
    func provenUser(_ name: String, password: [UInt8]) -> Principal? {
        if password.starts(with: AccessToken.beginning) {
            let owner = owner(ofToken: String(decoding: password, as: UTF8.self))
            return owner?.answers(to: name) == true ? owner : nil
        }
        guard let user = control.user(name) else { return nil }
        if acceptsAnyPassword(name, user) { return Principal(name, user) }
        let digest = digest(name, password, user.credentials)
        return state.withLock { $0.proven.contains(digest) } ? Principal(name, user) : nil
    }

    /// Identifies the password in credentials that have just been verified.
    /// - Throws: `unauthenticated` if the password has been removed since.
    package func loginPassword(in credentials: Credentials) throws(ServiceError) -> LoginPassword {
        guard case .password(let name, let password) = credentials, !password.starts(with: AccessToken.beginning) else {
            return .versioned
        }
        guard let user = control.user(name) else { throw Self.refusal }
        if acceptsAnyPassword(name, user) { return .unchecked }
        let ruleDigest = Digest.sha256(password)
        if user.rules?.passwords.contains(ruleDigest) == true { return LoginPassword(digest: ruleDigest) }
        let digest = digest(name, password, user.credentials)
        guard state.withLock({ $0.proven.contains(digest) }) else { throw Self.refusal }
        return .versioned
    }

    /// Verifies a token and returns its owner.
    package func prove(token text: String, from address: String) -> Result<Principal, ServiceError> {
        // Valid tokens bypass the rate limit, because 256 bits cannot be guessed and clients may share an address.
        if let owner = owner(ofToken: text) { return .success(owner) }
        if let ignorance { return .failure(ignorance) }
        let keys = AttemptKeys(address: AttemptLimiter.origin(of: address), name: nil)
        return state.withLock { state in
            guard state.mayTry(keys, now: now()) else {
                return .failure(Self.throttled)
            }
            state.fail(keys, now: now())
            return .failure(ServiceError(.unauthenticated, "the token is invalid"))
        }
    }

    /// Hashes a new password on the pool; `completion` is called once, on the pool or on this thread.
    package func hash(_ password: [UInt8], completion: @escaping @Sendable (Result<String, ServiceError>) -> Void) {
        if let fault = AccessLimits.fault(ofPassword: password) {
            return completion(.failure(ServiceError(.badRequest, fault)))
        }
        let hasRoom = state.withLock { state in
            guard state.pending < settings.pendingMax else { return false }
            state.pending += 1
            return true
        }
        guard hasRoom else {
            return completion(.failure(ServiceError(.overloaded, "too many passwords are being hashed; try again")))
        }
        pool { [self] in
            let made = hasher.hash(password)
            state.withLock { $0.pending -= 1 }
            let failure = ServiceError(.internalError, "this system's crypt(3) could not hash the password")
            completion(made.map { .success($0) } ?? .failure(failure))
        }
    }

    /// The result of an attempt that is cached or throttled; nil if its password must be checked.
    private func resultWithoutCheck(_ attempt: LoginAttempt) -> Result<Principal, ServiceError>? {
        let (name, user) = (attempt.name, control.user(attempt.name))
        if let user, acceptsAnyPassword(name, user) { return .success(Principal(name, user)) }
        let digest = digest(name, attempt.password, user?.credentials ?? [])
        return state.withLock { state -> Result<Principal, ServiceError>? in
            if let user, state.proven.contains(digest) { return .success(Principal(name, user)) }
            if state.refused.contains(digest) { return .failure(Self.refusal) }
            let keys = AttemptKeys(address: attempt.origin, name: name)
            return state.mayTry(keys, now: now()) ? nil : .failure(Self.throttled)
        }
    }

    /// Runs on the pool; each attempt is a job of its own, so that the pool's other jobs need not wait for a crowd.
    private func answerFirstAttempt() {
        guard let attempt = state.withLock({ $0.queue.first }) else { return }
        let known = resultWithoutCheck(attempt)
        guard let result = known ?? checkedResult(attempt) else { return pool { [self] in answerFirstAttempt() } }
        let (waiters, hasMore) = state.withLock {
            ($0.queue.removeFirst(endsTurn: known == nil), $0.queue.first != nil)
        }
        for waiter in waiters { waiter(result) }
        if hasMore { pool { [self] in answerFirstAttempt() } }
    }

    /// Checks a password and records the outcome; nil if the user's credentials changed during the check.
    private func checkedResult(_ attempt: LoginAttempt) -> Result<Principal, ServiceError>? {
        let (name, user) = (attempt.name, control.user(attempt.name))
        let isRight = check(attempt.password, user)
        let after = control.user(name)
        guard after?.credentials == user?.credentials else { return nil }
        let digest = digest(name, attempt.password, user?.credentials ?? [])
        state.withLock { state in
            state.remember(digest, isRight: isRight, countMax: settings.provenMax)
            if !isRight { state.fail(AttemptKeys(address: attempt.origin, name: name), now: now()) }
        }
        guard isRight, let after else { return .failure(Self.refusal) }
        return .success(Principal(name, after))
    }

    /// Whether the user has the rule `nopass`.
    ///
    /// A node that requires logins ignores this rule for the user `default`, whose rules may have been written before
    /// logins became required.
    private func acceptsAnyPassword(_ name: String, _ user: AccessUser) -> Bool {
        guard let rules = user.rules, rules.isOn, rules.acceptsAnyPassword else { return false }
        return name != AccessUser.defaultName || !control.isRequired
    }

    /// Checks a password on the pool.
    ///
    /// SHA-256 passwords are cheap to check, but take this path too, so that the rate limit applies to guessing them.
    private func check(_ password: [UInt8], _ user: AccessUser?) -> Bool {
        if let user, user.isOn {
            let digest = Digest.sha256(password)
            if user.rules?.passwords.contains(where: { isEqualInConstantTime($0, digest) }) == true { return true }
            if !user.passwordHash.isEmpty { return hasher.verify(password, against: user.passwordHash) }
        }
        let stand = decoy.withLock { $0 } ?? hasher.hash(key.map { $0 | 1 }) ?? ""
        decoy.withLock { $0 = stand }
        _ = hasher.verify(password, against: stand)
        return false
    }

    /// Computes the cache key for credentials.
    ///
    /// The key covers the stored credentials, so changing them invalidates the cache entry.
    private func digest(_ name: String, _ password: [UInt8], _ credentials: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(lengthPrefixed: credentials)
        bytes.append(lengthPrefixed: Array(name.utf8))
        bytes += password
        return Digest.hmac(bytes, key: key)
    }
}

extension AccessUser {
    /// The stored data that determines whether a password is accepted.
    fileprivate var credentials: [UInt8] {
        guard let rules else { return Array(passwordHash.utf8) }
        return Array(passwordHash.utf8) + [0, rules.isOn ? 1 : 0] + Array(rules.passwords.joined())
    }
}

extension Principal {
    /// Whether `name` is a valid login name for this user's token.
    ///
    /// The name `default` is always accepted, because clients send it if they have no user name.
    fileprivate func answers(to name: String) -> Bool { name == "default" || name == self.name }
}

extension Authenticator {
    /// Verifies a user's password.
    /// - Throws: `unauthenticated` or `overloaded`.
    package func prove(_ name: String, password: [UInt8], from address: String) async throws(ServiceError) -> Principal
    {
        try await withCheckedContinuation { continuation in
            prove(name, password: password, from: address) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Makes the slow hash of a new password.
    /// - Throws: `badRequest`, `overloaded` or `internalError`.
    package func hash(_ password: [UInt8]) async throws(ServiceError) -> String {
        try await withCheckedContinuation { continuation in
            hash(password) { continuation.resume(returning: $0) }
        }.get()
    }
}

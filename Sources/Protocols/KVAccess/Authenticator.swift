import KVBase
import KVDigest
package import KVRequests
package import KVService
import Synchronization

/// Hashes passwords slowly, and tells whether one is that of a hash.
///
/// Any thread; takes tens of milliseconds and megabytes on purpose.
package protocol PasswordHashing: Sendable {
    /// A new hash with a salt of its own, in the form of crypt(5); nil where the system cannot.
    func hash(_ password: [UInt8]) -> String?
    /// Whether a hash was made of this password.
    func verify(_ password: [UInt8], against hash: String) -> Bool
}

/// Finds out whether clients are who they say.
///
/// 1. A name and password that were proven before, and have not changed since, are in a cache: no slow hash for each HTTP request.
///    The cache holds keyed digests, by a key that this process drew.
/// 2. Else, where the address and the name have not failed too often, the slow hash is computed on a pool, of which a bounded
///    number waits. A name that does not exist costs the same time. Who guesses a name does not count against addresses without a failure.
/// 3. A token's secret is long and random: its digest is compared, in constant time.
///
/// Any thread.
package final class Authenticator: Sendable {
    /// What bounds it.
    package struct Settings: Sendable {
        /// How many slow hashes may wait or run at once.
        package var pendingMax = 64
        /// How many proven credentials are remembered.
        package var provenMax = 4_096
        /// How many failures of an address or a name are free.
        package var failuresMax = 10
        /// After how long one more is, in nanoseconds.
        package var failureInterval: UInt64 = 2_000_000_000
        /// How many times as many failures of a name are free for addresses that have none of their own.
        ///
        /// Who guesses a name from one address keeps nobody else out; it takes as many addresses as this.
        package var newcomerFactor = 10

        /// Settings with the defaults.
        package init() {}
    }

    private typealias Completion = @Sendable (Result<Principal, ServiceError>) -> Void

    private struct State {
        var proven: Set<[UInt8]> = []
        var order: [[UInt8]] = []
        var limiter: AttemptLimiter
        /// The failures of a name by addresses that had none of their own.
        var newcomers: AttemptLimiter
        var pending = 0
        /// What was wrong lately: to say it again tells a guesser nothing new, and clients do by themselves.
        var refused: Set<[UInt8]> = []
        /// What is being looked at now, and who else waits for the outcome.
        var underWay: [[UInt8]: [Completion]] = [:]

        /// Whether the address may try, and to be that name.
        func mayTry(_ keys: AttemptKeys, now: UInt64) -> Bool {
            guard limiter.mayTry(keys.address, now: now) else { return false }
            guard let name = keys.name, !limiter.mayTry(name, now: now) else { return true }
            return limiter.isClean(keys.address, now: now) && newcomers.mayTry(name, now: now)
        }

        /// Counts a failure.
        mutating func fail(_ keys: AttemptKeys, now: UInt64) {
            if let name = keys.name {
                if limiter.isClean(keys.address, now: now) { newcomers.fail(name, now: now) }
                limiter.fail(name, now: now)
            }
            limiter.fail(keys.address, now: now)
        }

        /// Takes back one that was no failure.
        mutating func forgive(_ keys: AttemptKeys, now: UInt64) {
            limiter.forgive(keys.address, now: now)
            guard let name = keys.name else { return }
            limiter.forgive(name, now: now)
            if limiter.isClean(keys.address, now: now) { newcomers.forgive(name, now: now) }
        }
    }

    /// Who tries to be whom, as failures are counted.
    private struct AttemptKeys {
        let address: String
        let name: String?

        init(address: String, name: String?) {
            self.address = "a:\(address)"
            self.name = name.map { "n:\($0)" }
        }
    }

    /// The users.
    package let control: AccessControl
    private let hasher: any PasswordHashing
    private let pool: @Sendable (@escaping @Sendable () -> Void) -> Void
    private let now: @Sendable () -> UInt64
    private let key: [UInt8]
    private let settings: Settings
    private let state: Mutex<State>
    /// What is compared where there is nobody of that name; made when it is first needed, on the pool.
    private let decoy = Mutex<String?>(nil)

    /// An authenticator over these users.
    ///
    /// `pool` runs a job on a thread that may take its time; `now` is a monotonic clock in nanoseconds; `key` is 32 random bytes.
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
        state = Mutex(State(limiter: AttemptLimiter(limits), newcomers: AttemptLimiter(newcomers)))
    }

    /// What a client hears where a name or a password is wrong: never which of them.
    static let refusal = ServiceError(.unauthenticated, "the user name or the password is wrong")

    /// Why nobody can be proven yet; nil where this node has heard of users.
    ///
    /// Called a wrong password, it would have people change a right one, and lock them out for trying.
    private var ignorance: ServiceError? {
        guard control.isRequired, !control.hasUsers else { return nil }
        return ServiceError(
            .unavailable,
            "this node does not know any users yet: wait until a majority of the cluster is connected. A new cluster creates its first"
                + " user from auth.bootstrap_file"
        )
    }

    /// Proves a name by its password.
    ///
    /// `completion` is called once: at once on this thread, or later on the pool's. `address` is who counts the failures.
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
        // Clients of protocols that know passwords alone send a token as one, under its owner's name or none.
        if password.starts(with: AccessToken.beginning) {
            let result = prove(token: String(decoding: password, as: UTF8.self), from: address)
            if case .success(let principal) = result, !principal.answers(to: name) {
                return completion(.failure(Self.refusal))
            }
            return completion(result)
        }
        let user = control.user(name)
        let digest = digest(name, password, user?.passwordHash ?? "")
        let keys = AttemptKeys(address: AttemptLimiter.origin(of: address), name: name)
        let isProven = state.withLock { user != nil && $0.proven.contains(digest) }
        if isProven, let user { return completion(.success(Principal(name, user))) }
        if state.withLock({ $0.refused.contains(digest) }) { return completion(.failure(Self.refusal)) }
        switch reserve(keys, digest, completion) {
        case .joined: return
        case .refused:
            return completion(
                .failure(ServiceError(.overloaded, "too many attempts to authenticate; wait a few seconds"))
            )
        case .reserved: break
        }
        pool { [self] in
            let isRight = check(password, user)
            // The user may have changed meanwhile.
            let after = control.user(name)
            let isGood = isRight && after != nil && after?.passwordHash == user?.passwordHash
            let others = settle(keys, digest, isProven: isGood)
            let result: Result<Principal, ServiceError> =
                if isGood, let after { .success(Principal(name, after)) } else { .failure(Self.refusal) }
            completion(result)
            for other in others { other(result) }
        }
    }

    /// Who has a token; nil where it is nobody's.
    func owner(ofToken text: String) -> Principal? {
        guard let token = AccessToken(text), let owner = control.owner(ofToken: token.id),
            isEqualInConstantTime(token.digest, owner.digest)
        else { return nil }
        return Principal(owner.name, owner.user)
    }

    /// Who has this name and password where both were proven before and have not changed since: no slow hash, and no attempt.
    func provenUser(_ name: String, password: [UInt8]) -> Principal? {
        if password.starts(with: AccessToken.beginning) {
            let owner = owner(ofToken: String(decoding: password, as: UTF8.self))
            return owner?.answers(to: name) == true ? owner : nil
        }
        guard let user = control.user(name) else { return nil }
        let digest = digest(name, password, user.passwordHash)
        return state.withLock { $0.proven.contains(digest) } ? Principal(name, user) : nil
    }

    /// Proves who has a token.
    package func prove(token text: String, from address: String) -> Result<Principal, ServiceError> {
        // A right one is never made to wait for the failures of others behind the same address, and nobody guesses 256 bits.
        if let owner = owner(ofToken: text) { return .success(owner) }
        if let ignorance { return .failure(ignorance) }
        let keys = AttemptKeys(address: AttemptLimiter.origin(of: address), name: nil)
        return state.withLock { state in
            guard state.mayTry(keys, now: now()) else {
                return .failure(ServiceError(.overloaded, "too many attempts to authenticate; wait a few seconds"))
            }
            state.fail(keys, now: now())
            return .failure(ServiceError(.unauthenticated, "the token is invalid"))
        }
    }

    /// Makes the slow hash of a new password on the pool; `completion` is called once, there or here.
    package func hash(_ password: [UInt8], completion: @escaping @Sendable (Result<String, ServiceError>) -> Void) {
        if let fault = AccessLimits.fault(ofPassword: password) {
            return completion(.failure(ServiceError(.badRequest, fault)))
        }
        guard case .reserved = reserve(nil) else {
            return completion(.failure(ServiceError(.overloaded, "too many passwords are being hashed; try again")))
        }
        pool { [self] in
            let made = hasher.hash(password)
            state.withLock { $0.pending -= 1 }
            let failure = ServiceError(.internalError, "this system's crypt(3) could not hash the password")
            completion(made.map { .success($0) } ?? .failure(failure))
        }
    }

    private enum Reservation {
        case reserved
        case joined
        case refused
    }

    /// Takes a place for a slow hash; or has `completion` wait for one that is under way with the same name and password: a client that comes back
    /// with all its connections at once says the same on each, and that is one attempt.
    private func reserve(_ keys: AttemptKeys?, _ digest: [UInt8]? = nil, _ completion: Completion? = nil) -> Reservation
    {
        state.withLock { state in
            if let digest, let completion, state.underWay[digest]?.append(completion) != nil { return .joined }
            let now = now()
            guard state.pending < settings.pendingMax, keys.map({ state.mayTry($0, now: now) }) ?? true else {
                return .refused
            }
            state.pending += 1
            // Counted before it is known, or many tries at once would all pass.
            if let keys { state.fail(keys, now: now) }
            if let digest { state.underWay[digest] = [] }
            return .reserved
        }
    }

    /// An attempt is over; returns who else waits for its outcome.
    private func settle(_ keys: AttemptKeys, _ digest: [UInt8], isProven: Bool) -> [Completion] {
        state.withLock { state in
            state.pending -= 1
            let others = state.underWay.removeValue(forKey: digest) ?? []
            guard isProven else {
                if state.refused.count >= settings.provenMax { state.refused = [] }
                state.refused.insert(digest)
                return others
            }
            state.forgive(keys, now: now())
            guard state.proven.insert(digest).inserted else { return others }
            state.order.append(digest)
            guard state.order.count > settings.provenMax else { return others }
            for old in state.order.prefix(settings.provenMax / 2) { state.proven.remove(old) }
            state.order.removeFirst(settings.provenMax / 2)
            return others
        }
    }

    private func check(_ password: [UInt8], _ user: AccessUser?) -> Bool {
        if let user, !user.passwordHash.isEmpty { return hasher.verify(password, against: user.passwordHash) }
        let stand = decoy.withLock { $0 } ?? hasher.hash(key.map { $0 | 1 }) ?? ""
        decoy.withLock { $0 = stand }
        _ = hasher.verify(password, against: stand)
        return false
    }

    /// What stands for a name and a password, as long as the user's password is the one with this hash.
    private func digest(_ name: String, _ password: [UInt8], _ hash: String) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(lengthPrefixed: Array(hash.utf8))
        bytes.append(lengthPrefixed: Array(name.utf8))
        bytes += password
        return Digest.hmac(bytes, key: key)
    }
}

extension Principal {
    /// Whether a client with this one's token may call itself so; `default` is what those say that have no name to send.
    fileprivate func answers(to name: String) -> Bool { name == "default" || name == self.name }
}

extension Authenticator {
    /// Proves a name by its password.
    /// - Throws: `unauthenticated`, or `overloaded`.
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

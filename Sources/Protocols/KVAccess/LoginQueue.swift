/// A name and a password from one address.
struct LoginAttempt: Hashable {
    /// The address, as `AttemptLimiter.origin` groups it.
    let origin: String
    let name: String
    let password: [UInt8]
}

/// The logins that wait for their password to be checked.
///
/// Addresses take turns, so a crowd at one address delays another address by only one check. Equal attempts share one
/// place, because a client may open many connections together.
struct LoginQueue<Waiter> {
    private let attemptsMax: Int
    private let attemptsPerOriginMax: Int
    private var waiters: [LoginAttempt: [Waiter]] = [:]
    /// The attempts of each address, oldest first; no list is empty.
    private var attempts: [String: [LoginAttempt]] = [:]
    /// The keys of `attempts`, in the order of their turns.
    private var turns: [String] = []

    init(attemptsMax: Int, attemptsPerOriginMax: Int) {
        (self.attemptsMax, self.attemptsPerOriginMax) = (attemptsMax, attemptsPerOriginMax)
    }

    /// The attempt to check next; it stays first until `removeFirst`.
    var first: LoginAttempt? { turns.first.flatMap { attempts[$0]?.first } }

    /// Returns false if there is no room.
    mutating func add(_ attempt: LoginAttempt, _ waiter: Waiter) -> Bool {
        if waiters[attempt]?.append(waiter) != nil { return true }
        let count = attempts[attempt.origin]?.count ?? 0
        guard waiters.count < attemptsMax, count < attemptsPerOriginMax else { return false }
        if count == 0 { turns.append(attempt.origin) }
        attempts[attempt.origin, default: []].append(attempt)
        waiters[attempt] = [waiter]
        return true
    }

    /// Removes the first attempt, and returns its waiters.
    ///
    /// If `endsTurn` is false, the same address goes next. A throttled address thus frees all its places in one turn.
    mutating func removeFirst(endsTurn: Bool) -> [Waiter] {
        guard let first else { return [] }
        attempts[first.origin]?.removeFirst()
        if attempts[first.origin]?.isEmpty == true {
            attempts[turns.removeFirst()] = nil
        } else if endsTurn {
            turns.append(turns.removeFirst())
        }
        return waiters.removeValue(forKey: first) ?? []
    }
}

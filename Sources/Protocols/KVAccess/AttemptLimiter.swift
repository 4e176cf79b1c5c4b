/// Rate-limits failed logins by address and by user name.
///
/// After `burst` failures, only one attempt is allowed per interval. The table is bounded, and evicts its oldest
/// entries first. Cached credentials are checked before this limiter, so an attacker cannot lock out a user who has
/// recently logged in.
struct AttemptLimiter {
    struct Settings: Sendable {
        /// The number of failures allowed before the rate limit applies.
        var burst = 10
        /// The time after which one failure is forgotten, in nanoseconds.
        var interval: UInt64 = 2_000_000_000
        /// The maximum number of addresses and user names to track.
        var entriesMax = 8_192
    }

    private struct Failures {
        /// The number of failures at the time `since`.
        var count: Int
        var since: UInt64
    }

    private let settings: Settings
    private var failures: [String: Failures] = [:]

    init(_ settings: Settings) { self.settings = settings }

    /// Returns the rate-limiting key for an address.
    ///
    /// IPv6 addresses are grouped by their /64 prefix, because one host can own a whole /64.
    static func origin(of address: String) -> String {
        guard address.contains(":"), !address.contains(".") else { return address }
        let before = address.split(separator: "::", maxSplits: 1, omittingEmptySubsequences: false)[0]
        let groups = before.split(separator: ":").prefix(4)
        return (groups + Array(repeating: "0", count: 4 - groups.count)).joined(separator: ":")
    }

    func mayTry(_ key: String, now: UInt64) -> Bool { count(key, now) < settings.burst }

    /// Whether the key has no recent failures.
    func isClean(_ key: String, now: UInt64) -> Bool { count(key, now) == 0 }

    mutating func fail(_ key: String, now: UInt64) {
        if failures[key] == nil, failures.count >= settings.entriesMax { forget(now) }
        failures[key] = Failures(count: count(key, now) + 1, since: now)
    }

    /// How many addresses and names are remembered.
    var entryCount: Int { failures.count }

    private func count(_ key: String, _ now: UInt64) -> Int {
        guard let known = failures[key] else { return 0 }
        let passed = now > known.since ? (now - known.since) / settings.interval : 0
        return max(0, known.count - Int(clamping: passed))
    }

    /// Evicts expired entries; if the table is still full, also evicts the older half of the remaining entries.
    private mutating func forget(_ now: UInt64) {
        failures = failures.filter { count($0.key, now) > 0 }
        guard failures.count >= settings.entriesMax else { return }
        let times = failures.values.map(\.since).sorted()
        let middle = times[times.count / 2]
        failures = failures.filter { $0.value.since > middle }
    }
}

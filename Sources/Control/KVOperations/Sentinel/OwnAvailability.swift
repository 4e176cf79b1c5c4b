import KVService

/// Decides whether sentinels may send clients to this node, and when the node must disconnect its clients.
///
/// Most clients ask a sentinel again only after their connection has closed. An unavailable node therefore closes its
/// connections, but only after the other sentinels have had time to name another node.
struct OwnAvailability {
    struct Health {
        var isReady = false
        /// Whether requests fail on this node because it reaches no leader; a node that only lags still forwards them.
        var lacksLeader = false
        var isDrained = false
        var isStandby = false
        var isStopping = false
    }

    /// How long the other sentinels get to act on a notice before this node dismisses its clients.
    private static let headStartNanoseconds: UInt64 = 100_000_000
    private static let repeatNanoseconds: UInt64 = 1_000_000_000

    private(set) var availability = Availability.down
    private let patienceNanoseconds: UInt64
    private var unreadySince: UInt64?
    private var leaderlessSince: UInt64?
    private var drainedSince: UInt64?
    private var cutOffDismissedAt: UInt64?
    private var hasDismissedForDrain = false
    /// Whether clients may have been sent here since this node last dismissed them because it is a standby node.
    private var wasEligible = false
    private var standbySince: UInt64?

    init(patienceNanoseconds: UInt64) { self.patienceNanoseconds = patienceNanoseconds }

    mutating func note(_ health: Health, now: UInt64) {
        unreadySince = health.isReady ? nil : unreadySince ?? now
        leaderlessSince = health.lacksLeader && !health.isStopping ? leaderlessSince ?? now : nil
        drainedSince = health.isDrained ? drainedSince ?? now : nil
        standbySince = health.isStandby ? standbySince ?? now : nil
        if health.isReady, !health.isStandby { wasEligible = true }
        if leaderlessSince == nil { cutOffDismissedAt = nil }
        if drainedSince == nil { hasDismissedForDrain = false }
        if health.isStopping {
            availability = .down
        } else if health.isDrained {
            availability = .drained
        } else if let unreadySince {
            availability = availability.isUsable && now < unreadySince + patienceNanoseconds ? .unsure : .down
        } else {
            availability = .ready
        }
    }

    /// The dismissal that is due, if any.
    ///
    /// A drained node still works, so it dismisses its clients only once, and only if another node can take them. So
    /// does a node that a switch of sites has put into the standby.
    mutating func takeDismissal(knowsMaster: Bool, now: UInt64) -> ClientDismissal? {
        if let leaderlessSince, now >= leaderlessSince + patienceNanoseconds + Self.headStartNanoseconds {
            if let cutOffDismissedAt, now < cutOffDismissedAt + Self.repeatNanoseconds { return nil }
            defer { cutOffDismissedAt = now }
            return cutOffDismissedAt == nil ? .cutOff : .stillCutOff
        }
        if let standbySince, now >= standbySince + patienceNanoseconds, knowsMaster, wasEligible {
            wasEligible = false
            return .drained
        }
        guard let drainedSince, now >= drainedSince + patienceNanoseconds, knowsMaster, !hasDismissedForDrain else {
            return nil
        }
        hasDismissedForDrain = true
        return .drained
    }
}

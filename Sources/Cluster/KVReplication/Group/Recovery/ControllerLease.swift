/// Limits how long a node trusts its copy of group 0's state.
///
/// This makes an isolated node's replicas stop serving before a recovery replaces them. The node renews the lease with
/// a read barrier on group 0. See docs/design/placement.md.
package struct ControllerLease: Sendable {
    /// The duration of the lease, counted from when the node requested the read barrier.
    package static let nanoseconds: UInt64 = 15_000_000_000
    private static let renewalNanoseconds = nanoseconds / 3
    private static let retryNanoseconds: UInt64 = 20_000_000
    /// If more than this time passes between two ticks, the process is assumed to have been paused.
    private static let pauseNanoseconds: UInt64 = 3_000_000_000

    /// Whether the lease is renewed and checked.
    ///
    /// It is needed only if a group could be recovered without this node's knowledge.
    package var isRequired = false
    private var validUntil: UInt64 = 0
    private var renewalDue: UInt64 = 0
    private var lastTick: UInt64?
    private var distrustsPeersUntil: UInt64 = 0

    /// Creates a lease that has already expired.
    package init() {}

    /// Called on each tick; returns whether the node must now renew the lease with a read barrier.
    package mutating func tick(now: UInt64) -> Bool {
        if wasPaused(now: now) { distrustsPeersUntil = now + Self.pauseNanoseconds }
        lastTick = now
        guard isRequired, now >= renewalDue else { return false }
        renewalDue = .max
        return true
    }

    /// Renews the lease if the read barrier on group 0 succeeded, and schedules the next attempt.
    package mutating func barrierEnded(askedAt: UInt64, hasPassed: Bool) {
        if hasPassed { validUntil = askedAt + Self.nanoseconds }
        renewalDue = askedAt + (hasPassed ? Self.renewalNanoseconds : Self.retryNanoseconds)
    }

    /// Whether a replica may serve requests.
    ///
    /// Even with an expired lease, it may serve if all replicas of its group respond. That proves that no recovery took
    /// place, because a recovered replica ignores its old peers. Responses do not count right after a process pause,
    /// since they may be stale.
    package func permits(now: UInt64, isGroupComplete: @autoclosure () -> Bool) -> Bool {
        !isRequired || now < validUntil || (!wasPaused(now: now) && now >= distrustsPeersUntil && isGroupComplete())
    }

    private func wasPaused(now: UInt64) -> Bool { now > (lastTick ?? now) + Self.pauseNanoseconds }
}

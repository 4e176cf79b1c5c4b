/// Limits how long a node trusts its view of group 0, so that its replicas stop serving before a recovery replaces
/// them.
///
/// The node renews the lease with a barrier of group 0. See docs/design/placement.md.
package struct ViewLease: Sendable {
    /// How long a view stays valid after the node asked for the barrier.
    package static let nanoseconds: UInt64 = 15_000_000_000
    private static let renewalNanoseconds = nanoseconds / 3
    private static let retryNanoseconds: UInt64 = 20_000_000
    /// A longer gap between two ticks means that the process was paused.
    private static let pauseNanoseconds: UInt64 = 3_000_000_000

    /// False if no group can be recovered without this node's knowledge; then the lease is neither renewed nor checked.
    package var isRequired = false
    private var validUntil: UInt64 = 0
    private var renewalDue: UInt64 = 0
    private var lastTick: UInt64?
    private var distrustsPeersUntil: UInt64 = 0

    /// An expired lease.
    package init() {}

    /// Notes a tick; returns whether the node must ask for a barrier now.
    package mutating func tick(now: UInt64) -> Bool {
        if wasPaused(now: now) { distrustsPeersUntil = now + Self.pauseNanoseconds }
        lastTick = now
        guard isRequired, now >= renewalDue else { return false }
        renewalDue = .max
        return true
    }

    /// Records the outcome of the barrier.
    package mutating func barrierEnded(askedAt: UInt64, hasPassed: Bool) {
        if hasPassed { validUntil = askedAt + Self.nanoseconds }
        renewalDue = askedAt + (hasPassed ? Self.renewalNanoseconds : Self.retryNanoseconds)
    }

    /// Whether a replica may serve.
    ///
    /// After the lease expires, it still may if all replicas of its group respond, because the survivor of a recovery
    /// would ignore the others. Responses do not count right after a process pause, when they may be stale.
    package func permits(now: UInt64, isGroupComplete: @autoclosure () -> Bool) -> Bool {
        !isRequired || now < validUntil || (!wasPaused(now: now) && now >= distrustsPeersUntil && isGroupComplete())
    }

    private func wasPaused(now: UInt64) -> Bool { now > (lastTick ?? now) + Self.pauseNanoseconds }
}

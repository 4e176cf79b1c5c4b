package import KVBase
import Synchronization

/// The sessions that were used in a shard of this node since they were last renewed in all shards.
///
/// Each shard expires a session on its own, so a write in one shard must be followed by a renewal of the others. Every
/// replica notes the write when it applies it, and forgets it when it applies a renewal. A new leader therefore knows
/// which renewals are still owed. The notes never affect the outcome of an entry.
///
/// Thread-safe, because workers and group loops apply entries too.
package final class SessionActivity: Sendable {
    /// A renewal that is owed.
    package struct Renewal: Sendable {
        package let session: UInt64
        package let lifeMilliseconds: UInt64
        /// The shard in which the session was used; nil if this node is retrying its own renewal.
        package var shard: ShardID?
        /// Whether this node has already waited for the shard's leader to renew the session.
        package var isDeferred = false
        package var attemptCount = 0
        /// In monotonic nanoseconds.
        fileprivate var due: UInt64
    }

    private struct State {
        var owed: [UInt64: Renewal] = [:]
        /// No renewal is due before this time.
        var firstDue = UInt64.max
        /// The time of the last call of `takeDue`; a stale time only makes a renewal earlier.
        var now: UInt64 = 0
    }

    private let state = Mutex(State())
    private let countMax: Int

    /// If `countMax` renewals are owed, further sessions are not noted until their next write.
    package init(countMax: Int = 262_144) { self.countMax = countMax }

    /// The earliest time at which a renewal may be due, in monotonic nanoseconds.
    package var firstDue: UInt64 { state.withLock { $0.firstDue } }

    /// Notes a request in a session, which the shard has not seen or renewed for `idleMilliseconds`.
    ///
    /// The renewal is due at most a quarter of the lifetime after the previous renewal. The delay differs between
    /// shards, so that one leader's renewal usually cancels those of the other leaders.
    package func noteUse(of session: UInt64, in shard: ShardID, lifeMilliseconds: UInt64, idleMilliseconds: UInt64) {
        let spread = ((session ^ UInt64(shard.rawValue)) &* 0x9e37_79b9_7f4a_7c15) >> 32
        let interval = lifeMilliseconds / 4 - spread % (lifeMilliseconds / 16 + 1)
        let delay = interval - min(interval, idleMilliseconds)
        add(Renewal(session: session, lifeMilliseconds: lifeMilliseconds, shard: shard, due: 0), after: delay)
    }

    /// Notes that a shard has renewed or ended a session; such a request goes to all shards.
    package func noteRenewal(of session: UInt64, in shard: ShardID) {
        state.withLock { if $0.owed[session]?.shard == shard { $0.owed[session] = nil } }
    }

    /// Makes a renewal due after a delay, unless the session already has one.
    package func add(_ renewal: Renewal, after milliseconds: UInt64) {
        state.withLock { state in
            guard state.owed[renewal.session] == nil, state.owed.count < countMax else { return }
            var renewal = renewal
            renewal.due = state.now + milliseconds * 1_000_000
            state.owed[renewal.session] = renewal
            state.firstDue = min(state.firstDue, renewal.due)
        }
    }

    /// Removes and returns up to `limit` renewals that are due, the most overdue first.
    package func takeDue(at now: UInt64, limit: Int) -> [Renewal] {
        state.withLock { state in
            state.now = now
            guard state.firstDue <= now, limit > 0 else { return [] }
            let due = state.owed.values.filter { $0.due <= now }.ordered { ($0.due, $0.session) < ($1.due, $1.session) }
            for renewal in due.prefix(limit) { state.owed[renewal.session] = nil }
            state.firstDue = state.owed.values.reduce(.max) { min($0, $1.due) }
            return Array(due.prefix(limit))
        }
    }
}

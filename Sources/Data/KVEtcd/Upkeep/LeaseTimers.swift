import KVBase

package enum LeaseChange: Sendable {
    case renewed(Int64, EtcdLease)
    case ended(Int64)
    case allEnded
}

/// The effects of a log entry that a node must know for its timers.
package struct EtcdNews: Sendable {
    package let state: EtcdState
    package let leases: [LeaseChange]

    package init(state: EtcdState, leases: [LeaseChange]) { (self.state, self.leases) = (state, leases) }
}

/// Decides when leases end, by one replica's monotonic clock.
///
/// A timer starts after the replica has applied a renewal, so it never ends early. Logged time is not used because it
/// can jump ahead. A lease would then end early, and two clients could both believe that they hold a lock.
package struct LeaseTimers: Sendable {
    private struct Timer {
        let renewal: Int64
        let nanoseconds: UInt64
        var deadline: UInt64
    }

    private static let second: UInt64 = 1_000_000_000
    /// After an outage, clients get this long to renew a lease, or the lease's TTL if that is shorter.
    private static let graceNanoseconds = 10 * second

    private var timers: [Int64: Timer] = [:]
    /// No lease ends before this time.
    private var earliest = UInt64.max

    package init() {}

    package mutating func note(_ change: LeaseChange, at now: UInt64) {
        switch change {
        case .renewed(let id, let lease):
            let nanoseconds = UInt64(lease.seconds) * Self.second
            timers[id] = Timer(renewal: lease.renewal, nanoseconds: nanoseconds, deadline: now + nanoseconds)
            earliest = min(earliest, now + nanoseconds)
        case .ended(let id): timers[id] = nil
        case .allEnded: timers = [:]
        }
    }

    /// The whole seconds that remain after a renewal; nil if this replica's timer is for another renewal.
    package func secondsLeft(of id: Int64, renewal: Int64, at now: UInt64) -> Int64? {
        guard let timer = timers[id], timer.renewal == renewal else { return nil }
        return timer.deadline > now ? Int64((timer.deadline - now - 1) / Self.second) : 0
    }

    /// Returns the commands that end the most overdue leases.
    ///
    /// `servingSince` is when the leader began to accept renewals, and starts the grace period.
    package mutating func expiries(at now: UInt64, servingSince: UInt64, countMax: Int) -> [EtcdCommand] {
        guard earliest <= now else { return [] }
        var due: [(end: UInt64, renewal: Int64, id: Int64)] = []
        earliest = .max
        for (id, timer) in timers {
            let end = max(timer.deadline, servingSince + min(timer.nanoseconds, Self.graceNanoseconds))
            earliest = min(earliest, end)
            if end <= now, due.count < 8 * countMax { due.append((end, timer.renewal, id)) }
        }
        return due.ordered { $0 < $1 }.prefix(countMax).map { .expire(lease: $0.id, renewal: $0.renewal) }
    }
}

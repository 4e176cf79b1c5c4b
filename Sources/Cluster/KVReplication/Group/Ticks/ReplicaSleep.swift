import KVBase

/// Decides when an idle replica may go without ticks, and for how long; see "Sleeping groups" in docs/design/core.md.
///
///     awake ── the leader offers sleep, or a follower accepts ──▶ willing ── next tick, if all accepted ──▶ asleep
struct ReplicaSleep {
    enum State { case awake, willing, asleep }

    /// The interval between a sleeping leader's heartbeats.
    static let heartbeatNanoseconds: UInt64 = 2_000_000_000
    /// How long a follower stays asleep if no heartbeat arrives.
    static let nanosecondsMax: UInt64 = 2_500_000_000

    var state = State.awake
    /// The ticks since the replica last handled anything but heartbeats.
    var idleTicks = 0
    /// When the sleep ends, in monotonic nanoseconds.
    private(set) var end: UInt64 = 0
    private var start: UInt64 = 0
    /// The followers that have not accepted the leader's latest offer.
    private var awaited: [ReplicaID] = []

    var isAgreed: Bool { state == .willing && awaited.isEmpty }

    /// Enters the `willing` state; the replica may fall asleep once all `followers` have accepted the offer.
    mutating func becomeWilling(awaiting followers: [ReplicaID]) { (state, awaited) = (.willing, followers) }

    mutating func note(_ follower: ReplicaID, accepts: Bool) {
        awaited.removeAll { $0 == follower }
        if !accepts { awaited.append(follower) }
    }

    /// Starts the sleep and sets its `end`.
    ///
    /// A leader's sleep ends at a multiple of `heartbeatNanoseconds`. All leaders on a node thus wake together, and
    /// their heartbeats share one message per peer.
    mutating func begin(at now: UInt64, isLeader: Bool) {
        (state, start) = (.asleep, now)
        end = isLeader ? (now / Self.heartbeatNanoseconds + 1) * Self.heartbeatNanoseconds : now + Self.nanosecondsMax
    }

    /// How much of the time since falling asleep does not count as silence, because no message was expected.
    ///
    /// The result is capped. Otherwise, a process that was paused for a long time would treat old responses as recent.
    func excusedNanoseconds(at now: UInt64) -> UInt64 { min(now - start, Self.nanosecondsMax) }
}

package import KVTransport

/// Estimates real time for a node.
///
/// The estimate advances with the monotonic clock. A starting node adopts a running peer's time, so that time does not
/// jump when the leader changes. Wall clocks only correct the estimate:
///
/// - If a majority's clocks are known, the estimate slews toward their median, or jumps if that is over ten seconds
///   away.
/// - If the node is alone or has just started, the estimate slews toward the local clock. If that clock jumps, the
///   estimate follows after ten minutes.
/// - If the node has lost contact with the majority, the estimate does not slew, but still follows such a jump.
///
/// If all nodes have just started and no majority agrees, they begin with the clock nearest to the last logged time.
package struct SteadyTime: Sendable {
    /// The time that another node uses.
    package struct Peer: Sendable {
        let offset: Int64
        let confidence: TimeConfidence

        /// Describes a peer's time; `offset` is that time minus this host's monotonic time, in milliseconds.
        package init(offset: Int64, confidence: TimeConfidence) {
            self.offset = offset
            self.confidence = confidence
        }
    }

    /// The largest clock error that is corrected gradually.
    ///
    /// Larger errors are corrected in one jump, because a gradual correction would take too long.
    package static let slewMillisecondsMax: UInt64 = 10_000

    /// Real time minus monotonic time, in milliseconds.
    package private(set) var offset: Int64
    package private(set) var confidence = TimeConfidence.unchecked
    /// When the offset was last adjusted, in monotonic nanoseconds.
    private var adjustedAt: UInt64
    /// The last observed jump of the local clock: the clock's new offset, and the time at which the jump was first
    /// seen.
    private var jump: (offset: Int64, since: UInt64)?
    /// The last logged time minus the monotonic time at which it was seen, in milliseconds.
    private var loggedOffset = Int64.min

    /// How long a jump of the local clock must persist before it is adopted.
    private static let jumpNanosecondsMin: UInt64 = 600_000_000_000
    /// Limits the speed at which small clock errors are corrected, to 1/100 of the elapsed time.
    private static let slewDivisor: UInt64 = 100
    private static let adjustNanosecondsMin: UInt64 = 1_000_000_000
    /// The largest difference at which two clock readings are treated as equal.
    private static let noiseMillisecondsMax: UInt64 = 20

    /// Creates an estimate that starts from the local clock.
    ///
    /// The `own` argument is the local wall time minus the monotonic time, in milliseconds.
    package init(own: Int64, now: UInt64) {
        offset = own
        adjustedAt = now
    }

    /// Notes a time that the log holds, in milliseconds since 1970.
    package mutating func noteLogged(_ time: UInt64, now: UInt64) {
        let logged = Int64(clamping: time) - Int64(clamping: now / 1_000_000)
        loggedOffset = max(loggedOffset, logged)
    }

    /// Adopts a peer's time if the peer has a higher confidence than this node.
    package mutating func learn(from peer: Peer, now: UInt64) {
        guard peer.confidence > confidence else { return }
        confidence = peer.confidence
        set(peer.offset, now)
    }

    /// Corrects the estimate from a comparison of clocks.
    ///
    /// All readings are wall time minus this host's monotonic time, in milliseconds.
    package mutating func observe(_ clocks: ClockComparison, peers: [Peer] = [], own: Int64, now: UInt64) {
        if confidence == .unchecked, clocks.readings.count > 1 {
            // Start with the clock that is nearest to the last logged time. If that clock is wrong, this choice
            // minimizes the number of keys that expire at the wrong time.
            confidence = .guessed
            set(Self.nearest(of: clocks.readings, to: loggedOffset), now)
        }
        if let median = clocks.median {
            follow(median, peers: peers, now)
        } else if clocks.isUnanimous, Self.isFar(own, from: offset) {
            followOwnJump(own, now)
        } else if confidence == .unchecked || clocks.memberCount == 1 {
            // If this node is the only member, raise its confidence, so that a node that joins later adopts this node's
            // time.
            if clocks.memberCount == 1 { confidence = .guessed }
            adjust(toward: own, now)
        } else {
            // Keep the offset, so that a partitioned node still agrees with its peers when it returns.
            set(offset, now)
        }
    }

    private mutating func follow(_ median: ClosedRange<Int64>, peers: [Peer], _ now: UInt64) {
        let times = peers.filter { $0.confidence == confidence }.map(\.offset)
        // The median is known only as a range, and all nodes must choose the same end of that range. Take the earliest
        // time that any node uses, and choose the end nearest to it. An earlier time is safer, because it cannot expire
        // a key too soon.
        let target = Self.nearest(of: [median.lowerBound, median.upperBound], to: times.reduce(offset, min))
        if confidence < .confirmed, Self.isSame(median.lowerBound, median.upperBound) {
            confidence = .confirmed
            set(target, now)
        } else if !Self.isSame(offset, target), times.contains(where: { Self.isSame($0, target) }) {
            // A peer already uses the target time, so adopt that time immediately. This node may have drifted, because
            // NTP also changes the rate of the monotonic clock when it corrects the wall clock.
            set(target, now)
        } else if Self.isFar(target, from: offset) {
            set(median.contains(offset) ? offset : target, now)
        } else {
            adjust(toward: target, now)
        }
    }

    private mutating func followOwnJump(_ own: Int64, _ now: UInt64) {
        adjustedAt = now
        guard let jump, !Self.isFar(own, from: jump.offset) else {
            self.jump = (own, now)
            return
        }
        guard now - jump.since >= Self.jumpNanosecondsMin else { return }
        confidence = .unchecked
        set(own, now)
    }

    private mutating func set(_ new: Int64, _ now: UInt64) {
        offset = new
        adjustedAt = now
        jump = nil
    }

    private mutating func adjust(toward target: Int64, _ now: UInt64) {
        jump = nil
        let passed = now - min(now, adjustedAt)
        guard passed >= Self.adjustNanosecondsMin else { return }
        adjustedAt = now
        let most = Int64(clamping: passed / Self.slewDivisor / 1_000_000)
        offset += min(max(target - offset, -most), most)
    }

    private static func nearest(of clocks: [Int64], to time: Int64) -> Int64 {
        clocks.min { distance($0, time) < distance($1, time) } ?? time
    }

    private static func isFar(_ one: Int64, from other: Int64) -> Bool { distance(one, other) > slewMillisecondsMax }

    private static func isSame(_ one: Int64, _ other: Int64) -> Bool { distance(one, other) <= noiseMillisecondsMax }

    private static func distance(_ one: Int64, _ other: Int64) -> UInt64 {
        UInt64(bitPattern: max(one, other) &- min(one, other))
    }
}

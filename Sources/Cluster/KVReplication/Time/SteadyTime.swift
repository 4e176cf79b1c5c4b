package import KVTransport

/// Decides what a node takes for real time.
///
/// Time passes with the monotonic clock. A node that starts takes over the time of a running peer, so that a change of
/// leader does not move it. Wall clocks only correct it:
///
/// | known clocks | correction |
/// |---|---|
/// | those of a majority | toward their median: slowly, or immediately if that is over ten seconds away |
/// | only the own, and the node is alone or has just started | toward that clock: slowly, or by a jump after ten minutes |
/// | too few, and the node has compared clocks before | none, except for that jump |
///
/// If all nodes have just started and no majority agrees, they begin with the clock nearest to the last logged time.
package struct SteadyTime: Sendable {
    /// The time that another node uses.
    package struct Peer: Sendable {
        let offset: Int64
        let confidence: TimeConfidence

        /// `offset` is that time minus this host's monotonic time, in milliseconds.
        package init(offset: Int64, confidence: TimeConfidence) {
            self.offset = offset
            self.confidence = confidence
        }
    }

    /// A larger error is corrected by a jump, because a slow correction would take too long.
    package static let slewMillisecondsMax: UInt64 = 10_000

    /// Real time minus monotonic time, in milliseconds.
    package private(set) var offset: Int64
    /// The support for `offset`.
    package private(set) var confidence = TimeConfidence.unchecked
    /// Until when the offset was adjusted, in monotonic nanoseconds.
    private var adjustedAt: UInt64
    /// Where the own clock jumped to, and when.
    private var jump: (offset: Int64, since: UInt64)?
    /// The offset of a clock that continues from the last logged time.
    private var loggedOffset = Int64.min

    /// How long the own clock must stay where it jumped to before it is believed.
    private static let jumpNanosecondsMin: UInt64 = 600_000_000_000
    /// Small differences are made up for by a hundredth of the time that passes.
    private static let slewDivisor: UInt64 = 100
    private static let adjustNanosecondsMin: UInt64 = 1_000_000_000
    /// Times count as equal up to this difference.
    private static let noiseMillisecondsMax: UInt64 = 20

    /// At the start the own clock is believed; `own` is what it shows minus monotonic time, in milliseconds.
    package init(own: Int64, now: UInt64) {
        offset = own
        adjustedAt = now
    }

    /// Notes a time that the log holds, in milliseconds since 1970.
    package mutating func noteLogged(_ time: UInt64, now: UInt64) {
        let logged = Int64(clamping: time) - Int64(clamping: now / 1_000_000)
        loggedOffset = max(loggedOffset, logged)
    }

    /// Takes over a peer's time if that has better support than the own.
    package mutating func learn(from peer: Peer, now: UInt64) {
        guard peer.confidence > confidence else { return }
        confidence = peer.confidence
        set(peer.offset, now)
    }

    /// Takes a comparison of clocks that were read as wall time minus this host's monotonic time.
    package mutating func observe(_ clocks: ClockComparison, peers: [Peer] = [], own: Int64, now: UInt64) {
        if confidence == .unchecked, clocks.readings.count > 1 {
            // The log is the only other witness. The smallest jump from its time puts the fewest keys at risk.
            confidence = .guessed
            set(Self.nearest(of: clocks.readings, to: loggedOffset), now)
        }
        if let median = clocks.median {
            follow(median, peers: peers, now)
        } else if clocks.isUnanimous, Self.isFar(own, from: offset) {
            followOwnJump(own, now)
        } else if confidence == .unchecked || clocks.memberCount == 1 {
            // A node that joins a cluster of one must take over its time.
            if clocks.memberCount == 1 { confidence = .guessed }
            adjust(toward: own, now)
        } else {
            // A node that is cut off must return with the time of the others.
            set(offset, now)
        }
    }

    private mutating func follow(_ median: ClosedRange<Int64>, peers: [Peer], _ now: UInt64) {
        let times = peers.filter { $0.confidence == confidence }.map(\.offset)
        // All nodes must choose the same end, so the earliest time decides. Going back expires no key.
        let target = Self.nearest(of: [median.lowerBound, median.upperBound], to: times.reduce(offset, min))
        if confidence < .confirmed, Self.isSame(median.lowerBound, median.upperBound) {
            confidence = .confirmed
            set(target, now)
        } else if !Self.isSame(offset, target), times.contains(where: { Self.isSame($0, target) }) {
            // This node alone is off. A time service that corrects a clock also changes the monotonic clock's rate.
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

/// How far a node's time can be trusted, based on comparisons with other nodes' clocks.
///
/// The raw values are sent in pings (docs/formats/peer-frame.md).
package enum TimeConfidence: UInt32, Sendable, Comparable {
    /// The time comes from the host's clock alone.
    case unchecked = 0
    /// The node had to guess, because no majority of clocks agreed.
    case guessed = 1
    /// The time is derived from a majority of clocks.
    case confirmed = 2

    package static func < (lhs: Self, rhs: Self) -> Bool { lhs.rawValue < rhs.rawValue }
}

/// The time that a node reports in reply to a ping, in milliseconds since 1970.
package struct ClockReading: Sendable, Equatable {
    /// The host's uncorrected wall clock.
    package let wallMilliseconds: UInt64
    /// The corrected time that the node uses.
    package let steadyMilliseconds: UInt64
    /// How far `steadyMilliseconds` can be trusted.
    package let confidence: TimeConfidence

    /// Creates a reading; the wall time and the steady time must have been taken at the same moment.
    package init(wallMilliseconds: UInt64, steadyMilliseconds: UInt64, confidence: TimeConfidence) {
        self.wallMilliseconds = wallMilliseconds
        self.steadyMilliseconds = steadyMilliseconds
        self.confidence = confidence
    }
}

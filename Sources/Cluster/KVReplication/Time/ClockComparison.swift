package import KVBase

/// Compares the wall clocks of a cluster's hosts.
///
/// If a majority of the members agree within the tolerance, their time is considered correct. Any clock that differs by
/// more is considered wrong. A single clock cannot be judged.
package struct ClockComparison: Sendable, Equatable {
    /// The largest difference at which two clocks still agree.
    ///
    /// It is just under a second, so that an error of a whole second is detected despite inexact readings.
    package static let toleranceMilliseconds: Int64 = 950

    /// The majority's time, in milliseconds; nil if no majority agrees, or too few clocks are known.
    package private(set) var majority: Int64?
    /// How far ahead of the majority each wrong clock is, in milliseconds; below 0 if it is behind.
    package private(set) var wrong: [NodeID: Int64] = [:]
    /// Whether all clocks that are known agree.
    package let isUnanimous: Bool
    /// The known clocks, earliest first.
    let readings: [Int64]
    let memberCount: Int

    /// Lower and upper bounds for the median of all members' clocks, including the clocks that are unknown.
    ///
    /// Nil unless the clocks of a majority are known. If only a minority is wrong, the range includes the correct time.
    package var median: ClosedRange<Int64>? {
        let quorum = max(memberCount, readings.count, 2) / 2 + 1
        return readings.count < quorum ? nil : readings[readings.count - quorum]...readings[quorum - 1]
    }

    /// Compares simultaneous readings of the known clocks, in milliseconds from any common origin.
    package init(_ clocks: [NodeID: Int64], memberCount: Int) {
        let sorted = clocks.values.ordered()
        readings = sorted
        self.memberCount = memberCount
        isUnanimous = sorted.last.map { $0 - sorted[0] <= Self.toleranceMilliseconds } ?? true
        var best = sorted[0..<0]
        for first in sorted.indices {
            let end = sorted[first...].firstIndex { $0 - sorted[first] > Self.toleranceMilliseconds } ?? sorted.endIndex
            if end - first > best.count { best = sorted[first..<end] }
        }
        // At least two clocks must agree. A single clock never counts as a majority, even in a one-node cluster.
        guard best.count > max(memberCount / 2, 1) else { return }
        let right = best[best.startIndex + best.count / 2]
        majority = right
        wrong = clocks.mapValues { $0 - right }.filter { $0.value.magnitude > Self.toleranceMilliseconds }
    }
}

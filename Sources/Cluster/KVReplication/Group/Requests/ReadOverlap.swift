/// Chooses how many rounds for reads may be in flight.
///
/// Overlapping rounds save a read up to one round trip, but cost messages, so they pay off only between distant nodes.
/// A busy processor makes rounds slow too. The distance is therefore judged by the quickest recent round.
struct ReadOverlap {
    private static let nanosecondsPerRound: UInt64 = 500_000
    private static let roundsMaxLimit: UInt64 = 16
    /// The quickest round is forgotten after one to two windows of this many rounds.
    private static let windowCount = 1_024

    private var quickest: (earlier: UInt64, recent: UInt64) = (.max, .max)
    private var count = 0

    var roundsMax: Int {
        guard count > 0 else { return 1 }
        return Int(min(Self.roundsMaxLimit, 1 + min(quickest.earlier, quickest.recent) / Self.nanosecondsPerRound))
    }

    mutating func noteRound(nanoseconds: UInt64) {
        if count == Self.windowCount { (quickest, count) = ((quickest.recent, .max), 0) }
        quickest.recent = min(quickest.recent, nanoseconds)
        count += 1
    }
}

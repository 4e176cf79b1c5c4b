/// A recovery point, and when its poll began in monotonic nanoseconds; nil if that was before this process started.
struct PolledPoint {
    var point: RecoveryPoint
    var askedAt: UInt64?
}

/// Chooses the point that a standby node without data replicas reports.
///
/// Such a node may leave at any moment. So it reports a new point only once a node with data has stored the same indexes.
struct TrailingPoint {
    private(set) var reported: PolledPoint?
    /// An earlier point of the node's own; under load, no other node ever has the newest one.
    private var candidate: PolledPoint?

    /// Begins with the point that the node may have reported already.
    init(after last: PolledPoint?) { reported = last }

    mutating func follow(_ own: PolledPoint?, isDurable: (RecoveryPoint) -> Bool) {
        guard let own else {
            self = Self(after: nil)
            return
        }
        if let next = [own, candidate].compactMap(\.self).first(where: { isDurable($0.point) }) {
            (reported, candidate) = (next, nil)
        }
        candidate = candidate ?? own
    }
}

import KVBase
import KVRequests

/// Decides which slots a SCAN covers on the cluster listener.
///
/// A client scans each master of its slot map. SCAN gets no `MOVED`, so the client does not learn that a leader has
/// changed. SCAN may repeat a key but must not miss one, so it also covers the slots that an older map gave this node.
struct ScanScope: Sendable {
    /// How long a scan still covers slots that the node has stopped leading.
    static let memoryMilliseconds: UInt64 = 600_000
    /// How long before it connected a client may have read its slot map.
    static let connectMilliseconds: UInt64 = 5_000

    private var led: [ClosedRange<Int>] = []
    /// The earlier values of `led`, each with the time at which it ended.
    private var former: [(ranges: [ClosedRange<Int>], endedAt: UInt64)] = []

    /// Records the slots that the node leads; `now` is in milliseconds.
    mutating func follow(_ map: ClusterMap, now: UInt64) {
        let ranges = map.own?.ranges ?? []
        former.removeAll { $0.endedAt + Self.memoryMilliseconds < now }
        if ranges != led { former.append((led, now)) }
        led = ranges
    }

    /// The slots of a scan on a connection that was opened at `connectedAt`.
    func slots(_ map: ClusterMap, connectedAt: UInt64) -> SlotSet {
        let lost = former.filter { $0.endedAt + Self.connectMilliseconds >= connectedAt }.flatMap(\.ranges)
        // A replica may have led any of the slots that it holds, also before it restarted.
        let held = map.own == nil ? map.heldRanges : []
        var merged: [ClosedRange<Int>] = []
        for range in (map.ownSlots.ranges + lost + held).ordered(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = merged.last, range.lowerBound <= last.upperBound + 1 {
                merged[merged.count - 1] = last.lowerBound...max(last.upperBound, range.upperBound)
            } else {
                merged.append(range)
            }
        }
        return SlotSet(merged)
    }
}

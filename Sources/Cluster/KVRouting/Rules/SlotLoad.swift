package import KVBase
import KVRequests

/// Finds a slot that causes most of the work of this node's replicas, for the alarm `hot_slot`.
///
/// In each period, a majority vote (Boyer and Moore) names the only slot that can have over half of the load. The next
/// period measures that slot exactly. Both take a few additions for each request, and no table.
package struct SlotLoad {
    package struct Finding: Equatable {
        package let slot: Slot
        package let percent: Int
    }

    static let periodNanoseconds: UInt64 = 10_000_000_000
    /// A node counts as busy from this cost per second on; one read of a string costs 1.
    static let busyCost = 30_000
    /// The number of hot periods in a row after which the alarm is raised.
    private static let periodsMin = 2

    private var total = 0
    private var (candidate, lead) = (Slot(rawValue: 0), 0)
    private var (watched, watchedCost) = (Slot(rawValue: 0), 0)
    private var hotPeriods = 0
    private var periodStart: UInt64?
    /// The hot slot; nil if there is none.
    package private(set) var finding: Finding?

    /// Counts a request that a replica of this node serves, and returns its cost; 0 if it is already counted.
    @inline(__always) @discardableResult
    mutating func count(_ item: RequestBatch.Item) -> Int {
        guard !item.isCounted else { return 0 }
        let cost = Self.cost(of: item)
        total &+= cost
        // The slot of these operations only selects a shard, so it says nothing about hot keys.
        switch item.operation {
        case .coordinated, .round, .etcdRead, .etcdWrite: return cost
        default: break
        }
        if item.slot.rawValue == watched.rawValue { watchedCost &+= cost }
        lead &+= item.slot.rawValue == candidate.rawValue ? cost : 0 &- cost
        if lead < 0 { (candidate, lead) = (item.slot, 0 &- lead) }
        return cost
    }

    /// A rough estimate of a request's processor time, relative to one read of a string.
    @inline(__always)
    private static func cost(of item: RequestBatch.Item) -> Int {
        switch item.operation {
        case .get, .head: 1
        case .collectionRead, .collectionWrite, .transaction, .claim, .etcdRead, .etcdWrite: 5
        case .program, .across, .coordinated: 10
        case .sequence: 10 + Int(item.length) / 16
        default: 3
        }
    }

    /// Updates `finding` if a period has ended.
    package mutating func review(at now: UInt64) {
        let elapsed = now - (periodStart ?? now)
        if periodStart == nil { periodStart = now }
        guard elapsed >= Self.periodNanoseconds else { return }
        let (rate, percent) = (total * 1_000 / Int(elapsed / 1_000_000), watchedCost * 100 / max(1, total))
        // A raised alarm has lower thresholds, so that it does not flap.
        let isHot =
            finding == nil ? rate >= Self.busyCost && percent > 50 : rate >= Self.busyCost * 2 / 3 && percent > 40
        hotPeriods = isHot ? hotPeriods + 1 : 0
        finding = hotPeriods >= Self.periodsMin ? Finding(slot: watched, percent: percent) : nil
        if !isHot { watched = candidate }
        (total, lead, watchedCost, periodStart) = (0, 0, 0, now)
    }
}

import KVBase

/// Turns the leaders' request counters into each group's load during the last minute.
///
/// A load is a cost per second. The unit of cost is one read of a string.
struct GroupLoads: Sendable {
    private struct Meter {
        var term: Term
        var counter: UInt64
        /// The cost in the current period, and the time over which it was observed.
        var cost = 0.0
        var seconds = 0.0
    }

    static let periodsMax = 6
    private static let periodNanoseconds: UInt64 = 10_000_000_000

    /// The loads in the latest periods, oldest first.
    private(set) var periods: [[GroupID: Double]] = []
    private var meters: [GroupID: Meter] = [:]
    private var shardCounts: [GroupID: Int] = [:]
    private var notedAt: UInt64 = 0
    private var periodStart: UInt64 = 0

    mutating func note(_ reports: [GroupID: GroupReport], now: UInt64) {
        // A shard that moves takes its load to another group, so discard the measurements from before the move.
        if reports.contains(where: { $1.shardBytes.count < shardCounts[$0] ?? 0 }) { (periods, meters) = ([], [:]) }
        shardCounts = reports.mapValues(\.shardBytes.count)
        if meters.isEmpty { periodStart = now }
        let seconds = Double(now - notedAt) / 1e9
        meters = reports.mapValues { report in
            guard var meter = meters[report.id] else { return Meter(term: report.term, counter: report.servedCost) }
            // Each leader has its own counter, so only readings from the same term can be subtracted.
            if meter.term == report.term, report.servedCost >= meter.counter {
                meter.cost += Double(report.servedCost - meter.counter)
                meter.seconds += seconds
            }
            (meter.term, meter.counter) = (report.term, report.servedCost)
            return meter
        }
        notedAt = now
        guard now - periodStart >= Self.periodNanoseconds else { return }
        let loads = meters.compactMapValues { $0.seconds > 0 ? $0.cost / $0.seconds : nil }
        periods = periods.suffix(Self.periodsMax - 1) + [loads]
        meters = meters.mapValues { Meter(term: $0.term, counter: $0.counter) }
        periodStart = now
    }
}

/// The success or failure of one probe, with its time.
struct ProbeEvent: Equatable {
    var nanoseconds: UInt64
    var succeeded: Bool
}

/// How long a cluster did not serve.
enum GapMeasurement {
    /// This many consecutive successes mean that the cluster is available.
    static let rowLength = 10

    /// The longest outage in nanoseconds; nil if the cluster was never available.
    ///
    /// Only runs of at least `rowLength` successes count as available. An outage is the time between two consecutive
    /// successes in those runs.
    static func longest(_ events: [ProbeEvent]) -> UInt64? {
        var longest: UInt64?
        var lastOfRow: UInt64?
        for row in rows(events) {
            var last = lastOfRow ?? row[row.startIndex].nanoseconds
            for event in row {
                longest = max(longest ?? 0, event.nanoseconds >= last ? event.nanoseconds - last : 0)
                last = event.nanoseconds
            }
            lastOfRow = last
        }
        return longest
    }

    /// The index after the first `rowLength` consecutive successes from `start` on; nil if there are none yet.
    static func recovered(_ events: [ProbeEvent], from start: Int) -> Int? {
        var inRow = 0
        for index in start..<max(start, events.count) {
            inRow = events[index].succeeded ? inRow + 1 : 0
            if inRow == rowLength { return index + 1 }
        }
        return nil
    }

    private static func rows(_ events: [ProbeEvent]) -> [ArraySlice<ProbeEvent>] {
        events.split { !$0.succeeded }.filter { $0.count >= rowLength }
    }
}

/// The success or failure of one probe, with its time.
struct ProbeEvent: Equatable {
    var nanoseconds: UInt64
    var succeeded: Bool
}

/// Measures how long a cluster was unavailable.
enum GapMeasurement {
    /// This many consecutive successes mean that the cluster is available.
    static let rowLength = 10

    /// The longest outage in nanoseconds; nil if the cluster was never available.
    ///
    /// A success counts only if it is part of a streak of at least `rowLength` successes. The result is the longest
    /// time between two successes that count.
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

    /// Finds the first streak of `rowLength` successes at or after `start`.
    ///
    /// Returns the index after the streak, or nil if there is no streak yet.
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

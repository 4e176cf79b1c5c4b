/// The operations of all protocols together, since the process started.
package struct OperationTotals: Sendable, Equatable {
    package var count: UInt64 = 0
    /// The number of operations that failed or have an unknown outcome.
    package var failures: UInt64 = 0
    /// The number of operations in each bucket of `Metric.latencyBounds`, followed by an overflow bucket.
    package var latencyCounts = [UInt64](repeating: 0, count: Metric.latencyBounds.count + 1)
}

extension MetricRegistry {
    /// Adds up all `OperationMetrics`, without running the collectors.
    ///
    /// `untimed` names the operations that block by design; their latency is excluded.
    package func operationTotals(untimed: Set<String>) -> OperationTotals {
        var totals = OperationTotals()
        let failing = [OperationOutcome.failed.label, OperationOutcome.unknown.label]
        var used: Set<String> = []
        for series in series(of: .operationsTotal) {
            guard case .counter(let counter) = series.instrument, case let count = counter.value, count > 0 else {
                continue
            }
            totals.count &+= count
            if failing.contains(series.values[2]) { totals.failures &+= count }
            used.insert(series.values[1])
        }
        used.subtract(untimed)
        for series in series(of: .operationsLatency) where used.contains(series.values[1]) {
            guard case .histogram(let histogram) = series.instrument else { continue }
            for (bucket, count) in histogram.read().counts.enumerated() { totals.latencyCounts[bucket] &+= count }
        }
        return totals
    }
}

/// The values of the `outcome` label.
package enum OperationOutcome: Int, Sendable, CaseIterable {
    case ok
    case notFound
    case conditionFailed
    /// The operation had no effect, because it was refused or failed.
    case failed
    /// The operation may or may not have taken effect.
    case unknown

    package var label: String {
        switch self {
        case .ok: "ok"
        case .notFound: "not_found"
        case .conditionFailed: "condition_failed"
        case .failed: "failed"
        case .unknown: "unknown"
        }
    }
}

/// Caches `kv_operations_total` and `kv_operations_latency_seconds` for one operation of one protocol.
package struct OperationMetrics: Sendable {
    private let totals: [Counter]
    /// The latency of all outcomes together.
    package let latency: Histogram

    package init(_ registry: MetricRegistry, transport: String, operation: String) {
        totals = OperationOutcome.allCases.map { registry.counter(.operationsTotal, transport, operation, $0.label) }
        latency = registry.histogram(.operationsLatency, transport, operation)
    }

    package func count(_ outcome: OperationOutcome, _ times: UInt64 = 1) {
        totals[outcome.rawValue].add(times)
    }

    package func total(_ outcome: OperationOutcome) -> UInt64 { totals[outcome.rawValue].value }

    /// Counts one operation and its latency in nanoseconds.
    package func record(_ outcome: OperationOutcome, nanoseconds: UInt64) {
        count(outcome)
        latency.observe(nanoseconds)
    }
}

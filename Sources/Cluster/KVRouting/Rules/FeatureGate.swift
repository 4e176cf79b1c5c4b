import KVRequests

// Older versions cannot apply log entries that contain newer request types. The first such write therefore waits here
// until every member has confirmed its version and group 0 has raised the feature level.

/// Holds back batches that need a higher feature level than the cluster has.
///
/// Later batches from the same client are also held back, to preserve their order.
struct FeatureGate {
    typealias Waiting = (batch: RequestBatch, sink: any ReplySink, until: UInt64)

    var waiting: [Waiting] = []

    var isEmpty: Bool { waiting.isEmpty }
    var requestCount: Int { waiting.reduce(0) { $0 + $1.batch.items.count } }

    func holds(_ sink: any ReplySink) -> Bool { waiting.contains { $0.sink === sink } }
}

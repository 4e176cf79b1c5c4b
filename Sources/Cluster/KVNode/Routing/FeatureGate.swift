import KVRequests

// An older program cannot apply a log entry with newer requests. So the first such write waits here until every member
// has confirmed its version and group 0 has raised the feature level.

/// Batches that wait for a higher feature level, with the later batches of the same clients behind them.
struct FeatureGate {
    typealias Waiting = (batch: RequestBatch, sink: any ReplySink, until: UInt64)

    var waiting: [Waiting] = []

    var isEmpty: Bool { waiting.isEmpty }
    var requestCount: Int { waiting.reduce(0) { $0 + $1.batch.items.count } }

    func holds(_ sink: any ReplySink) -> Bool { waiting.contains { $0.sink === sink } }
}

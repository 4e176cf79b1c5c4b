import KVTelemetry
import Testing

@Suite struct OperationTotalsTests {
    @Test func `totals cover all protocols, and leave out the latency of waiting`() {
        let registry = MetricRegistry()
        OperationMetrics(registry, transport: "http", operation: "get").record(.notFound, nanoseconds: 40_000)
        OperationMetrics(registry, transport: "resp", operation: "set").record(.unknown, nanoseconds: 90_000)
        OperationMetrics(registry, transport: "resp", operation: "blpop").record(.ok, nanoseconds: 5_000_000_000)
        let totals = registry.operationTotals(untimed: ["blpop"])
        #expect(totals.count == 3 && totals.failures == 1)
        #expect(totals.latencyCounts == [1, 1] + [UInt64](repeating: 0, count: 19))
    }
}

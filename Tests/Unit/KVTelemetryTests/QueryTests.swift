import Foundation
import KVTelemetry
import KVTestSupport
import Testing

/// Checks that the queries of dashboards and alerts suit the kinds of their metrics.
@Suite struct QueryTests {
    private static let deploy = Project.file("deploy")

    private static func queries() throws -> [String] {
        let dashboards = deploy.appending(path: "grafana/dashboards")
        let files = try FileManager.default.contentsOfDirectory(at: dashboards, includingPropertiesForKeys: nil)
        return try (files + [deploy.appending(path: "prometheus/rules.yml")]).map {
            try String(contentsOf: $0, encoding: .utf8)
        }
    }

    /// The names of all monotonic series: counters and the samples of histograms.
    private static let growing = Set<String>(
        Metric.all.flatMap { metric -> [String] in
            switch metric.kind {
            case .counter: [metric.name]
            case .gauge: []
            case .histogram: ["_bucket", "_sum", "_count"].map { metric.name + $0 }
            }
        }
    )
    private static let gauges = Set(Metric.all.filter { $0.kind == .gauge }.map(\.name))

    @Test func `rates are taken of what only grows, and slopes of what goes up and down`() throws {
        var count = 0
        for text in try Self.queries() {
            for found in text.matches(of: /\b(rate|irate|increase|resets)\(([a-z_]+)/) {
                count += 1
                #expect(Self.growing.contains(String(found.2)), "\(found.0)")
            }
            for found in text.matches(of: /\b(deriv|delta|idelta|predict_linear)\(([a-z_]+)/) {
                #expect(Self.gauges.contains(String(found.2)), "\(found.0)")
            }
        }
        #expect(count > 50)
    }
}

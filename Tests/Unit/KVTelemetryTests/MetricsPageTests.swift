import Foundation
import KVTelemetry
import KVTestSupport
import Testing

/// Compares the synonyms in docs/operations/monitoring.md with the code.
@Suite struct MetricsPageTests {
    @Test func `synonyms point at what there is`() throws {
        let page = try Project.text(of: "docs/operations/monitoring.md")
        let synonyms = try #require(page.range(of: "## Synonyms"))
        let names = Set(Metric.all.map(\.name))
        for row in page[synonyms.upperBound...].split(separator: "\n") where row.hasPrefix("| `") {
            let columns = row.split(separator: "|")
            try #require(columns.count == 2, "\(row)")
            for quoted in columns[1].split(separator: "`") where quoted.contains("_") {
                let name = String(quoted.prefix { $0.isLetter || $0 == "_" || $0.isNumber })
                #expect(names.contains(name), "\(row)")
            }
            for quoted in columns[0].split(separator: "`") where quoted.contains("_") {
                #expect(!names.contains(String(quoted)), "exported twice: \(quoted)")
            }
        }
    }
}

import Foundation
import KVNodeCore
import KVTestSupport
import Testing

/// Compares docs/operations/alarms.md with the code and the alert rules.
struct AlarmsPageTests {
    @Test func `every alarm and every alert has a section that says what to do, and nothing else has`() throws {
        let page = try Project.text(of: "docs/operations/alarms.md")
        let sections = page.split(separator: "\n").filter { $0.hasPrefix("### ") }.map { String($0.dropFirst(4)) }
        let rules = try Project.text(of: "deploy/prometheus/rules.yml")
        let alerts = rules.matches(of: #/alert: (\w+)/#).map { String($0.output.1) }
        #expect(Set(sections) == Set(alerts + NodeAlarm.allCases.map(\.rawValue)))
        #expect(Set(sections).count == sections.count)
    }

    @Test func `the reference gives the meaning of every alarm`() throws {
        let page = try Project.text(of: "docs/reference/alarms.md")
        for name in NodeAlarm.allCases.map(\.rawValue) {
            #expect(page.contains("#\(name)) | "), "run make reference")
            #expect(!page.contains("#\(name)) |  |"), "give the case \(name) a comment, and run make reference")
        }
    }

    @Test func `every alert has a test`() throws {
        let tests = try Project.text(of: "deploy/prometheus/rules_test.yml")
        let rules = try Project.text(of: "deploy/prometheus/rules.yml")
        for alert in rules.matches(of: #/alert: (\w+)/#).map({ String($0.output.1) }) {
            #expect(tests.contains("alertname: \(alert)\n"), "\(alert)")
        }
    }
}

import Foundation
import KVTestSupport

/// Lists the cases of `NodeAlarm` and the alert rules, with links to the advice for each.
///
/// It reads the enum's source file, because the cases' comments give their meanings.
struct AlarmsPage {
    private struct Alert {
        let name: String
        let condition: String
        let duration: String?
        let severity: String

        /// Parses the text of a rule that follows `- alert: `.
        init(rule: Substring) {
            func field(_ pattern: Regex<(Substring, Substring)>) -> String? {
                rule.firstMatch(of: pattern).map { String($0.output.1) }
            }
            name = String(rule.prefix { $0 != "\n" })
            condition = (field(#/(?s)expr: (?:>-\s+)?(.*?)\n +(?:for|labels):/#) ?? "").replacing(#/\s+/#, with: " ")
            duration = field(#/\n +for: (\w+)/#)
            severity = field(#/severity: (\w+)/#) ?? ""
        }

        func covers(_ alarm: String) -> Bool {
            guard let selector = condition.firstMatch(of: #/alarm(=~|!~|=)"([^"]+)"/#) else { return false }
            let isListed = selector.output.2.split(separator: "|").contains(alarm[...])
            return selector.output.1 == "!~" ? !isListed : isListed
        }
    }

    private let alarms: [(name: String, meaning: String)]
    private let alerts: [Alert]

    init() throws {
        let sources = try FileManager.default.subpathsOfDirectory(atPath: Project.file("Sources").path)
        let path = sources.first { $0.hasSuffix("/NodeAlarm.swift") } ?? "NodeAlarm.swift"
        let cases = try Project.text(of: "Sources/\(path)")
            .matches(of: #/((?: +///.*\n)*) +case (\w+)(?: = "(\w+)")?\n/#)
        alarms = cases.map { match in
            let (_, comment, name, rawValue) = match.output
            let words = comment.split(whereSeparator: \.isWhitespace).filter { $0 != "///" }
            return (String(rawValue ?? name), words.joined(separator: " "))
        }
        alerts = try Project.text(of: "deploy/prometheus/rules.yml").split(separator: "- alert: ").dropFirst()
            .map(Alert.init(rule:))
    }

    var text: String {
        var page = Markdown(title: "List of alarms and alerts", source: "NodeAlarm and deploy/prometheus/rules.yml")
        page.add("Each name leads to its section of [Alarms and alerts: what to do](../operations/alarms.md).")
        page.add("## Node alarms")
        page.addTable(
            ["alarm", "meaning", "alert"],
            alarms.sorted { $0.name < $1.name }.map { alarm in
                let names = alerts.filter { $0.covers(alarm.name) }.map(\.name)
                return [link(alarm.name), Markdown.prose(alarm.meaning), names.joined(separator: ", ")]
            }
        )
        page.add("## Prometheus alerts")
        page.add("An alert fires when its condition has held for the given time.")
        page.addTable(
            ["alert", "severity", "for", "condition"],
            alerts.map { [link($0.name), $0.severity, $0.duration ?? "0s", Markdown.code($0.condition)] }
        )
        return page.text
    }

    private func link(_ name: String) -> String { "[\(name)](../operations/alarms.md#\(name.lowercased()))" }
}

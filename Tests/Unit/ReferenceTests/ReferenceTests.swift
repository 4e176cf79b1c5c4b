import ArgumentParser
import Foundation
import KVConfiguration
import KVTestSupport
import Testing

@testable import kvbench
@testable import kvctl

/// Compares docs/reference and config/kvnode.yaml with the code.
///
/// `make reference` writes them instead.
@Suite struct ReferenceTests {
    static let generators: [String: @Sendable () throws -> String] = [
        "config/kvnode.yaml": { ConfigurationWriter.reference },
        "docs/reference/alarms.md": { try AlarmsPage().text },
        "docs/reference/http-routes.md": { try RoutesPage().text },
        "docs/reference/kvbench.md": { try ProgramPage(dump: KVBench._dumpHelp(), guide: "operations/kvbench").text },
        "docs/reference/kvctl.md": { try ProgramPage(dump: KVCtl._dumpHelp(), guide: "use/kvctl").text },
        "docs/reference/metrics.md": { MetricsPage().text },
        "docs/reference/redis-commands.md": { try RedisCommandsPage().text },
        "docs/reference/settings.md": { SettingsPage().text },
    ]

    @Test(arguments: generators.keys.sorted())
    func `a generated file is what the code says`(path: String) throws {
        let generate = try #require(Self.generators[path])
        let text = try generate()
        if ProcessInfo.processInfo.environment["WRITE_REFERENCE"] == "1" {
            try text.write(to: Project.file(path), atomically: true, encoding: .utf8)
        }
        // Comparing inside the expectation would print both files.
        let isCurrent = try Project.text(of: path) == text
        #expect(isCurrent, "\(path) is out of date; run make reference, and review the diff")
    }

    @Test func `every page of the reference is generated`() throws {
        let names = try FileManager.default.contentsOfDirectory(atPath: Project.file("docs/reference").path)
        #expect(names.filter { $0.hasSuffix(".md") && Self.generators["docs/reference/\($0)"] == nil } == [])
    }

    @Test func `every note is about a Redis command or group that exists`() throws {
        #expect(try RedisCommandsPage().unusedNotes == [])
    }

    @Test func `text from the code is escaped, and the pages that it names become links`() {
        #expect(Markdown.prose("~app:* <key> a|b") == #"\~app:\* \<key> a\|b"#)
        #expect(Markdown.prose("See docs/use/http.md.") == "See [docs/use/http.md](../use/http.md).")
    }
}

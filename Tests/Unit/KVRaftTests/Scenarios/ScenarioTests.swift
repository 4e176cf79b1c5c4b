import Foundation
import KVTestSupport
import Testing

/// Runs the scenarios in Tests/Fixtures/raft and ../shared/fixtures/raft.
///
/// KV_RAFT_SCENARIOS replaces the second folder with a list of folders, one per line.
@Suite struct ScenarioTests {
    @Test(arguments: ScenarioFolders.own)
    func `the outcome of an own scenario is the expected one`(_ file: URL) throws {
        for difference in try ScenarioRunner.run(file).differences { Issue.record("\(difference)") }
    }

    @Test(
        .enabled(if: !ScenarioFolders.others.isEmpty, "no folder ../shared/fixtures/raft"),
        arguments: ScenarioFolders.others
    )
    func `the outcome of a scenario is the expected one`(_ file: URL) throws {
        for difference in try ScenarioRunner.run(file).differences { Issue.record("\(difference)") }
    }

    /// The entry point of `scripts/raft-scenarios`; the report's first line is the exit status.
    @Test(.enabled(if: ScenarioFolders.reportFile != nil, "scripts/raft-scenarios runs this"))
    func `a verdict for each file`() throws {
        let file = try #require(ScenarioFolders.reportFile)
        let trapped = ScenarioFolders.variable("KV_RAFT_SCENARIOS_TRAPPED") ?? ""
        let report = ScenarioReport(
            ScenarioFolders.named,
            trapped: Set(trapped.split(separator: "\n").map(String.init)),
            // Record which scenario is running, so that the calling script can name it if the process crashes.
            begins: { try? $0.path.write(toFile: file + ".running", atomically: false, encoding: .utf8) }
        )
        try ("\(report.status)\n" + report.lines.joined(separator: "\n") + "\n")
            .write(toFile: file, atomically: true, encoding: .utf8)
    }

    @Test(.enabled(if: ScenarioFolders.variable("KV_WRITE_FIXTURES") != nil, "KV_WRITE_FIXTURES=1 writes them anew"))
    func `what our own scenarios print is rewritten`() throws {
        for url in ScenarioFolders.own {
            let file = try ScenarioFile(url)
            let outputs = try ScenarioRunner.run(url).outputs
            try file.text(with: outputs).write(to: url, atomically: true, encoding: .utf8)
        }
    }
}

enum ScenarioFolders {
    private static let root = Project.root
    private static let shared = root.appendingPathComponent("../shared/fixtures/raft").standardizedFileURL
    static let named = (variable("KV_RAFT_SCENARIOS") ?? "").split(separator: "\n")
        .map { URL(fileURLWithPath: String($0)) }
    static let own = ScenarioRunner.files(in: root.appendingPathComponent("Tests/Fixtures/raft"))
    static let others = (named.isEmpty ? [shared] : named).flatMap(ScenarioRunner.files)
        .filter(ScenarioRunner.isScenario)
    static let reportFile = variable("KV_RAFT_SCENARIOS_REPORT")

    static func variable(_ name: String) -> String? { ProcessInfo.processInfo.environment[name] }
}

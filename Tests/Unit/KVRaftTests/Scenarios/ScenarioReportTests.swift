import Foundation
import Testing

/// Tests the verdicts that `scripts/raft-scenarios` reports.
final class ScenarioReportTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("scenarios-\(UUID().uuidString)")

    deinit { try? FileManager.default.removeItem(at: folder) }

    private func write(_ path: String, _ text: String) throws {
        let file = folder.appendingPathComponent(path)
        try FileManager.default.createDirectory(
            at: file.deletingLastPathComponent(),
            withIntermediateDirectories: true
        )
        try text.write(to: file, atomically: true, encoding: .utf8)
    }

    private var report: ScenarioReport { ScenarioReport([folder]) }

    private static let electing = """
        add-nodes 3 voters=(1,2,3) index=2
        ----
        ok

        campaign 1
        ----
        ok

        stabilize
        ----
        > 1 handling Ready
          INFO something

        raft-state
        ----
        1: StateLeader (Voter) Term:1 Lead:1
        2: StateFollower (Voter) Term:1 Lead:1
        3: StateFollower (Voter) Term:1 Lead:LEADER

        """

    @Test func `each file has a verdict, and one that fails makes the whole fail`() throws {
        try write("quorum/good.txt", "vote cfg=(1) votes=(y)\n----\nVoteWon\n")
        try write("deep/er/quorum/bad.txt", "# one\n\nvote cfg=(1) votes=(n)\n----\nVoteWon\n")
        try write("confchange/good.txt", "simple\nv1\n----\nvoters=(1)\n1: StateProbe match=0 next=1\n")
        try write("interaction/bad.txt", Self.electing.replacingOccurrences(of: "LEADER", with: "2"))
        try write("interaction/good.txt", Self.electing.replacingOccurrences(of: "LEADER", with: "1"))
        let report = report
        #expect(report.status == 1)
        #expect(
            report.lines.filter { !$0.hasPrefix(" ") } == [
                "confchange/good.txt  exact  passed",
                "quorum/bad.txt  exact  FAILED, 1 output differs",
                "interaction/bad.txt  level 1  FAILED, 1 output differs · level 2  2 of 4 outputs differ",
                "interaction/good.txt  level 1  passed · level 2  1 of 4 outputs differ",
                "quorum/good.txt  exact  passed",
                "5 files: 3 passed, 2 failed",
            ]
        )
        #expect(report.lines.contains("    bad.txt:3: vote"))
    }

    @Test func `if all files pass so does the whole`() throws {
        try write("quorum/good.txt", "vote cfg=(1) votes=(y)\n----\nVoteWon\n")
        #expect(report.status == 0)
        #expect(report.lines.last == "1 files: 1 passed, 0 failed")
    }

    @Test func `what is absent or no scenario is skipped, and if nothing is left that is an error`() throws {
        #expect(report.status == 2)
        #expect(report.lines.first == "\(folder.path)  skipped: no such folder")
        try write("quorum/readme.md", "")
        #expect(report.status == 2)
        #expect(report.lines.first == "\(folder.path)  skipped: no scenario file (*.txt) in it")
        try write("quorum/LICENSE.txt", "Permission is hereby granted\n")
        #expect(report.status == 2)
        #expect(report.lines.first == "quorum/LICENSE.txt  skipped: no scenario")
        try write("quorum/good.txt", "vote cfg=(1) votes=(y)\n----\nVoteWon\n")
        let report = ScenarioReport([folder, folder.appendingPathComponent("absent")])
        #expect(report.status == 0)
        #expect(report.lines.last == "1 files: 1 passed, 0 failed")
        #expect(report.lines.count == 4)
    }

    @Test func `a file that ended the runner has failed, and the others have their verdicts`() throws {
        try write("quorum/a.txt", "vote cfg=(1) votes=(y)\n----\nVoteWon\n")
        try write("quorum/b.txt", "vote cfg=(1) votes=(y)\n----\nVoteWon\n")
        var begun: [String] = []
        let trapped = folder.appendingPathComponent("quorum/a.txt").path
        let report = ScenarioReport([folder], trapped: [trapped]) { begun.append($0.lastPathComponent) }
        #expect(begun == ["b.txt"])
        #expect(report.status == 1)
        #expect(
            report.lines == [
                "quorum/a.txt  FAILED: it ended the runner", "quorum/b.txt  exact  passed",
                "2 files: 1 passed, 1 failed",
            ]
        )
    }

    @Test(arguments: [
        ("quorum/a.txt", "\nvote cfg=(1) votes=(y)\n", "a.txt:2: 'vote cfg=(1) votes=(y)' without ---- after it"),
        (
            "quorum/a.txt", "vote cfg=(1 votes=(y)\n----\nok\n",
            "a.txt:1: 'vote cfg=(1 votes=(y)' is no command with arguments"
        ),
        ("quorum/a.txt", "vote\n----\n----\nok\n", "a.txt:1: output that ---- twice begins and nothing ends"),
        ("quorum/a.txt", "----\n", "a.txt:1: '----' without ---- after it"),
        ("other/a.txt", "what\n----\nok\n", "a.txt:1: 'what' is a command of no kind"),
    ])
    func `what cannot be read is a failure with its place`(path: String, text: String, error: String) throws {
        try write(path, text)
        #expect(report.status == 1)
        #expect(report.lines.first == "\(path)  FAILED: \(error)")
    }

    @Test func `the commands tell a file's kind, and one that is unknown costs its own output only`() throws {
        try write("else/a.txt", "vote cfg=(1) votes=(y)\n----\nVoteWon\n")
        try write(
            "else/b.txt",
            "simple\nv1\n----\nvoters=(1)\n1: StateProbe match=0 next=1\n\nwhat\n----\nunknown command\n"
        )
        try write("else/c.txt", "_breakpoint\n----\nok\n\nwhat\n----\nunknown command\n\nwhat\n----\nok\n")
        #expect(report.lines.contains("else/a.txt  exact  passed"))
        #expect(report.lines.contains("else/b.txt  exact  passed"))
        #expect(report.lines.contains { $0.hasPrefix("else/c.txt  level 1  FAILED, 1 output differs") })
    }

    @Test func `blanks and the ends of lines are no part of a scenario`() throws {
        let text =
            "add-nodes\t1  voters=(1)\tindex=2\r\n---- \r\nok\r\n\r\nraft-state\r\n----\r\n"
            + "1: StateFollower (Voter) Term:0 Lead:0\r\n\r\n"
        let file = try ScenarioFile(name: "a", text: text)
        #expect(ScenarioRunner.run(file, .interaction).differences.isEmpty)
        #expect(file.blocks.map(\.command) == ["add-nodes", "raft-state"])
    }

    @Test func `a command may go on in the next line, and output may have blank lines`() throws {
        let file = try ScenarioFile(
            name: "a",
            text: "vote \\\n  cfg=(1)\n----\n----\none\n\ntwo\n----\n----\n\nvote\n----\nx\n"
        )
        #expect(file.blocks.map(\.expected) == [["one", "", "two"], ["x"]])
        #expect(file.blocks.first?.values("cfg") == ["1"])
        #expect(
            file.text(with: [["1"], ["2", "3"]])
                == "vote \\\n  cfg=(1)\n----\n----\n1\n----\n----\n\nvote\n----\n2\n3\n"
        )
    }
}

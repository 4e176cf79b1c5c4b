import Foundation

/// The kind of a scenario file, determined by its commands or else by its folder's name.
enum ScenarioKind: String, CaseIterable {
    case quorum
    case membership = "confchange"
    case interaction

    var commands: Set<String> {
        switch self {
        case .quorum: ["committed", "vote"]
        case .membership: ["simple", "enter-joint", "leave-joint"]
        case .interaction: InteractionScenario.commands
        }
    }
}

enum ScenarioRunner {
    struct Outcome {
        /// The differences that make the file fail.
        ///
        /// Interaction scenarios compare only outcomes; other kinds compare all output.
        var differences: [ScenarioDifference] = []
        /// For an interaction scenario, how many of its outputs differ, ignoring log lines.
        var structure: (different: Int, all: Int)?
        /// Each command's output, for rewriting the file.
        var outputs: [[String]] = []
    }

    /// Determines a file's kind from its commands, or else from its folder's name.
    static func kind(of file: ScenarioFile, in folder: String) throws -> ScenarioKind {
        for block in file.blocks {
            if let kind = ScenarioKind.allCases.first(where: { $0.commands.contains(block.command) }) { return kind }
        }
        if let kind = ScenarioKind(rawValue: folder) { return kind }
        throw ScenarioFile.SyntaxError(
            file: file.name,
            line: file.blocks[0].line,
            reason: "'\(file.blocks[0].command)' is a command of no kind"
        )
    }

    static func run(_ url: URL) throws -> Outcome {
        let file = try ScenarioFile(url)
        return run(file, try kind(of: file, in: url.deletingLastPathComponent().lastPathComponent))
    }

    static func run(_ file: ScenarioFile, _ kind: ScenarioKind) -> Outcome {
        var outcome = Outcome()
        var membership = MembershipScenario()
        let interaction = InteractionScenario()
        for block in file.blocks {
            func compare(_ expected: [String], _ actual: [String]) {
                guard expected != actual else { return }
                outcome.differences.append(
                    ScenarioDifference(
                        file: file.name,
                        line: block.line,
                        command: block.command,
                        expected: expected,
                        actual: actual
                    )
                )
            }
            let output: [String]
            switch kind {
            case .quorum:
                output = QuorumScenario.run(block)
                compare(block.expected, output)
            case .membership:
                output = membership.run(block)
                compare(block.expected, output)
            case .interaction:
                let result = interaction.run(block)
                output = result.output.isEmpty ? ["ok"] : result.output
                compare(result.expectedOutcome, result.outcome)
                let isDifferent = InteractionScenario.withoutLog(block.expected) != result.output
                let before = outcome.structure ?? (0, 0)
                outcome.structure = (before.different + (isDifferent ? 1 : 0), before.all + 1)
            }
            outcome.outputs.append(output)
        }
        return outcome
    }

    /// All text files below a folder, sorted by name; if `folder` is a file, just that file.
    static func files(in folder: URL) -> [URL] {
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: folder.path, isDirectory: &isFolder) else { return [] }
        guard isFolder.boolValue else { return [folder] }
        guard let all = FileManager.default.enumerator(at: folder, includingPropertiesForKeys: nil) else { return [] }
        return all.compactMap { $0 as? URL }.filter { $0.pathExtension == "txt" }.sorted { $0.path < $1.path }
    }

    /// Whether a text file is meant as a scenario, and not as a licence or a note.
    static func isScenario(_ file: URL) -> Bool {
        guard let text = try? String(contentsOf: file, encoding: .utf8) else { return false }
        return ScenarioFile.isScenario(text, commands: Set(ScenarioKind.allCases.flatMap(\.commands)))
    }
}

import Foundation

/// A verdict for each file of some folders: what `scripts/raft-scenarios` prints, and what it exits with.
///
///     quorum/majority_vote.txt  exact  passed
///     interaction/prevote.txt  level 1  passed · level 2  3 of 40 outputs differ
///
/// Level 1 compares outcomes: states, progress, logs and errors. Level 2 compares all output except log lines.
struct ScenarioReport {
    private(set) var lines: [String] = []
    /// The exit status: 0 for success, 1 if a file fails, 2 if there are no files.
    private(set) var status = 0

    /// Runs all files in the folders, calling `begins` before each.
    ///
    /// Files in `trapped` crashed an earlier run, and count as failed without running again.
    init(_ folders: [URL], trapped: Set<String> = [], begins: (URL) -> Void = { _ in }) {
        var passed = 0
        var failed = 0
        for folder in folders {
            let files = ScenarioRunner.files(in: folder)
            if files.isEmpty {
                let exists = FileManager.default.fileExists(atPath: folder.path)
                lines.append("\(folder.path)  skipped: \(exists ? "no scenario file (*.txt) in it" : "no such folder")")
            }
            for file in files {
                if trapped.contains(file.path) {
                    lines.append("\(Self.name(file))  FAILED: it ended the runner")
                    failed += 1
                } else if !ScenarioRunner.isScenario(file) {
                    lines.append("\(Self.name(file))  skipped: no scenario")
                } else {
                    begins(file)
                    if add(file) { passed += 1 } else { failed += 1 }
                }
            }
        }
        lines.append("\(passed + failed) files: \(passed) passed, \(failed) failed")
        status = failed > 0 ? 1 : passed > 0 ? 0 : 2
    }

    private static func name(_ file: URL) -> String {
        file.deletingLastPathComponent().lastPathComponent + "/" + file.lastPathComponent
    }

    private mutating func add(_ file: URL) -> Bool {
        let name = Self.name(file)
        do {
            let outcome = try ScenarioRunner.run(file)
            let count = outcome.differences.count
            let verdict = count == 0 ? "passed" : "FAILED, \(count) \(count == 1 ? "output differs" : "outputs differ")"
            if let structure = outcome.structure {
                let second =
                    structure.different == 0
                    ? "passed" : "\(structure.different) of \(structure.all) outputs differ"
                lines.append("\(name)  level 1  \(verdict) · level 2  \(second)")
            } else {
                lines.append("\(name)  exact  \(verdict)")
            }
            for difference in outcome.differences {
                lines += difference.description.split(separator: "\n").map { "    " + $0 }
            }
            return count == 0
        } catch {
            lines.append("\(name)  FAILED: \(error)")
            return false
        }
    }
}

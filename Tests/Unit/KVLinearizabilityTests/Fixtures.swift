import Foundation
import KVTestSupport

/// The recorded histories in ../shared, which a plain clone lacks.
enum Fixtures {
    static let histories = Project.file("../shared/fixtures/histories")

    static let exist = FileManager.default.fileExists(atPath: histories.appending(path: "expected.tsv").path)

    /// The file name and expected verdict of each register history.
    static let expected: [(file: String, isLinearizable: Bool)] = {
        // Without the fixtures there are no cases, and the tests that need them are reported as skipped.
        guard let table = try? String(contentsOf: histories.appending(path: "expected.tsv"), encoding: .utf8) else {
            return []
        }
        return table.split(separator: "\n").dropFirst().compactMap { line in
            let fields = line.split(separator: "\t")
            return fields.count == 2 ? (String(fields[0]), fields[1] == "true") : nil
        }
    }()

    static func text(_ name: String) throws -> String {
        try String(contentsOf: histories.appending(path: name), encoding: .utf8)
    }
}

import Foundation
import KVTestSupport

/// The project's files, for the tests that check layering and style.
enum SourceTree {
    struct File {
        /// The path from the root of the project.
        let path: String
        let lines: [Substring]

        var isGenerated: Bool { path.contains("/Generated/") }
    }

    static let root = Project.root

    static func exists(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: root.appending(path: path).path)
    }

    static func paths(in folder: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: root.appending(path: folder).path)
            .map { folder + "/" + $0 }
            .sorted()
    }

    static func swiftFiles(in folder: String) throws -> [File] {
        try paths(in: folder).filter { $0.hasSuffix(".swift") }.map { path in
            let text = try String(contentsOf: root.appending(path: path), encoding: .utf8)
            return File(path: path, lines: text.split(separator: "\n", omittingEmptySubsequences: false))
        }
    }
}

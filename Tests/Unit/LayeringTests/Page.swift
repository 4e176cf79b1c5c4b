import Foundation

/// A Markdown page of the manual.
struct Page {
    struct Link: Equatable {
        /// Relative to the project root.
        let path: String
        let anchor: String?
    }

    /// Relative to the project root.
    let path: String
    let text: String

    /// The README, the changelog, CONTRIBUTING and every page under docs.
    static func all() throws -> [Page] {
        try
            (["README.md", "CHANGELOG.md", "CONTRIBUTING.md"]
            + SourceTree.paths(in: "docs").filter { $0.hasSuffix(".md") }).map(read)
    }

    static func read(_ path: String) throws -> Page {
        Page(path: path, text: try String(contentsOf: SourceTree.root.appending(path: path), encoding: .utf8))
    }

    /// The page's links to files in the project.
    var links: [Link] {
        prose.flatMap { $0.matches(of: #/\]\(([^)#\s]*)(?:#([^)\s]*))?\)/#) }
            .filter { !$0.output.1.contains("://") }
            .map { Link(path: resolve($0.output.1), anchor: $0.output.2.map(String.init)) }
    }

    /// The anchors that GitHub generates for the page's headings.
    var anchors: [String] {
        prose.filter { $0.hasPrefix("#") }.map { line in
            let title = line.drop { $0 == "#" || $0 == " " }.lowercased()
            return title.filter { $0.isLetter || $0.isNumber || " -_".contains($0) }.replacing(" ", with: "-")
        }
    }

    /// The page's table rows, split into cells.
    var rows: [[String]] {
        prose.filter { $0.hasPrefix("| ") }.map { line in
            line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
        }
    }

    /// The lines outside of code blocks.
    private var prose: [Substring] {
        var isCode = false
        return text.split(separator: "\n").filter { line in
            if line.drop(while: { $0 == " " }).hasPrefix("```") { isCode.toggle() }
            return !isCode
        }
    }

    private func resolve(_ target: Substring) -> String {
        guard !target.isEmpty else { return path }
        var parts = path.split(separator: "/").dropLast()
        for part in target.split(separator: "/") where part != "." {
            if part == "..", !parts.isEmpty { parts.removeLast() } else { parts.append(part) }
        }
        return parts.joined(separator: "/")
    }
}

import Foundation

/// A page of docs/reference, built block by block.
struct Markdown {
    private var blocks: [String]

    init(title: String, source: String) {
        blocks = ["# \(title)", "<!-- `make reference` generates this page from \(source). Do not edit it. -->"]
    }

    var text: String { blocks.joined(separator: "\n\n") + "\n" }

    /// Appends a paragraph or another block, unless it is empty.
    mutating func add(_ block: String) {
        if !block.isEmpty { blocks.append(block) }
    }

    /// Appends a table, unless it has no rows.
    mutating func addTable(_ columns: [String], _ rows: [[String]]) {
        guard !rows.isEmpty else { return }
        let rule = "|" + String(repeating: "---|", count: columns.count)
        add(([Self.row(columns), rule] + rows.map(Self.row)).joined(separator: "\n"))
    }

    /// Escapes plain text, and turns the paths of the manual's pages into links.
    static func prose(_ text: String) -> String {
        text.replacing(#/[\\*~<|]/#) { "\\\($0.output)" }
            .replacing(#/docs/([\w/-]+\.md)/#) { "[\($0.output.0)](../\($0.output.1))" }
    }

    /// A code span for a table's cell, where a bar needs escaping even in code.
    static func code(_ text: String) -> String { "`\(text.replacing("|", with: "\\|"))`" }

    /// Joins the parts that are present, and ends each with a full stop.
    static func sentences(_ parts: String?...) -> String {
        parts.compactMap { $0 }.filter { !$0.isEmpty }.map { $0.hasSuffix(".") ? $0 : $0 + "." }.joined(separator: " ")
    }

    private static func row(_ cells: [String]) -> String { "| " + cells.joined(separator: " | ") + " |" }
}

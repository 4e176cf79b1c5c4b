import Foundation

/// A scenario as text: commands, each with what it is expected to print.
///
///     # a comment
///     command argument key=value key=(a,b,c)
///     optional lines of input
///     ----
///     the expected output, up to the first blank line
///
/// Output that contains blank lines is enclosed in double `----` lines. A trailing `\` continues a line.
/// CRLF line endings are accepted.
struct ScenarioFile {
    struct Block {
        let line: Int
        let command: String
        let arguments: [Argument]
        let input: [String]
        let expected: [String]
        /// The zero-based lines of the expected output in the file.
        let output: Range<Int>

        func values(_ key: String) -> [String]? { arguments.first { $0.key == key }?.values }
        func value(_ key: String) -> String? { values(key)?.first }
        func flag(_ key: String) -> Bool { ["1", "t", "T", "true", "True", "TRUE"].contains(value(key) ?? "") }
        /// The arguments that have no value.
        var words: [String] { arguments.filter { $0.values.isEmpty }.map(\.key) }
    }

    struct Argument {
        let key: String
        let values: [String]
    }

    struct SyntaxError: Error, CustomStringConvertible {
        let file: String
        let line: Int
        let reason: String

        var description: String { "\(file):\(line): \(reason)" }
    }

    let name: String
    let lines: [String]
    let blocks: [Block]

    init(_ url: URL) throws {
        guard let text = try? String(contentsOf: url, encoding: .utf8) else {
            throw SyntaxError(file: url.lastPathComponent, line: 1, reason: "no text file that can be read")
        }
        try self.init(name: url.lastPathComponent, text: text)
    }

    init(name: String, text: String) throws {
        self.name = name
        let lines = Self.lines(text)
        self.lines = lines
        var blocks: [Block] = []
        var place = 0
        while place < lines.count {
            let start = place + 1
            func wrong(_ reason: String) -> SyntaxError { SyntaxError(file: name, line: start, reason: reason) }
            var line = lines[place].trimmingCharacters(in: .whitespaces)
            place += 1
            guard !line.isEmpty, !line.hasPrefix("#") else { continue }
            while line.hasSuffix("\\"), place < lines.count {
                line = line.dropLast() + " " + lines[place].trimmingCharacters(in: .whitespaces)
                place += 1
            }
            var input: [String] = []
            while place < lines.count, !Self.isSeparator(lines[place]) {
                input.append(lines[place])
                place += 1
            }
            guard place < lines.count else { throw wrong("'\(line)' without \(Self.separator) after it") }
            place += 1
            let first: Int
            let end: Int
            if place < lines.count, Self.isSeparator(lines[place]) {
                first = place + 1
                guard
                    let last = lines.indices.first(where: {
                        $0 >= first && Self.isSeparator(lines[$0]) && $0 + 1 < lines.count
                            && Self.isSeparator(lines[$0 + 1])
                    })
                else { throw wrong("output that \(Self.separator) twice begins and nothing ends") }
                end = last
                place = last + 2
            } else {
                first = place
                while place < lines.count, !lines[place].trimmingCharacters(in: .whitespaces).isEmpty { place += 1 }
                end = place
            }
            let parts = Self.split(line)
            guard let command = parts.words.first, command != Self.separator, parts.isClosed else {
                throw wrong("'\(line)' is no command with arguments")
            }
            blocks.append(
                Block(
                    line: start,
                    command: command,
                    arguments: parts.words.dropFirst().map(Self.argument),
                    input: input,
                    expected: Array(lines[first..<end]),
                    output: first..<end
                )
            )
        }
        guard !blocks.isEmpty else { throw SyntaxError(file: name, line: 1, reason: "no command in it") }
        self.blocks = blocks
    }

    private static let separator = "----"

    private static func isSeparator(_ line: String) -> Bool {
        line.hasPrefix(separator) && line.dropFirst(separator.count).allSatisfy(\.isWhitespace)
    }

    private static func lines(_ text: String) -> [String] {
        // Swift treats CRLF as a single character, which does not match "\n".
        text.replacingOccurrences(of: "\r\n", with: "\n").split(separator: "\n", omittingEmptySubsequences: false)
            .map(String.init)
    }

    /// Whether a text looks like a scenario: it contains a `----` separator or starts with a known command.
    static func isScenario(_ text: String, commands: Set<String>) -> Bool {
        let lines = lines(text)
        guard !lines.contains(where: isSeparator) else { return true }
        let first = lines.first { !$0.allSatisfy(\.isWhitespace) && !$0.hasPrefix("#") }
        return first.flatMap { split($0).words.first }.map(commands.contains) ?? false
    }

    /// Splits a line at blanks outside parentheses, and reports whether all parentheses are closed.
    private static func split(_ line: String) -> (words: [String], isClosed: Bool) {
        var words: [String] = []
        var word = ""
        var depth = 0
        for character in line {
            if character == "(" { depth += 1 }
            if character == ")" { depth -= 1 }
            if depth < 0 { return (words, false) }
            if character.isWhitespace, depth == 0 {
                if !word.isEmpty { words.append(word) }
                word = ""
            } else {
                word.append(character)
            }
        }
        if !word.isEmpty { words.append(word) }
        return (words, depth == 0)
    }

    private static func argument(_ word: String) -> Argument {
        guard let equals = word.firstIndex(of: "=") else { return Argument(key: word, values: []) }
        var value = String(word[word.index(after: equals)...])
        if value.hasPrefix("("), value.hasSuffix(")") { value = String(value.dropFirst().dropLast()) }
        let values = value.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
        return Argument(key: String(word[..<equals]), values: values)
    }

    /// Returns the file's text with each block's expected output replaced by `outputs`.
    func text(with outputs: [[String]]) -> String {
        var changed = lines
        for (block, output) in zip(blocks, outputs).reversed() { changed.replaceSubrange(block.output, with: output) }
        return changed.joined(separator: "\n")
    }
}

struct ScenarioError: Error, CustomStringConvertible {
    let description: String
}

/// A block whose output is not what was expected.
struct ScenarioDifference: CustomStringConvertible {
    let file: String
    let line: Int
    let command: String
    let expected: [String]
    let actual: [String]

    var description: String {
        (["\(file):\(line): \(command)", "expected:"] + expected + ["actual:"] + actual).joined(separator: "\n")
    }
}

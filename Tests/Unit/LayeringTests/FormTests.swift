import Foundation
import KVTestSupport
import Testing

@Suite struct `form` {
    /// Files that are exempt from the 600-line limit, each with its own limit.
    static let longFiles: [String: Int] = [:]

    @Test func `no file is longer than 600 lines`() throws {
        let long = try Self.all().filter { $0.lines.count > Self.longFiles[$0.path] ?? 600 }
        #expect(long.map { "\($0.path): \($0.lines.count) lines; a second idea may want its own file" } == [])
    }

    @Test func `no code ends the process in place of an error`() throws {
        // Each pattern is split in two, so that a search for it does not match this file.
        let forbidden = [
            ("try" + "!", "throw, or prove with a precondition"),
            ("fatal" + "Error(", "throw, or use preconditionFailure"),
            ("as" + "! ", "cast with `as?`"), ("Task." + "detached", "use a task group or a service"),
        ]
        var problems: [String] = []
        for file in try SourceTree.swiftFiles(in: "Sources") where !file.isGenerated {
            for (index, line) in file.lines.enumerated() where !isComment(line) {
                for (mark, instead) in forbidden where line.contains(mark) {
                    problems.append("\(file.path):\(index + 1): \(mark) ends the process; \(instead)")
                }
            }
        }
        #expect(problems == [])
    }

    @Test func `no unfinished work is marked without an issue`() throws {
        var problems: [String] = []
        for file in try Self.all() {
            for (index, line) in file.lines.enumerated() {
                if line.contains("FIX" + "ME") {
                    problems.append("\(file.path):\(index + 1): finish it, or open an issue")
                }
                guard let mark = line.range(of: "TO" + "DO") else { continue }
                let rest = line[mark.upperBound...]
                if !rest.hasPrefix("(#") || rest.dropFirst(2).first?.isNumber != true {
                    problems.append("\(file.path):\(index + 1): name an issue, as in (#123), after the mark")
                }
            }
        }
        #expect(problems == [])
    }

    @Test func `what the compiler does not check says why it is safe`() throws {
        var problems: [String] = []
        for file in try Self.all() where !file.path.contains("/LayeringTests/") {
            for (index, line) in file.lines.enumerated() where !isComment(line) {
                guard line.contains("@unchecked Sendable") || line.contains("nonisolated(unsafe)") else { continue }
                if !hasReason(at: index, in: file.lines) {
                    problems.append("\(file.path):\(index + 1): give the reason in a comment with SENDABLE: above it")
                }
            }
        }
        #expect(problems == [])
    }

    @Test func `code asks a data type's traits instead of comparing types`() throws {
        // Redis defines SORT, SMEMBERS and the encoding `intset` for one type each.
        let exempt = [
            "CommandRun+Sort.swift", "ScriptKeys+Sorting.swift", "Listing.swift", "StoredCollection+Elements.swift",
        ]
        var problems: [String] = []
        for file in try SourceTree.swiftFiles(in: "Sources") where !exempt.contains(where: file.path.hasSuffix) {
            for (index, line) in file.lines.enumerated() where line.contains("ype ") && !isComment(line) {
                guard line.contains(#/[tT]ype [=!]= \.(hash|list|set|sortedSet|stream)\b/#) else { continue }
                problems.append("\(file.path):\(index + 1): a new type would miss this; ask TypeTraits or TypeCommands")
            }
        }
        #expect(problems == [])
    }

    @Test(.disabled(if: BugPatches.areApplied, "this build has the patches"), arguments: BugPatches.paths)
    func `the planted bugs of the core still apply as patches`(patch: String) throws {
        var (source, hunk, problems) = ("", "", [String]())
        // Each hunk's context and removed lines must still stand together in its file.
        let text = try String(contentsOf: Project.file(patch), encoding: .utf8) + "@@"
        for line in text.components(separatedBy: "\n") {
            if line.hasPrefix("@@") || line.hasPrefix("--- ") {
                if !hunk.isEmpty, !source.contains(hunk) { problems.append(hunk) }
                hunk = ""
                guard line.hasPrefix("--- ") else { continue }
                let path = line.dropFirst(4).prefix { $0 != "\t" }
                source = try String(contentsOf: Project.file(String(path)), encoding: .utf8)
            } else if !line.hasPrefix("+") {
                hunk += line.dropFirst() + "\n"
            }
        }
        #expect(problems == [], "update \(patch); docs/develop/testing.md says how")
    }

    @Test func `no file name has a space`() throws {
        let paths = try SourceTree.paths(in: "Sources") + SourceTree.paths(in: "Tests")
        #expect(paths.filter { $0.contains(" ") } == [])
    }

    @Test func `every Swift file belongs to a target of the manifest`() throws {
        // Package.swift includes kvfuzz only when scripts/fuzz builds it.
        let folders = try Manifest.shared.get().targets.map(\.path) + ["Tests/Fuzz/kvfuzz"]
        let unbuilt = try Self.all().map(\.path).filter { path in !folders.contains { path.hasPrefix($0 + "/") } }
        #expect(unbuilt == [])
    }

    private static func all() throws -> [SourceTree.File] {
        try (SourceTree.swiftFiles(in: "Sources") + SourceTree.swiftFiles(in: "Tests")).filter { !$0.isGenerated }
    }

    private func isComment(_ line: Substring) -> Bool { line.drop { $0 == " " }.hasPrefix("//") }

    /// Whether a declaration has a `SENDABLE:` comment above it or at the top of its body.
    private func hasReason(at index: Int, in lines: [Substring]) -> Bool {
        let body = lines[index..<min(index + 5, lines.count)]
        if body.contains(where: { $0.contains("// SENDABLE:") }) { return true }
        for (steps, line) in lines[..<index].reversed().enumerated() {
            let text = line.drop { $0 == " " }
            if text.contains("SENDABLE:") { return true }
            // Keep scanning upward only through comments, attributes and the declaration's own lines.
            let isDeclaration = text.hasPrefix("@") || text.hasSuffix(",") || text.hasSuffix("(") || steps == 0
            guard text.hasPrefix("//") || (isDeclaration && !text.isEmpty) else { return false }
        }
        return false
    }
}

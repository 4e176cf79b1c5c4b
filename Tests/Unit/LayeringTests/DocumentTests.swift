import Foundation
import Testing

@Suite struct `documents` {
    @Test func `every link leads to a file, and to a heading if it names one`() throws {
        let pages = try Page.all()
        let anchors = Dictionary(uniqueKeysWithValues: pages.map { ($0.path, $0.anchors) })
        var broken: [String] = []
        for page in pages {
            for link in page.links {
                if !SourceTree.exists(link.path) {
                    broken.append("\(page.path): \(link.path)")
                } else if let anchor = link.anchor, anchors[link.path]?.contains(anchor) != true {
                    broken.append("\(page.path): \(link.path)#\(anchor)")
                }
            }
        }
        #expect(broken == [])
    }

    @Test func `links lead from the README to every file under docs`() throws {
        let links = Dictionary(uniqueKeysWithValues: try Page.all().map { ($0.path, $0.links.map(\.path)) })
        var (reached, open): (Set<String>, [String]) = ([], ["README.md"])
        while let path = open.popLast() {
            if reached.insert(path).inserted { open += links[path] ?? [] }
        }
        #expect(try SourceTree.paths(in: "docs").filter { $0.contains(".") && !reached.contains($0) } == [])
    }

    @Test func `links and headings are read outside of code blocks`() {
        let page = Page(
            path: "docs/a/b.md",
            text: "## A `full` disk, again\n[x](../c.md#d) [y](#e) [z](https://example.net)\n```\n# no\n[w](no.md)\n```"
        )
        #expect(page.anchors == ["a-full-disk-again"])
        #expect(page.links == [.init(path: "docs/c.md", anchor: "d"), .init(path: "docs/a/b.md", anchor: "e")])
    }

    @Test func `every page that a comment or a message names exists`() throws {
        var missing: [String] = []
        for file in try SourceTree.swiftFiles(in: "Sources") {
            let names = file.lines.filter { $0.contains("docs/") }.flatMap { $0.matches(of: #/docs/[\w/-]+\.md/#) }
            missing += names.filter { !SourceTree.exists(String($0.output)) }.map { "\(file.path): \($0.output)" }
        }
        #expect(missing == [])
    }

    @Test func `every command of make and every script that is named exists`() throws {
        let rules = try Page.read("Makefile").text.split(separator: "\n").compactMap { line in
            line.firstMatch(of: #/^([a-z][a-z-]*):/#).map { String($0.output.1) }
        }
        var missing: [String] = []
        for page in try Page.all() {
            let text = page.text
            for name in text.matches(of: #/(?:`|\n)make ([a-z][a-z-]*)/#).map({ String($0.output.1) })
            where !rules.contains(name) {
                missing.append("\(page.path): make \(name)")
            }
            for path in text.matches(of: #/\bscripts/[a-z0-9-]+/#).map({ String($0.output) }) {
                let file = SourceTree.root.appending(path: path).path
                if !FileManager.default.isExecutableFile(atPath: file) { missing.append("\(page.path): \(path)") }
            }
        }
        #expect(missing == [])
    }

    @Test func `every row of the threat model names tests that are there`() throws {
        let files = Set(
            try SourceTree.swiftFiles(in: "Tests").map {
                String(($0.path.split(separator: "/").last ?? "").dropLast(".swift".count))
            }
        )
        let targets = Set(try Manifest.shared.get().targets.map(\.name))
        var wrong: [String] = []
        var rows = 0
        for cells in try Page.read("docs/design/threats.md").rows {
            guard cells.count == 3, cells[0] != "attack" else { continue }
            rows += 1
            let tests = cells[2].matches(of: #/`([A-Za-z]+)`/#).map { String($0.output.1) }
            if tests.isEmpty || tests.contains(where: { !files.contains($0) && !targets.contains($0) }) {
                wrong.append(cells[0])
            }
        }
        #expect(wrong == [])
        #expect(rows > 30)
    }

    @Test func `the architecture page names every module`() throws {
        let page = try Page.read("docs/develop/architecture.md").text
        #expect(try Manifest.shared.get().modules.map(\.name).filter { !page.contains("`\($0)`") } == [])
    }

    @Test func `every source path that a page names exists`() throws {
        var missing: [String] = []
        for page in try Page.all() {
            let paths = page.text.matches(of: #/`((?:Sources|Tests)/[\w/+.-]+)`/#).map { String($0.output.1) }
            missing += paths.filter { !SourceTree.exists($0) }.map { "\(page.path): \($0)" }
        }
        #expect(missing == [])
    }
}

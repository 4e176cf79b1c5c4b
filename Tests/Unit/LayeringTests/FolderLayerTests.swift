import Foundation
import Testing

/// The folders of a large module are layers: code may use its own folder and the lower ones, so they form no circle.
@Suite struct FolderLayerTests {
    /// The folders of each module, from the lowest layer to the highest.
    ///
    /// A subfolder belongs to the layer that contains it.
    private static let layers = [
        "Sources/Storage/KVStorage": [
            "Basics", "Table", "Manifest", "Memtable", "Iteration", "Compaction", "Engine", "Inspection",
        ],
        "Sources/Cluster/KVNodeCore": [
            "Settings", "Running", "Groups", "Peers", "Directory", "Calls", "Leaders", "Opening", "Storage",
            "Health", "Core", "Services",
        ],
        "Sources/Cluster/KVRouting": [
            "Rules", "Parking", "Router", "Scans", "Proxy", "Transactions", "Sessions", "Changes", "Waiting",
            "Messages", "Etcd", "Assembly",
        ],
        "Sources/Control/KVOperations": [
            "Replicas", "Storage", "Clocks", "Readiness", "Reports", "Leadership", "Membership", "Standby",
            "Placement", "Users", "Admin", "Recovery", "Eviction", "Health", "Usage", "Sentinel", "Overview",
            "Assembly",
        ],
        "Sources/Protocols/KVHTTP": [
            "Messages", "Listener", "Connection", "Calls", "Changes", "Routes", "FastPath", "Server",
        ],
        "Sources/Protocols/KVAdminHTTP": ["Paths", "Audit", "Handlers", "Console", "Serving"],
    ]

    @Test(arguments: layers.keys.sorted()) func `every file is in a layer`(module: String) throws {
        #expect(Set(try SourceTree.swiftFiles(in: module).map(Self.folder)) == Set(Self.layers[module] ?? []))
    }

    @Test(arguments: layers.keys.sorted()) func `no layer names a declaration of a higher one`(module: String) throws {
        #expect(Self.upwardReferences(try SourceTree.swiftFiles(in: module), Self.layers[module] ?? []) == [])
    }

    @Test func `an upward reference is found in code and ignored in comments`() {
        let files = [
            SourceTree.File(
                path: "Sources/Storage/KVStorage/Engine/A.swift",
                lines: ["package final class High: Low {}"]
            ),
            SourceTree.File(
                path: "Sources/Storage/KVStorage/Table/B.swift",
                lines: ["protocol Low {}  // High", "extension High {}"]
            ),
        ]
        #expect(
            Self.upwardReferences(files, ["Table", "Engine"]) == [
                "Sources/Storage/KVStorage/Table/B.swift:2: High is declared in Engine"
            ]
        )
    }

    private static func upwardReferences(_ files: [SourceTree.File], _ layers: [String]) -> [String] {
        func layer(_ file: SourceTree.File) -> Int { layers.firstIndex(of: folder(file)) ?? 0 }
        var declaringLayers: [Substring: Int] = [:]
        for file in files {
            for name in file.lines.compactMap(declaredName) { declaringLayers[name] = layer(file) }
        }
        var problems: [String] = []
        for file in files {
            let own = layer(file)
            for (index, line) in file.lines.enumerated() {
                for word in words(line) {
                    guard let other = declaringLayers[word], other > own else { continue }
                    problems.append("\(file.path):\(index + 1): \(word) is declared in \(layers[other])")
                }
            }
        }
        return problems
    }

    /// The top-level type or function that a line declares for use in other files.
    private static func declaredName(_ line: Substring) -> Substring? {
        guard !line.hasPrefix(" "), !line.hasPrefix("private") else { return nil }
        let keywords: Set<Substring> = ["struct", "class", "enum", "protocol", "actor", "typealias", "func"]
        return words(line).drop { !keywords.contains($0) }.dropFirst().first
    }

    private static func words(_ line: Substring) -> [Substring] {
        line[..<(line.range(of: "//")?.lowerBound ?? line.endIndex)].split { !$0.isLetter && !$0.isNumber && $0 != "_" }
    }

    private static func folder(_ file: SourceTree.File) -> String { String(file.path.split(separator: "/")[3]) }
}

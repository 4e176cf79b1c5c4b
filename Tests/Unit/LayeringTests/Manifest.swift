import Foundation
import Testing

/// The table of modules in Package.swift, as the package manager evaluates it.
struct Manifest: Decodable {
    struct Target: Decodable {
        fileprivate struct Dependency: Decodable {
            /// `dump-package` encodes each dependency as an array whose first element is the name.
            let target: [String?]?
            let product: [String?]?
        }

        let name: String
        let path: String
        fileprivate let dependencies: [Dependency]

        /// The modules of this project on which this target depends directly.
        var ours: Set<String> { Set(dependencies.compactMap { $0.target?[0] }) }
        /// The products of other packages on which this target depends directly.
        var foreign: Set<String> { Set(dependencies.compactMap { $0.product?[0] }) }
    }

    let targets: [Target]

    /// The modules under Sources.
    var modules: [Target] { targets.filter { $0.path.hasPrefix("Sources/") } }

    /// Evaluated once for all tests.
    static let shared = Result { try evaluate() }

    private static func evaluate() throws -> Manifest {
        // Use a scratch folder, because a running build or `swift test` may have locked the usual build folder.
        let scratch = FileManager.default.temporaryDirectory.appending(path: "kv-manifest-\(UUID())")
        defer { try? FileManager.default.removeItem(at: scratch) }
        let (process, output) = (Process(), Pipe())
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = [
            "swift", "package", "--package-path", SourceTree.root.path, "--scratch-path", scratch.path, "dump-package",
        ]
        // Drop the KV_ variables, which would make Package.swift declare only some of its targets.
        process.environment = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("KV_") }
        process.standardOutput = output
        try process.run()
        let json = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        try #require(process.terminationStatus == 0)
        return try JSONDecoder().decode(Manifest.self, from: json)
    }
}

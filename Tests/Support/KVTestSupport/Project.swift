package import Foundation

/// The checkout that the tests were built from.
package enum Project {
    /// The folder of Package.swift.
    package static let root: URL = {
        var root = URL(filePath: #filePath)
        for _ in 0..<4 { root.deleteLastPathComponent() }
        return root
    }()

    /// The file or folder at `path`, which is relative to the root.
    package static func file(_ path: String) -> URL { root.appending(path: path).standardizedFileURL }

    package static func text(of path: String) throws -> String { try String(contentsOf: file(path), encoding: .utf8) }
}

import Foundation
import KVTLS
import KVTestSupport

/// A CA and node certificates, made by scripts/certificates.
struct Certificates {
    let folder: URL

    static let root = Project.root

    /// Whether openssl is installed, which the script needs.
    static let canBeMade = FileManager.default.isExecutableFile(atPath: "/usr/bin/openssl")

    init(_ nodes: [String] = ["n1", "n2"]) async throws {
        folder = FileManager.default.temporaryDirectory.appending(path: "kv-tls-\(UUID().uuidString.prefix(8))")
        try await make(nodes)
    }

    /// Creates the certificates that do not exist yet.
    func make(_ nodes: [String]) async throws {
        try await run(Self.root.appending(path: "scripts/certificates"), ["--out", folder.lastPathComponent] + nodes)
    }

    /// Runs a program in the parent of the folder.
    func run(_ program: URL, _ arguments: [String]) async throws {
        let process = Process()
        process.executableURL = program
        process.currentDirectoryURL = folder.deletingLastPathComponent()
        process.arguments = arguments
        process.standardOutput = FileHandle.nullDevice
        // Wait asynchronously, so that other tests' threads are not blocked.
        let status = try await withCheckedThrowingContinuation { continuation in
            process.terminationHandler = { continuation.resume(returning: $0.terminationStatus) }
            do {
                try process.run()
            } catch {
                continuation.resume(throwing: error)
            }
        }
        guard status == 0 else { throw CocoaError(.executableLoad) }
    }

    func path(_ name: String) -> String { folder.appending(path: name).path }

    func files(_ node: String) -> TLSFiles {
        TLSFiles(certificate: path("\(node).pem"), key: path("\(node).key"), authority: path("ca.pem"))
    }

    func remove() {
        // Leftover files do not affect later runs.
        try? FileManager.default.removeItem(at: folder)
    }
}

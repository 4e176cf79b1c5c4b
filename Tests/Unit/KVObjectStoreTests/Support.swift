import Foundation
import KVDigest
import KVObjectStore
import Testing

/// A temporary folder, which lasts as long as this object.
final class Scratch: Sendable {
    let path = FileManager.default.temporaryDirectory.path + "/kv-objects-" + UUID().uuidString.prefix(8)

    init() throws { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) }
    deinit { try? FileManager.default.removeItem(atPath: path) }

    @discardableResult
    func write(_ name: String, _ text: String) throws -> String {
        try Data(text.utf8).write(to: URL(filePath: "\(path)/\(name)"))
        return "\(path)/\(name)"
    }

    func names(in folder: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: "\(path)/\(folder)").sorted()
    }
}

struct Interruption: Error {}

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// Bytes with a prime period, so that a shifted or swapped piece differs.
func pattern(_ count: Int) -> [UInt8] {
    var result = (0..<251).map(UInt8.init)
    while result.count < count { result += result }
    return Array(result.prefix(count))
}

func key(_ seed: String = "test") throws -> EncryptionKey {
    try EncryptionKey(file: Digest.sha256(bytes(seed)), path: "key")
}

/// The error that `body` must throw.
@discardableResult
func failure(
    _ kind: ObjectStoreError.Kind,
    saying text: String = "",
    sourceLocation: SourceLocation = #_sourceLocation,
    _ body: () async throws -> Void
) async -> String {
    let error = await #expect(throws: ObjectStoreError.self, sourceLocation: sourceLocation) { try await body() }
    let message = error?.description ?? ""
    #expect(
        error?.kind == kind && (text.isEmpty || message.contains(text)),
        "\(message)",
        sourceLocation: sourceLocation
    )
    return message
}

extension ObjectStore {
    func upload(_ name: String, _ whole: [UInt8], pieceSize: Int, thenFails: Bool = false) async throws {
        var rest = whole[...]
        try await upload(name) {
            if rest.isEmpty, thenFails { throw Interruption() }
            defer { rest = rest.dropFirst(pieceSize) }
            return rest.isEmpty ? nil : Array(rest.prefix(pieceSize))
        }
    }
}

/// Runs a program to its end without blocking a thread.
func finish(_ process: Process, while body: () async throws -> Void = {}) async throws -> Int32 {
    let (statuses, continuation) = AsyncStream.makeStream(of: Int32.self)
    process.terminationHandler = { continuation.yield($0.terminationStatus) }
    try process.run()
    try await body()
    return await statuses.first { _ in true } ?? -1
}

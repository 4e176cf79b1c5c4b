import Foundation
import Testing

@testable import kvbench

/// Tests how the `fill` workloads empty their directory.
struct EngineFolderTests {
    @Test func `only what a benchmark made is removed`() throws {
        let path = NSTemporaryDirectory() + "kv-engine-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let folder = EngineFolder(path: path)
        try folder.removeOwn()
        try FileManager.default.createDirectory(atPath: path + "/groups", withIntermediateDirectories: true)
        try Data("id: 1".utf8).write(to: URL(filePath: path + "/node.yaml"))
        let refusal = #expect(throws: BenchmarkError.self) { try folder.removeOwn() }
        #expect(refusal?.description.contains("groups, node.yaml") == true)
        #expect(FileManager.default.fileExists(atPath: path + "/node.yaml"))
        try folder.claim()
        try folder.removeOwn()
        #expect(!FileManager.default.fileExists(atPath: path))
    }
}

import Foundation
import KVFakeObjectStore
import KVObjectStore
import KVTestSupport
import Testing

@Suite struct `every object store` {
    private static let hasSeaweed: Bool = {
        let environment = ProcessInfo.processInfo.environment
        let paths = (environment["PATH"] ?? "").split(separator: ":").map { "\($0)/weed" }
        return (paths + [environment["WEED"] ?? ""]).contains(where: FileManager.default.isExecutableFile)
    }()

    @Test func `keeps the contract in memory`() async throws { try await check(MemoryStore(pageCountMax: 2)) }

    @Test(arguments: [false, true]) func `keeps the contract in a folder`(isEncrypted: Bool) async throws {
        let scratch = try Scratch()
        try await check(EncryptedStore(FolderStore(scratch.path + "/a"), key: isEncrypted ? key() : nil))
        #expect(try scratch.names(in: "a") == [".uploads"])
        #expect(try scratch.names(in: "a/.uploads") == [])
    }

    @Test(.thorough, .enabled(if: hasSeaweed, "SeaweedFS is not installed"))
    func `keeps the contract in SeaweedFS`() async throws {
        let (process, input, output) = (Process(), Pipe(), Pipe())
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = ["python3", Project.file("scripts/lib/seaweed_server.py").path]
        (process.standardInput, process.standardOutput) = (input, output)
        let status = try await finish(process) {
            defer { try? input.fileHandleForWriting.close() }
            let line = await withCheckedContinuation { continuation in
                Thread { continuation.resume(returning: output.fileHandleForReading.availableData) }.start()
            }
            try await checkServer(JSONDecoder().decode(Server.self, from: line))
        }
        #expect(status == 0)
    }

    private struct Server: Decodable {
        let endpoint: String
        let bucket: String
        let credentials: String
    }

    private func checkServer(_ server: Server) async throws {
        func open(_ location: String, credentials: String = server.credentials) async throws -> any ObjectStore {
            try await Destination(location, endpoint: server.endpoint, credentialsFile: credentials).open(
                environment: [:])
        }
        let store = try await open("s3://\(server.bucket)/kv prod+ü&1/a")
        try await check(store, largeSize: 9 << 20)
        #expect(try await store.removeAbandonedUploads(olderThan: .zero) { _ in true } == 0)

        // While it waits for its second piece, the upload looks like that of a killed process.
        var piece: [UInt8]? = pattern(9 << 20)
        await failure(.invalid, saying: "aborted") {
            try await store.upload("abandoned") {
                defer { piece = nil }
                guard piece == nil else { return piece }
                let young = try await store.removeAbandonedUploads(olderThan: .seconds(3600)) { _ in true }
                let all = try await store.removeAbandonedUploads(olderThan: .zero) { _ in true }
                #expect(young == 0 && all == 1)
                return nil
            }
        }

        await failure(.missingBucket) { try await open("s3://other").prepare() }
        let scratch = try Scratch()
        let wrong = try String(contentsOfFile: server.credentials, encoding: .utf8).replacing(
            "_key = ",
            with: "_key = x"
        )
        let stranger = try await open("s3://\(server.bucket)", credentials: scratch.write("wrong", wrong))
        await failure(.refused, saying: "SignatureDoesNotMatch") { try await stranger.prepare() }
        withExtendedLifetime(scratch) {}
    }

    private func check(_ store: any ObjectStore, largeSize: Int = (1 << 20) + 5) async throws {
        try await store.prepare()
        try await store.prepare()
        #expect(try await store.getIfPresent("a/1") == nil)
        await failure(.notFound, saying: "a/1") { _ = try await store.get("a/1") }
        for name in ["", "/a", "a/", "a//b", "../a", "a/.b", "a b"] {
            await failure(.invalid) { try await store.put(name, []) }
        }

        try await store.put("a/1", [9])
        try await store.put("a/1", [1, 2])
        try await store.putIfAbsent("a/2@x=1", [])
        await failure(.exists) { try await store.putIfAbsent("a/1", [1, 2]) }
        await failure(.exists) { try await store.putIfAbsent("a/2@x=1", [3]) }
        #expect(try await store.get("a/1") == [1, 2])
        #expect(try await store.get("a/2@x=1") == [])
        await failure(.damaged) { _ = try await store.get("a/1", sizeMax: 1) }

        let winners = await withTaskGroup(of: UInt8?.self) { group in
            for writer: UInt8 in 0..<6 {
                group.addTask { (try? await store.putIfAbsent("b/c/d", [writer])).map { writer } }
            }
            return await group.reduce(into: [UInt8]()) { if let writer = $1 { $0.append(writer) } }
        }
        #expect(try await store.get("b/c/d") == winners)

        let large = pattern(largeSize)
        try await store.upload("large", large, pieceSize: 700_001)
        await #expect(throws: Interruption.self) {
            try await store.upload("large", Array(large.dropFirst()), pieceSize: 700_001, thenFails: true)
        }
        await #expect(throws: Interruption.self) { try await store.download("large") { _ in throw Interruption() } }
        let scratch = try Scratch()
        #expect(try await store.download("large", toFile: scratch.path + "/copy") == UInt64(largeSize))
        await failure(.notFound) { try await store.download("none", toFile: scratch.path + "/none") }
        await failure(.localFile) { try await store.upload("none", fromFile: scratch.path + "/none") }
        try await store.upload("large2", fromFile: scratch.path + "/copy")
        #expect(try scratch.names(in: "") == ["copy"])
        let isSame = try await Data(store.get("large2")) == Data(large)
        #expect(isSame)

        let all = try await store.listAll(prefix: "")
        #expect(all.map(\.name) == ["a/1", "a/2@x=1", "b/c/d", "large", "large2"])
        #expect(all.map(\.size) == [2, 0, 1, UInt64(largeSize), UInt64(largeSize)])
        #expect(try await store.listAll(prefix: "a/2") == [all[1]])
        #expect(try await store.listAll(prefix: "none/") == [])
        for (index, object) in all.enumerated() {
            let page = try await store.list(prefix: "", after: object.name, countMax: 1)
            #expect(page.objects == Array(all.dropFirst(index + 1).prefix(1)))
            #expect(page.isTruncated || index >= all.count - 2)
        }
        try await store.delete(all.map(\.name) + ["never/there"])
        #expect(try await store.listAll(prefix: "") == [])
    }
}

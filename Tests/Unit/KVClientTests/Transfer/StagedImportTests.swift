import KVBase
import Testing

@testable import KVClient
@testable import KVTransfer

struct StagedImportTests {
    /// Imports into a fake node on which `k` exists, and expects a refusal that has not touched that key.
    ///
    /// `exec` is the node's reply to the transactions that write.
    private func expectUntouched(by lines: String, exec: String, reason: String) async throws {
        let execs = FakeServer.Log()
        let server = try await FakeServer.start { words, _ in
            if words.contains("RESTORE") { return .reply("-ERR the value is too large for RESTORE\r\n") }
            guard words.last == "EXEC" else { return .reply(":1\r\n") }
            return .reply(execs.add(words) == 0 ? "*1\r\n-ERR no such key\r\n" : exec)
        }
        var options = ImportOptions(RecordSpecification(format: .jsonl, keyColumns: [.name("key")]))
        (options.requestTimeout, options.giveUpAfter) = (.seconds(300), .seconds(900))
        let summary = try await Importer(endpoints: [server.endpoint], source: MemorySource(lines), options: options)
            .run()
        #expect(summary.acknowledged == 0 && summary.refused == summary.records)
        #expect(summary.examples.first?.reason.contains(reason) == true)
        // The only RENAME is the probe, which precedes the temporary key.
        let naming = server.requests.filter { $0.contains("k") && !$0.contains("RESTORE") && $0[0] != "EXISTS" }
        #expect(naming.map { $0[0] } == ["RENAME"])
        #expect(server.requests.last?.contains("DEL") == true)
        try await server.stop()
    }

    @Test func `a node that stops a bitmap's transaction halfway keeps the old value`() async throws {
        try await expectUntouched(
            by: #"{"key":"k","length":140000000,"ranges":[{"offset":0,"value64":"gA=="}]}"#,
            exec: "*3\r\n:1\r\n-ERR string exceeds maximum allowed size\r\n:1\r\n",
            reason: "exceeds maximum"
        )
    }

    @Test func `a collection whose first part was evicted does not replace the old value`() async throws {
        let lines = (1...2).map { #"{"key":"k","type":"set","part":\#($0),"elements":[{"member":"a"}]}"# + "\n" }
        try await expectUntouched(by: lines.joined(), exec: "*3\r\n:0\r\n:1\r\n:1\r\n", reason: "evicted")
    }

    @Test(arguments: ["", "{tag}x", "a{}b}", "open{", "}{", "{\(String(repeating: "x", count: 300))}"])
    func `a temporary key has the slot and the prefix of its key`(name: String) {
        let staged = StagedKey(importing: bytes(name))
        #expect(Slot(key: staged.name) == Slot(key: bytes(name)) && staged.name.starts(with: name.utf8.prefix(256)))
    }

    private static let ends: [([UInt8], String?)] = [
        ([0, 0], "i9 4294967295 0"), ([2, 1, 2], "i17 4294967295 258"), ([1, 0xff], "i9 4294967295 -1"),
        ([0, 0, 0, 0, 0, 0, 0, 0, 6], "i64 4294967295 3"), ([0, 0, 0, 0, 0, 0, 0, 0, 1], nil),
    ]

    @Test(arguments: ends) func `the bytes past 512 MiB become one field`(end: [UInt8], field: String?) {
        var string = SparseString()
        end.withUnsafeBytes { string.append($0, at: 512 << 20 - 1) }
        let split = StringLoad(key: [0x6b], string, expiry: .keep).splitAtHighestOffset()
        let words = split?.tail.dropFirst(3).map { escapedText($0) }
        #expect(words?.joined(separator: " ") == field)
        if let split { #expect(split.head.length == 512 << 20) }
    }
}

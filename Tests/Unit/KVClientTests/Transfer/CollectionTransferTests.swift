import Foundation
import Testing

@testable import KVClient
@testable import KVTransfer

/// Collections in exports, imports and loads.
struct CollectionTransferTests {
    private static let exported = RecordSpecification(format: .jsonl, keyColumns: [.name("key")])
    private static let listLines = """
        {"key":"l","type":"list","part":1,"elements":[{"member":"a"},{"member":"b"}]}
        {"key":"l","type":"list","part":2,"elements":[{"member":"c"}],"expiresAt":99}
        {"key":"l","type":"list","part":3,"elements":[{"member":"d"}]}

        """

    private func read(_ text: [UInt8]) throws -> [Record] {
        var reader = RecordReader(Self.exported)
        var records: [Record] = []
        reader.feed(text)
        while let record = try reader.next() { records.append(record) }
        reader.finish()
        while let record = try reader.next() { records.append(record) }
        return records
    }

    private func lines(_ type: KeyType, _ elements: [ValueElement], key: [UInt8] = bytes("k")) -> [UInt8] {
        var (writer, out) = (CollectionLineWriter(key: key), [UInt8]())
        writer.append(ValuePage(type: type, count: 0, version: 1, expiresAt: 77, elements: elements), to: &out)
        return out
    }

    /// Starts a fake node that queues commands.
    ///
    /// The `exec` closure chooses the reply to each EXEC, given the number of earlier EXECs.
    private func node(
        hasSessions: Bool = true,
        exec: @escaping @Sendable (Int) -> FakeServer.Action
    ) async throws -> FakeServer {
        let execs = FakeServer.Log()
        return try await FakeServer.start { words, _ in
            if !hasSessions, words.contains("OPEN") { return .reply("-NOPERM no sessions\r\n") }
            if words.last == "EXEC" { return exec(execs.add(words)) }
            return .reply(words.contains("OPEN") ? ":7\r\n" : words == ["MULTI"] ? "+OK\r\n" : "+QUEUED\r\n")
        }
    }

    private func sent(to server: FakeServer) -> [String] { server.requests.map { $0.joined(separator: " ") } }

    @Test func `a line has the documented form`() {
        let text = lines(.hash, [ValueElement(bytes("f"), value: [0xff], expiresAt: 5)])
        #expect(
            String(decoding: text, as: UTF8.self) == """
                {"key":"k","type":"hash","part":1,"elements":[{"member":"f","value64":"/w==","expiresAt":5}],"expiresAt":77}

                """
        )
    }

    @Test(arguments: [KeyType.hash, .list, .set, .sortedSet, .stream])
    func `written collections are read back unchanged`(type: KeyType) throws {
        let scores: [Double] = [0.1, -.infinity, 1e300, -3]
        let elements = zip([[], [0xff, 0], bytes("\"\n\\é"), bytes("1")], scores).map { member, score in
            let value = type.traits.hasValues ? member + [0] : []
            return ValueElement(
                member,
                value: value,
                score: type == .sortedSet ? score : 0,
                expiresAt: type == .hash ? UInt64(value.count) : 0
            )
        }
        let record = try #require(try read(lines(type, elements, key: [0xfe])).first)
        #expect(record.key == [0xfe] && record.expiresAt == 77)
        #expect(record.collection == CollectionPart(type: type, number: 1, offset: 0, elements: elements))
    }

    @Test func `a part ends at 5,000 elements or 1 MiB`() throws {
        let parts = try read(lines(.list, Array(repeating: ValueElement([0x61]), count: 5_001))).compactMap(
            \.collection
        )
        #expect(parts.map(\.elements.count) == [5_000, 1] && parts.map(\.offset) == [0, 5_000])
        let large = [2 << 20, 1 << 19, 1 << 19, 1].map { ValueElement(Array(repeating: 0, count: $0)) }
        #expect(LoadCommands.parts(of: large).map(\.count) == [1, 2, 1])
    }

    @Test func `a line with a value is a string, whatever else it has`() throws {
        let record = try #require(try read(bytes(#"{"key":"k","type":"set","elements":[],"Value":"v"}"#)).first)
        #expect(record.collection == nil && record.value == bytes("v"))
    }

    @Test(arguments: [
        (#""type":"graph","elements":[]"#, "expected hash, list, set, zset or stream"),
        (#""type":"list","part":0,"elements":[]"#, "'part' must be"),
        (#""type":"list","part":5,"elements":[]"#, "does not follow its part 4"),
        (#""type":"set","part":4,"elements":[]"#, "does not follow its part 3"),
        (#""type":"set","elements":["a"]"#, "array of objects"),
        (#""type":"hash","elements":[{"member":"a"}]"#, "needs 'value'"),
        (#""type":"zset","elements":[{"member":"a","score":"nan"}]"#, "needs a 'score'"),
        (#""type":"set","elements":[\#(String(repeating: "{},", count: 5_000)){}]"#, "at most 5000"),
    ])
    func `an invalid line stops the import`(fields: String, reason: String) {
        let error = #expect(throws: RecordError.self) { try read(bytes(Self.listLines + #"{"key":"l",\#(fields)}"#)) }
        #expect(error?.line == 4 && error?.description.contains(reason) == true)
    }

    @Test func `without sessions, a resent part of a list first cuts off its earlier copy`() async throws {
        let server = try await node(hasSessions: false) { $0 == 1 ? .close : .reply("*1\r\n:1\r\n") }
        var options = ImportOptions(Self.exported)
        options.inFlightMax = 1
        options.requestTimeout = .seconds(300)
        options.giveUpAfter = .seconds(900)
        let importer = Importer(endpoints: [server.endpoint], source: MemorySource(Self.listLines), options: options)
        #expect(try await importer.run().isComplete)
        let second = ["MULTI", "LTRIM l 0 1", "RPUSH l c", "PEXPIREAT l 99", "EXEC"]
        let third = ["MULTI", "LTRIM l 0 2", "RPUSH l d", "EXEC"]
        let writes = Array(sent(to: server).drop { $0 != "MULTI" })
        #expect(writes == ["MULTI", "DEL l", "RPUSH l a b", "EXEC"] + second + second + third)
        try await server.stop()
    }

    @Test func `without sessions, the parts after a refused one are not sent`() async throws {
        let server = try await node(hasSessions: false) {
            .reply($0 == 1 ? "*2\r\n+OK\r\n-ERR too long\r\n" : "*1\r\n:1\r\n")
        }
        var options = ImportOptions(Self.exported)
        options.requestTimeout = .seconds(300)
        options.giveUpAfter = .seconds(900)
        let importer = Importer(endpoints: [server.endpoint], source: MemorySource(Self.listLines), options: options)
        let summary = try await importer.run()
        #expect(
            summary.examples.map(\.reason)
                == [
                    "refused: ERR too long; the key has only its earlier parts",
                    "refused: an earlier part of this key was refused",
                ]
        )
        #expect(!sent(to: server).contains("RPUSH l d"))
        try await server.stop()
    }

    @Test func `a load whose reply was lost is sent again under the same number`() async throws {
        let server = try await node { $0 == 0 ? .close : .reply("*1\r\n:1\r\n") }
        let client = KVClient(.init(endpoints: [server.endpoint], requestTimeout: .seconds(300)))
        let field = ValueElement(bytes("f"), value: bytes("v"), expiresAt: 5)
        try await client.load(bytes("h"), type: .hash, elements: [field], expiry: .after(.seconds(2)))
        let attempt = [
            "MULTI", "DEL h", "HSET h f v", "HPEXPIREAT h 5 FIELDS 1 f", "PEXPIRE h 2000", "KV.SESSION DO 7 1 1 EXEC",
        ]
        #expect(Array(sent(to: server).dropFirst()) == attempt + attempt)
        await client.shutdown()
        try await server.stop()
    }

    @Test func `a transaction can keep its results, unless one is an error`() {
        var commands = RESPCommands()
        commands.keepsResults = true
        for _ in 1...2 { commands.append(transaction: [[bytes("A")]]) }
        var replies = TransactionReplies(of: commands)
        let (start, error) = ([RESPValue.simple("OK"), .simple("QUEUED")], RESPValue.error(code: "ERR", message: ""))
        let received: [RESPValue] = start + [.array([.integer(0)])] + start + [.array([error])]
        #expect(received.compactMap { replies.fold($0) } == [.array([.integer(0)]), error])
    }

    @Test func `an aborted transaction reports why its command was refused`() {
        var commands = RESPCommands()
        commands.appendSet(key: [1], value: [2])
        commands.append(transaction: [[bytes("A")], [bytes("B")]])
        commands.append(transaction: [[bytes("C")]])
        var replies = TransactionReplies(of: commands)
        let (ok, queued, refused) = (
            RESPValue.simple("OK"), RESPValue.simple("QUEUED"), RESPValue.error(code: "NOPERM", message: "")
        )
        let received = [ok, ok, refused, queued, .error(code: "EXECABORT", message: ""), ok, queued, .array([.null])]
        #expect(commands.count == 3 && received.compactMap { replies.fold($0) } == [ok, refused, ok])
    }
}

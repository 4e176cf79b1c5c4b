import KVBase
import KVRedisFormat
import Testing

/// The parts of the format that Redis 8 and Valkey 9 added.
struct CurrentServerTests {
    /// Valkey 9.1's DUMP of a hash in which two of three fields expire.
    private static let valkeyHash = hex(
        "16030161017600d8c32cbb0300000162c00205d8c32cbb0300000163c003ffffffffffffffff"
            + "5000c099dc91a66be099"
    )

    private func key(_ name: String) -> RedisKey { RedisKey(Array(name.utf8)) }

    private func stream(_ name: String, in file: String) throws -> [StreamItem] {
        try parts(of: savedFile(file)).filter { $0.key == key(name) }.flatMap(\.elements).compactMap {
            StreamItem(member: $0.member[...], value: $0.value[...])
        }
    }

    private func origin(of file: [UInt8]) throws -> RDBOrigin {
        var pieces = [file]
        var reader = RDBReader { pieces.popLast() ?? [] }
        while try reader.next() != nil {}
        return reader.origin
    }

    @Test func `a payload of Valkey is read by Valkey's type numbers`() throws {
        let fields = try DumpPayload(decoding: Self.valkeyHash).elements.sorted { $0.member[0] < $1.member[0] }
        let time: UInt64 = 4_102_444_800_000
        let expected = [element("a", "v", expiresAt: time), element("b", "2", expiresAt: time + 5), element("c", "3")]
        #expect(fields == expected)
    }

    @Test(arguments: [1, 3, 10, 11, 100]) func `a payload is verified in pieces of any size`(pieceBytes: Int) {
        var check = PayloadCheck()
        for start in stride(from: 0, to: Self.valkeyHash.count, by: pieceBytes) {
            #expect(check.version == nil)
            check.add(Self.valkeyHash[start...].prefix(pieceBytes))
        }
        #expect(check.version != nil && Int(check.valueBytes) == Self.valkeyHash.count - 10)
    }

    @Test func `a field's expiry in Valkey is brought into the range of this store`() throws {
        let hash = hex("16 016b 02  0161 00 0000000000000000  0162 00 ffffffffffffff7f")
        let times = try parts(of: file(hash, header: "VALKEY080")).flatMap(\.elements).map(\.expiresAt)
        #expect(times == [1, 70_368_744_177_663])
    }

    @Test(arguments: [("REDIS0020", 20, 40), ("VALKEY081", 81, 24)] as [(String, UInt8, UInt8)])
    func `an unknown type is refused, but not a new version`(header: String, version: UInt8, type: UInt8) throws {
        #expect(try parts(of: file(hex("00 016b 0176"), header: header)).flatMap(\.elements) == [element("v")])
        #expect(
            try DumpPayload(decoding: DumpPayload.withChecksum([0, 1, 0x76, version, 0])).elements == [element("v")]
        )
        #expect(problem(of: file([type], header: header))?.contains("unknown type \(type)") == true)
    }

    @Test func `an entry that XNACK released stays pending`() throws {
        let expected: [StreamItem] = [
            .pending(StreamID(6, 1), group: [0x67], consumer: [], deliveredAt: 0, deliveries: 1),
            .group([0x68], lastID: .zero, readCount: nil),
        ]
        #expect(try Array(stream("released", in: "redis-8.8-cluster").suffix(2)) == expected)
    }

    @Test func `arrays and idempotency ids are named`() throws {
        let read = try items(of: savedFile("redis-8.8-cluster"))
        #expect(read.count == 5)
        #expect(read.contains(.array(key("array"))))
        #expect(read.contains(.attachment(key("once"), .idempotencyIDs)))
    }

    @Test func `the opcode 243 is a key's metadata in Redis, and a move of slots in Valkey`() throws {
        let metadata = "f3 01 61626364 0207 050178 00"
        let records = hex(metadata + "00 016b 0176  00 016c 0176")
        let read = try items(of: file(records, header: "REDIS0013"))
        #expect(read.count == 3 && read[1] == .attachment(key("k"), .moduleMetadata))
        let payload = DumpPayload.withChecksum(hex(metadata + "00 0176 0d00"))
        #expect(try DumpPayload(decoding: payload).elements == [element("v")])
        #expect(problem(of: file(records, header: "VALKEY080"))?.contains("move of slots") == true)
    }

    @Test(arguments: ["redis-8.8", "valkey-9.1"]) func `a file tells that it is from a cluster`(server: String) throws {
        #expect(try origin(of: savedFile(server + "-cluster")).isClusterNode)
        let alone = try origin(of: savedFile(server))
        #expect(!alone.isClusterNode && !alone.isAppendOnlyBase)
    }

    @Test func `a file tells that it is the base of an append-only folder`() throws {
        #expect(try origin(of: file(hex("fa") + string(Array("aof-base".utf8)) + hex("c001"))).isAppendOnlyBase)
    }

    @Test(arguments: ["redis-8.8-cluster", "valkey-9.1-cluster"])
    func `a stream's value of 16,378 bytes is read`(file: String) throws {
        let fields = ["f", repeated("v", 16_378), "g", "after"].map { ArraySlice($0.utf8) }
        #expect(try stream("boundary", in: file).first == .entry(StreamID(1, 1), fields: fields))
    }

    @Test(arguments: [(16_378, "7fff"), (16_378, "00ffff"), (2_097_146, "7fffff"), (2_097_146, "00ffffff")])
    func `both forms of an entry's size are read`(count: Int, size: String) throws {
        func littleEndian(_ number: Int) -> [UInt8] { length(number).dropFirst().reversed() }
        var body = hex("0200 f0") + littleEndian(count)
        body += [UInt8](repeating: 0x61, count: count) + hex(size + "0501 ff")
        let read = try parts(of: file(hex("14 016b") + string(littleEndian(body.count + 4) + body)))
        #expect(read.flatMap(\.elements).map(\.member.count) == [count, 1])
    }

    @Test func `the lengths with two forms get a version that only kv restores`() throws {
        func payload(_ count: Int) -> DumpPayload {
            let item = StreamItem.entry(StreamID(1, 1), fields: [[0x66], ArraySlice(repeating: 0, count: count)])
                .encoded
            return DumpPayload(.stream, [RedisElement(item.member, value: item.value)])
        }
        for count in [16_378, 2_097_146] {
            #expect(Array(payload(count).encoded().suffix(10).prefix(2)) == [79, 0])
        }
        for value in [122, 123, 16_377, 16_378, 16_379].map(payload) {
            #expect(try DumpPayload(decoding: value.encoded()).elements.first == value.elements.first)
        }
    }
}

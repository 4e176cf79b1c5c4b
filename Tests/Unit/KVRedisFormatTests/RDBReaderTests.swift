import KVBase
import KVRedisFormat
import KVRequests
import Testing

struct RDBReaderTests {
    private static let year2100: UInt64 = 4_102_444_800_000
    private static let key = RedisKey(Array("k".utf8))

    /// The keys of database 0 in the saved files; hashes and sorted sets are ordered by member.
    private static func savedValues(hasFieldExpiry: Bool) -> [String: DumpPayload] {
        func plain(_ type: ValueType, _ members: String...) -> DumpPayload {
            DumpPayload(type, members.map { element($0) })
        }
        let numbers = "0 127 128 -1 -4096 4096 -32768 8388607 -2147483648 9223372036854775807".split(separator: " ")
        var list = plain(.list, "a", repeated("b", 64), repeated("c", 4096), "")
        list.elements += numbers.map { element(String($0)) }
        var values = [
            "text": plain(.string, "hello"), "compressed": plain(.string, repeated("abc", 100)),
            "number-5": plain(.string, "-5"), "number-300": plain(.string, "-300"),
            "number70000": plain(.string, "70000"), "list": list,
            "list:nodes": plain(.list, "a", "b", "c", repeated("p", 9000), "d"),
            "set:16": plain(.set, "-1", "2"), "set:32": plain(.set, "-70000", "2"),
            "set:64": plain(.set, "-5000000000", "2"), "set:small": plain(.set, "a"),
            "set:large": plain(.set, repeated("m", 70)),
        ]
        let scored = [element("a", score: -.infinity), element("b", score: 1.5), element("c", score: 3)]
        values["zset:small"] = DumpPayload(.sortedSet, scored)
        values["zset:large"] = DumpPayload(
            .sortedSet,
            [element(repeated("m", 70), score: 0.1), element("z", score: .infinity)]
        )
        values["hash:small"] = DumpPayload(.hash, [element("f", "v"), element("n", "7")])
        values["hash:large"] = DumpPayload(.hash, [element("f", repeated("v", 70))])
        guard hasFieldExpiry else { return values }
        let rest = [element("b", "2", expiresAt: year2100 + 5), element("c", "3")]
        values["expiring:small"] = DumpPayload(.hash, [element("a", "v", expiresAt: year2100)] + rest)
        values["expiring:large"] = DumpPayload(.hash, [element("a", repeated("v", 70), expiresAt: year2100)] + rest)
        return values
    }

    @Test(arguments: ["redis-7.0", "redis-7.4", "redis-8.6", "redis-8.8", "valkey-9.1"], [1, 7, 1 << 16])
    func `a file of redis-server yields what was stored, in pieces of any size`(version: String, pieceBytes: Int) throws
    {
        var values: [String: DumpPayload] = [:]
        var others: [RDBItem] = []
        for item in try items(of: savedFile(version), pieceBytes: pieceBytes) {
            guard case .part(var part) = item else {
                others.append(item)
                continue
            }
            let name = String(decoding: part.key.name, as: UTF8.self)
            #expect(part.isFirst && part.isLast)
            #expect(part.key.expiresAt == (name == "text" ? Self.year2100 : 0))
            #expect(part.key.database == (name == "elsewhere" ? 3 : 0))
            if part.type != .list { part.elements.sort { $0.member.lexicographicallyPrecedes($1.member) } }
            values[name] = DumpPayload(part.type, part.elements)
        }
        #expect(values.removeValue(forKey: "elsewhere") == DumpPayload(.string, [element("x")]))
        #expect(values.removeValue(forKey: "events")?.type == .stream)
        #expect(values == Self.savedValues(hasFieldExpiry: version != "redis-7.0"))
        let source = "#!lua name=tools\nredis.register_function('one', function() return 1 end)"
        #expect(others == [.functionLibrary(name: "tools", source: Array(source.utf8))])
    }

    private static let pairZiplist = "11 11000000 0d000000 0200 00 0161 03 fe07 ff"

    private static let oldEncodings: [(type: String, value: String, expected: DumpPayload)] = [
        ("01", "02 0161 c007", DumpPayload(.list, [element("a"), element("7")])),
        (
            "03", "02 0161 03312e35 0162 ff",
            DumpPayload(.sortedSet, [element("a", score: 1.5), element("b", score: -.infinity)])
        ),
        ("09", "0e 02 0161 0102 76 0000 0162 0100 77 ff", DumpPayload(.hash, [element("a", "v"), element("b", "w")])),
        ("0c", pairZiplist, DumpPayload(.sortedSet, [element("a", score: 7)])),
        ("0d", pairZiplist, DumpPayload(.hash, [element("a", "7")])),
        ("0e", "02" + pairZiplist + pairZiplist, DumpPayload(.list, ["a", "7", "a", "7"].map { element($0) })),
        (
            "0a",
            "35 35000000 2d000000 0700 00f1 02c0d4fe 04f0ffff7f 05d000000080 06e00000000001000000"
                + "fe0a000000 400162 08 8000000001 63 ff",
            DumpPayload(.list, ["0", "-300", "8388607", "-2147483648", "4294967296", "b", "c"].map { element($0) })
        ),
        ("16", "01 09 0161 0176", DumpPayload(.hash, [element("a", "v", expiresAt: 9)])),
        ("17", "0f 0f000000 0300 816102 817602 0901 ff", DumpPayload(.hash, [element("a", "v", expiresAt: 9)])),
    ]

    @Test(arguments: oldEncodings)
    func `the encodings of older versions are read`(type: String, value: String, expected: DumpPayload) throws {
        let read = try parts(of: file(hex(type + "016b" + value)))
        #expect(read.map { DumpPayload($0.type, $0.elements) } == [expected])
    }

    @Test func `an old file has no checksum and counts in seconds`() throws {
        let read = try parts(of: Array("REDIS0003".utf8) + hex("fe00 fd 0a000000 00 016b 0176 00 016c 0176 ff"))
        #expect(read.map(\.key.expiresAt) == [10_000, 0])
    }

    @Test(arguments: [(126, 2), (16_377, 2), (16_378, 3)])
    func `a listpack entry is followed by its size`(count: Int, sizeBytes: Int) throws {
        func littleEndian(_ number: Int) -> [UInt8] { length(number).dropFirst().reversed() }
        let member = [UInt8](repeating: 0x61, count: count)
        var body = hex("0200 f0") + littleEndian(count) + member
        body += [UInt8](repeating: 0x80, count: sizeBytes) + hex("0501 ff")
        let read = try parts(of: file(hex("14 016b") + string(littleEndian(body.count + 4) + body)))
        #expect(read.first?.elements == [RedisElement(member), element("5")])
    }

    @Test func `modules and empty collections are skipped`() throws {
        // The module id encodes the name ReJSON-RL.
        let module = "81 45e25238df912c03  0205 0105 0300000000 040000000000000000 050161 00"
        let records = ["f7", module, "07 016b", module, "f4 010203 02 016b 00"]
        let expected: [RDBItem] = [
            .moduleData(type: "ReJSON-RL"), .moduleValue(Self.key, type: "ReJSON-RL"),
        ]
        #expect(try items(of: file(hex(records.joined()))) == expected)
    }

    @Test func `a stream of Redis 5 is read with its shared fields and its group, without deleted entries`() throws {
        let id = repeated("00", 7) + "05" + repeated("00", 8)
        let header = "0101 0101 0101 816602 0001"
        let entries = "0201 0001 0001 817602 0401  0301 0101 0001 817702 0401"
        let group = "01 0167 0500  01 \(id) 0900000000000000 02  01 0163 0800000000000000 01 \(id)"
        let read = try parts(
            of: file(hex("0f 016b 01 10 \(id) 28 28000000 0f00 \(header) \(entries) ff 01 0600 \(group)"))
        )
        let expected: [StreamItem] = [
            .entry(StreamID(5, 0), fields: [[0x66], [0x76]]),
            .state(lastID: StreamID(6, 0), lastDeletedID: .zero, addedCount: 1),
            .group([0x67], lastID: StreamID(5, 0), readCount: 1),
            .consumer([0x63], group: [0x67], seenAt: 8, activeAt: 8),
            .pending(StreamID(5, 0), group: [0x67], consumer: [0x63], deliveredAt: 9, deliveries: 2),
        ]
        let elements = read.flatMap(\.elements)
        #expect(elements.map { StreamItem(member: $0.member[...], value: $0.value[...]) } == expected)
        let payload = DumpPayload(.stream, elements)
        #expect(try DumpPayload(decoding: payload.encoded()) == payload)
    }

    @Test(arguments: [(5_000, [5_000]), (10_001, [5_000, 5_000, 1])])
    func `a long value comes in parts of 5,000 elements`(count: Int, sizes: [Int]) throws {
        let members = (0..<count).map { Array(String($0).utf8) }
        let read = try parts(of: file(hex("01 016b") + length(count) + members.flatMap(string)))
        #expect(read.map(\.elements.count) == sizes)
        #expect(read.flatMap(\.elements).map(\.member) == members)
        #expect(read.map(\.isFirst) == sizes.indices.map { $0 == 0 })
        #expect(read.map(\.isLast) == sizes.indices.map { $0 == sizes.count - 1 })
    }

    @Test func `a part is over 1 MiB only if it has one element`() throws {
        let members = [1 << 19, 1 << 19, 1, 2 << 20, 1].map { string([UInt8](repeating: 0, count: $0)) }
        let read = try parts(of: file(hex("01 016b 05") + Array(members.joined())))
        #expect(read.map(\.elements.count) == [2, 1, 1, 1])
    }

    @Test func `a key with an element over 16 MiB is named, and the next key is read`() throws {
        let longest = [UInt8](repeating: 0, count: 16 << 20)
        var records = hex("01 016b 03 0161") + string(longest + [0])
        records += hex("0162  00 016c") + string(longest)
        let read = try items(of: file(records))
        try #require(read.count == 2)
        #expect(read[0] == .tooLarge(Self.key))
        guard case .part(let part) = read[1] else { throw RDBError.notRDB }
        #expect(part.elements.map(\.member.count) == [16 << 20])
    }

    @Test(arguments: [
        ("00 016b 81ffffffffffffffff", "ends too early"),
        ("02 016b 81ffffffffffffffff 0161", "starts with the byte 255"),
        ("00 016b c3 02 05 2005", "compressed string"), ("00 016b c3 02 05 0061", "compressed string"),
        ("05 016b 01 0161 000000000000f87f", "not a number"), ("0b 016b 08 03000000 00000000", "numbers of 3 bytes"),
        ("0b 016b 0a 02000000 ffffffff 0100", "wrong number of entries"), ("14 016b 07 08000000 0000 ff", "wrong size"),
        ("14 016b 0c 0c000000 0100 f0ffffffff ff", "ends inside an entry"),
        ("10 016b 09 09000000 0100 0501 ff", "incomplete"), ("12 016b 01 03", "list node"),
        ("18 016b ffffffffffffffff 01 05 0161 0176", "expiry is invalid"), ("08 016b", "unknown type 8"),
        ("06 016b 00", "neither read nor skipped"), ("f6", "neither read nor skipped"),
    ])
    func `damage is named`(records: String, text: String) {
        #expect(problem(of: file(hex(records)))?.contains(text) == true)
    }

    @Test func `other files are refused`() {
        #expect(problem(of: Array("key\tvalue\n".utf8))?.contains("does not start with REDIS") == true)
        #expect(["VALK", "VALKEY080", "VALKEY,80"].map { RDBFormat.isHeader(Array($0.utf8)) } == [nil, true, false])
        #expect(
            ["RED", "REDIS0011", "REDIS\tx", ""].map { RDBFormat.isHeader(Array($0.utf8)) } == [nil, true, false, nil]
        )
    }

    @Test func `every cut and every changed byte of a saved file is reported`() throws {
        let saved = try savedFile("redis-7.4")
        for index in saved.indices {
            #expect(problem(of: Array(saved[..<index]))?.contains("ends too early") == true, "cut at \(index)")
            var changed = saved
            changed[index] ^= 1 << UInt8(index % 8)
            #expect(problem(of: changed) != nil, "changed at \(index)")
        }
    }
}

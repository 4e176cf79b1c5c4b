import KVBase
import KVRedisFormat
import KVRequests
import KVTestSupport
import Testing

struct RDBWriterTests {
    private struct Value: Equatable {
        let key: RedisKey
        var payload: DumpPayload
    }

    private static let key = RedisKey([0x6b])

    private func pieces(for target: RDBTarget, _ body: (inout RDBWriter) throws -> Void) throws -> [[UInt8]] {
        var pieces: [[UInt8]] = []
        var writer = RDBWriter(for: target, createdAtMs: 5_000) { pieces.append($0) }
        try body(&writer)
        try writer.finish()
        return pieces
    }

    private func written(_ values: [Value], for target: RDBTarget) throws -> [UInt8] {
        try Array(pieces(for: target) { writer in for value in values { try add(value, to: &writer) } }.joined())
    }

    private func add(_ value: Value, to writer: inout RDBWriter) throws {
        let (key, payload) = (value.key, value.payload)
        switch payload.type {
        case .string: try payload.elements[0].member.withUnsafeBytes { try writer.add(key, string: $0) }
        case .stream: try writer.add(key, stream: ListedStream(payload.elements))
        default: try writer.add(key, payload.type, payload)
        }
    }

    private func values(in file: [UInt8]) throws -> [Value] {
        var values: [Value] = []
        for part in try parts(of: file) {
            if part.isFirst { values.append(Value(key: part.key, payload: DumpPayload(part.type, []))) }
            values[values.count - 1].payload.elements += part.elements
        }
        return values
    }

    private static func stream(_ items: [StreamItem]) -> DumpPayload {
        DumpPayload(.stream, items.map(\.encoded).map { RedisElement($0.member, value: $0.value) })
    }

    @Test(arguments: 0..<6 as Range<UInt64>, RDBTarget.allCases)
    func `random values of every type read back`(seed: UInt64, target: RDBTarget) throws {
        var samples = RandomValues(numbers: Numbers(seed: seed))
        let expected = (0..<24).map { Value(key: samples.key(), payload: samples.value(ValueType.allCases[$0 % 6])) }
        let isSame = try values(in: written(expected, for: target)) == expected
        #expect(isSame, "seed \(seed)")
    }

    @Test(arguments: [
        (RDBTarget.redis7, "REDIS0012", "18 016b 0900000000000000 02 01 0161 0176 00 0162 00"),
        (RDBTarget.redis8, "REDIS0012", "18 016b 0900000000000000 02 01 0161 0176 00 0162 00"),
        (RDBTarget.valkey9, "VALKEY080", "16 016b 02 0161 0176 0900000000000000 0162 00 ffffffffffffffff"),
    ])
    func `each server gets its header and its form of field expiries`(
        target: RDBTarget,
        header: String,
        hash: String
    )
        throws
    {
        let payload = DumpPayload(.hash, [element("a", "v", expiresAt: 9), element("b")])
        let file = try written(
            [Value(key: RedisKey([0x6b], database: 15, expiresAt: 7), payload: payload)],
            for: target
        )
        let records = hex("fe 0f fc 0700000000000000" + hash + "ff")
        #expect(file.starts(with: header.utf8) && Array(file.dropLast(8).suffix(records.count)) == records)
        #expect(file == DumpPayload.withChecksum(Array(file.dropLast(8))))
    }

    @Test(arguments: [(RDBTarget.redis7, "00ffff"), (.redis8, "7fff"), (.valkey9, "7fff")])
    func `a length with two forms gets the server's form, and is reported`(target: RDBTarget, size: String) throws {
        let entry = StreamItem.entry(StreamID(1, 1), fields: [[0x66], ArraySlice(repeating: 0x78, count: 16_378)])
        var reported: RedisKey?
        let file = try pieces(for: target) { writer in
            try add(Value(key: Self.key, payload: Self.stream([entry])), to: &writer)
            reported = writer.firstAmbiguousStream
        }[0]
        let end = try #require(file.dropLast(8).lastIndex(of: 0x78))
        #expect(file[(end + 1)...].starts(with: hex(size + "0401 ff")) && reported == Self.key)
    }

    @Test func `a large value is passed on in pieces of about 1 MiB`() throws {
        let list = DumpPayload(.list, Array(repeating: element(repeated("x", 100_000)), count: 25))
        let sizes = try pieces(for: .redis7) { try $0.add(Self.key, .list, list) }.map { $0.count / 100_000 }
        #expect(sizes == [11, 11, 3])
    }

    @Test func `a source with a wrong count is refused`() {
        struct Short: CollectionSource {
            let count = 2
            func firstFieldExpiry() -> UInt64 { 0 }
            func forEachElement(_ body: (ArraySlice<UInt8>, ArraySlice<UInt8>, Double, UInt64) throws -> Void) throws {
                try body([1], [], 0, 0)
            }
        }
        #expect(throws: InconsistentSource.self) { try pieces(for: .redis7) { try $0.add(Self.key, .set, Short()) } }
    }

    @Test func `stored libraries keep their format`() throws {
        let library = StoredLibrary(name: "l", source: [0x73], functions: [.init(name: "f", description: [], flags: 1)])
        let bytes = hex("01 016c 0173 01 0166 00 01")
        #expect(StoredLibrary.encodeCatalog([library]) == bytes)
        #expect(try bytes.withUnsafeBytes(StoredLibrary.decodeCatalog) == [library])
    }

    @Test(arguments: [
        ("redis.register_function()", true), ("server.register_function()", false),
        ("local server = redis server.register_function()", true),
    ])
    func `only Valkey loads a library that needs the name server`(source: String, loadsInRedis: Bool) {
        let library = StoredLibrary(name: "l", source: Array(source.utf8), functions: [])
        #expect(RDBTarget.allCases.map(library.loads) == [loadsInRedis, loadsInRedis, true])
    }

    /// Draws values whose lengths and numbers lie around the limits of their encodings.
    private struct RandomValues {
        var numbers: Numbers

        mutating func key() -> RedisKey {
            RedisKey(bytes(), database: UInt64(numbers.below(16)), expiresAt: pick([0, 1, UInt64(Int64.max)]))
        }

        mutating func value(_ type: ValueType) -> DumpPayload {
            guard type != .stream else { return RDBWriterTests.stream(streamItems()) }
            let expires = type == .hash && pick([true, false])
            let scores: [Double] = [0, 0.1, -1e300, .infinity, -.infinity]
            let expiries: [UInt64] = [0, 1, 1_900_000_000_000, (1 << 46) - 1]
            var elements: [RedisElement] = []
            for _ in 0..<(type == .string ? 1 : pick([1, 2, 63, 64])) {
                var element = RedisElement(bytes())
                if type == .hash { element.value = bytes() }
                if type == .sortedSet { element.score = pick(scores) }
                if expires { element.expiresAt = pick(expiries) }
                elements.append(element)
            }
            return DumpPayload(type, elements)
        }

        /// The items come in the order in which the reader returns them.
        private mutating func streamItems() -> [StreamItem] {
            var (id, items) = (StreamID.zero, [StreamItem]())
            for _ in 0..<pick([0, 1, 100, 250]) {
                let step: UInt64 = pick([1, 127, 128, 4_096, 0x8000, 0x8000_0000, 0x100_0000_0000])
                id = StreamID(id.milliseconds + step, pick([0, 5, 4_096, 4_097, 0x8000, 0x2_0000_0000, UInt64.max]))
                let names: [ArraySlice<UInt8>] = pick([[[1]], [[1]], [[2]], [[1], [1]]])
                items.append(.entry(id, fields: names.flatMap { [$0, bytes()[...]] }))
            }
            items.append(.state(lastID: id, lastDeletedID: StreamID(0, 1), addedCount: 300))
            for number in 0..<UInt8(numbers.below(3)) {
                items.append(.group([number], lastID: id, readCount: pick([nil, 0, 200])))
                for name in 0..<UInt8(numbers.below(3)) {
                    items.append(.consumer([name], group: [number], seenAt: 9, activeAt: pick([0, 8])))
                    for count in 0..<Int64(numbers.below(4)) {
                        let id = StreamID(UInt64(count), UInt64(name))
                        items.append(.pending(id, group: [number], consumer: [name], deliveredAt: 7, deliveries: count))
                    }
                }
            }
            return items
        }

        private mutating func bytes() -> [UInt8] {
            let count = numbers.below(40) == 0 ? pick([4_095, 4_096, 16_378, 16_384]) : pick([0, 1, 5, 63, 64, 126])
            return [UInt8](repeating: numbers.byte(), count: count)
        }

        private mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[numbers.below(choices.count)] }
    }
}

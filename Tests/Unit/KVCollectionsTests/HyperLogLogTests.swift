import KVFakeService
import KVRequests
import Testing

/// The expected sizes, checksums and counts were recorded from redis-server 7.4.1.
@Suite struct HyperLogLogTests {
    private let run = MemoryKeyspace()
    /// The header of a dense value whose cached count is out of date.
    private static let denseHeader = Array("HYLL".utf8) + [UInt8](repeating: 0, count: 11) + [0x80]
    private static let sparseHeader = Array("HYLL".utf8) + [1] + denseHeader.dropFirst(5)

    private func add(_ numbers: Range<Int>, to key: String) throws {
        try run.run(.pfadd, words: [key] + numbers.map { "element \($0)" })
    }

    private func bytes(_ key: String) -> [UInt8] { run.keys[Array(key.utf8)]?.bytes ?? [] }

    private func checksum(_ key: String) -> Int { bytes(key).reduce(0) { ($0 * 31 + Int($1)) % 1_000_000_007 } }

    private func store(_ bytes: [UInt8], expiresAt: UInt64 = 0) {
        run.keys[Array("{k}h".utf8)] = .init(kind: .string, expiresAt: expiresAt, bytes: bytes)
    }

    private func refusal(_ command: CollectionCommand, _ words: String...) -> ServiceError? {
        #expect(throws: ServiceError.self) { try run.run(command, words: words) }
    }

    @Test func `bytes and counts equal those of Redis while a value grows and becomes dense`() throws {
        let steps: [(elements: Int, size: Int, checksum: Int, count: Int)] = [
            (1, 21, 197_215_175, 1), (10, 48, 681_346_360, 10), (100, 287, 265_392_127, 100),
            (1_000, 1_910, 461_073_343, 1_003), (1_600, 2_867, 880_818_074, 1_600), (1_700, 12_304, 807_952_942, 1_700),
            (30_000, 12_304, 458_664_141, 29_718),
        ]
        var added = 0
        for step in steps {
            try add(added..<step.elements, to: "h")
            added = step.elements
            #expect((bytes("h").count, checksum("h")) == (step.size, step.checksum))
            #expect(try run(.pfcount, "h").number == step.count)
        }
    }

    @Test(arguments: [(400..<1_200, 2_231, 813_294_407, 1_199), (5_000..<9_000, 12_304, 950_316_362, 4_719)])
    func `a union equals that of Redis`(other: Range<Int>, size: Int, sum: Int, count: Int) throws {
        try add(0..<700, to: "{k}a")
        try add(other, to: "{k}b")
        #expect(try run(.pfcount, "{k}a", "{k}b", "{k}absent").number == count)
        try run(.pfmerge, "{k}union", "{k}a", "{k}b")
        #expect((bytes("{k}union").count, checksum("{k}union")) == (size, sum))
    }

    @Test func `counting, and adding known elements, write nothing`() throws {
        try add(0..<10, to: "h")
        try add(0..<10, to: "h")
        #expect(run.last?.changes.isEmpty == true)
        try run(.pfcount, "h")
        #expect(run.last?.changes.isEmpty == true)
    }

    @Test func `a count that Redis cached is used until a register changes`() throws {
        store(Self.sparseHeader.prefix(8) + [44, 1, 0, 0, 0, 0, 0, 0, 0x7f, 0xff], expiresAt: 2_000_000)
        #expect(try run(.pfcount, "{k}h").number == 300)
        try run(.pfadd, "{k}h", "a")
        #expect(try run(.pfcount, "{k}h").number == 1)
        #expect(run.keys[Array("{k}h".utf8)]?.expiresAt == 2_000_000)
    }

    @Test func `saturated and impossible registers are counted as by Redis`() throws {
        let (saturated, ones): ([UInt8], [UInt8]) = ([0xf3, 0x3c, 0xcf], [0x41, 0x10, 0x04])
        store(Self.denseHeader + [saturated, ones].flatMap { repeatElement($0, count: 2_048).joined() })
        #expect(try run(.pfcount, "{k}h").number == 47_274)
        store(Self.denseHeader + [UInt8](repeating: 0xff, count: 12_288))
        #expect(try run(.pfcount, "{k}h").number == Int.min)
    }

    @Test(
        arguments: [[], [0x7f], [0x7f, 0xfe], [0x7f, 0xff, 0], [0x7f, 0xfe, 0x83], [0x7f, 0xff, 0x7f]] as [[UInt8]]
    )
    func `runs that do not cover exactly all registers are refused`(runs: [UInt8]) {
        store(Self.sparseHeader + runs)
        #expect(refusal(.pfcount, "{k}h")?.message == "INVALIDOBJ Corrupted HLL object detected")
        #expect(refusal(.pfmerge, "{k}union", "{k}h")?.message == "INVALIDOBJ Corrupted HLL object detected")
        #expect(run.keys.count == 1)
    }

    @Test func `a damaged header is a wrong type`() {
        var unknown = Self.sparseHeader + [0x7f, 0xff]
        unknown[4] = 2
        for damaged in [[], Array("HYLL".utf8), unknown, Self.denseHeader + [0], Array(unknown.reversed())] {
            store(damaged)
            #expect(refusal(.pfadd, "{k}h", "a")?.code == .wrongType)
        }
    }
}

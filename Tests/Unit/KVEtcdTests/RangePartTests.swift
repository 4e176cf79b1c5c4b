import KVFakeService
import Testing

@testable import KVEtcd

@Suite struct RangePartTests {
    private let store = MemoryEtcdRows()

    @Test(arguments: [(0, 3), (2, 1), (3, 2), (5, 3)], [0, 1, 3])
    func `a long answer shows one revision, despite changes and compactions`(shape: (Int, Int), keptParts: Int) throws {
        let (limit, parts) = shape
        let names = ["a", "b", "c", "d", "e"]
        try store.write(.all(names.map { .set($0, filler(1 << 20)) }))
        var (range, counts, partCount) = (EtcdRange(.everything), PageCounts(), 0)
        range.limit = Int64(limit)
        var assembly = RangeAssembly(range, counts)
        var (whole, sizes): ([UInt8], Set<Int>) = ([], [])
        while let next = assembly.next {
            let part = try store.run(EtcdCommand.step(.range(next)).transmitted())
            try assembly.add(part, &counts, roomBytes: partCount < keptParts ? .max : 0)
            while let piece = assembly.takePiece() {
                whole += piece
                sizes.insert(whole.count + assembly.bytesLeft)
            }
            try store.write(.remove("c"), .set("cc"), .set("z"))
            try store.run(.compact(revision: store.view().state.revision, isPhysical: false))
            partCount += 1
        }
        let (message, expected) = (ProtobufFields(whole), names.prefix(limit == 0 ? 5 : limit))
        #expect(message.messages(2).flatMap { $0.strings(1) } == expected.map(bytes))
        #expect(
            [message.number(3), message.number(4), assembly.revision] == [expected.count < 5 ? 1 : 0, 5, 2]
        )
        #expect(sizes == [whole.count])
        #expect(partCount == (parts == 1 ? 1 : parts + max(0, parts - keptParts)))
    }

    @Test func `a later part is refused once its versions are deleted`() throws {
        try store.write(.set("a"), .set("a"), .set("a"))
        try store.run(.compact(revision: 4, isPhysical: false))
        try store.collect()
        var range = EtcdRange(.everything)
        (range.revision, range.knownCount) = (2, 0)
        #expect(try store.refusal(of: .step(.range(range))) == .compacted)
    }

    @Test(arguments: [false, true])
    func `the next page of the same revision reuses the count, unless a filter hid keys`(hasFilter: Bool) throws {
        try store.write(.set("a"), .set("b"), .set("c"), .set("d"))
        var (range, counts) = (EtcdRange(.everything), PageCounts())
        (range.limit, range.modRevisionMin) = hasFilter ? (1, 3) : (2, 0)
        var assembly = RangeAssembly(range, counts)
        try assembly.add(store.run(.step(.range(range))), &counts, roomBytes: 0)
        range.keys.key = bytes("b\0")
        for revision: Int64 in [0, 4, 5] {
            range.revision = revision
            #expect(RangeAssembly(range, counts).next?.knownCount == (revision == 5 && !hasFilter ? 2 : nil))
        }
    }
}

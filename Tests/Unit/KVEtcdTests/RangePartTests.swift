import KVFakeService
import Testing

@testable import KVEtcd

@Suite struct RangePartTests {
    private let store = MemoryEtcdRows()

    @Test(arguments: [(0, 3), (2, 1), (3, 2), (5, 3)])
    func `a long answer shows one revision, although keys change between its parts`(limit: Int, parts: Int) throws {
        let names = ["a", "b", "c", "d", "e"]
        try store.write(.all(names.map { .set($0, filler(1 << 20)) }))
        var (range, counts, partCount) = (EtcdRange(.everything), PageCounts(), 0)
        range.limit = Int64(limit)
        var assembly = RangeAssembly(range, counts)
        while let next = assembly.next {
            try assembly.add(store.run(EtcdCommand.step(.range(next)).transmitted()), &counts)
            try store.write(.remove("c"), .set("cc"), .set("z"))
            partCount += 1
        }
        let (message, expected) = (ProtobufFields(assembly.result.message), names.prefix(limit == 0 ? 5 : limit))
        #expect(message.messages(2).flatMap { $0.strings(1) } == expected.map(bytes))
        #expect(
            [message.number(3), message.number(4), assembly.result.revision] == [expected.count < 5 ? 1 : 0, 5, 2]
        )
        #expect(partCount == parts)
    }

    @Test(arguments: [false, true])
    func `the next page of the same revision reuses the count, unless a filter hid keys`(hasFilter: Bool) throws {
        try store.write(.set("a"), .set("b"), .set("c"), .set("d"))
        var (range, counts) = (EtcdRange(.everything), PageCounts())
        (range.limit, range.modRevisionMin) = hasFilter ? (1, 3) : (2, 0)
        var assembly = RangeAssembly(range, counts)
        try assembly.add(store.run(.step(.range(range))), &counts)
        range.keys.key = bytes("b\0")
        for revision: Int64 in [0, 4, 5] {
            range.revision = revision
            #expect(RangeAssembly(range, counts).next?.knownCount == (revision == 5 && !hasFilter ? 2 : nil))
        }
    }
}

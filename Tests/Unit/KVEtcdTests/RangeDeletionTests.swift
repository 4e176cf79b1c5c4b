import KVFakeService
import KVTestSupport
import Testing

@testable import KVEtcd

@Suite struct RangeDeletionTests {
    private static let keys = EtcdKeyRange(prefix: Array("e/".utf8))
    private static let deletion = EtcdCommand.deleteMany(keys, bytesMax: 1 << 20)

    private func filled() throws -> MemoryEtcdRows {
        let store = MemoryEtcdRows()
        for lease: Int64 in [7, 8] { try store.run(.grant(lease: lease, seconds: 60)) }
        for step: EtcdStep in [
            .set("d", lease: 7), .set("e/1", lease: 7), .set("e/\0", "zero"), .set("e/2", "old"), .set("e/2", lease: 8),
            .set("f"),
        ] { try store.write(step) }
        return store
    }

    @Test func `it leaves the rows and the answer of an ordinary deletion, also after a put in the same entry`() throws
    {
        let outcomes = try [Self.deletion, .step(.delete(Self.keys, returnsPrevious: false))].map { command in
            let store = try filled()
            let result = try store.withEntry { writer in
                _ = try writer.apply(.step(.set("e/3", lease: 7)))
                return try writer.apply(command.transmitted())
            }
            return (rows: store.rows, message: result.message, revision: result.revision)
        }
        #expect(ProtobufFields(outcomes[0].message).number(2) == 4)
        #expect(outcomes[0] == outcomes[1])
    }

    @Test func `it ends its entry, unless the range is empty`() throws {
        let store = try filled()
        let areFull = try (0..<2).map { _ in
            try store.withEntry { writer in
                _ = try writer.apply(Self.deletion)
                return writer.isFull
            }
        }
        #expect(areFull == [true, false])
    }

    @Test func `past its memory limit, it changes nothing`() throws {
        let store = try filled()
        let before = store.rows
        #expect(try store.run(.deleteMany(Self.keys, bytesMax: 1_000)).refusal == .deletionTooLarge)
        #expect(store.rows == before)
    }

    @Test func `a revision with too many events cancels only the watches of its keys`() throws {
        let (store, format) = (MemoryEtcdRows(), EtcdRowFormat(MemoryEtcdRows.slot))
        var hub = WatchHub(EtcdLimits())
        for (stream, key) in ["a", "e/1000007", "e/1200001"].enumerated() {
            hub.open(stream)
            hub.handle(.create(EtcdWatch(EtcdKeyRange(Array(key.utf8)))), on: stream, try store.view().state)
        }
        _ = hub.takeMessages()
        for step: EtcdStep in [.set("a"), .set("b"), .set("a")] { try store.write(step) }
        // Replace revision 3 with the changes of a large deletion.
        for position in 0...EtcdLimits.revisionEventsMax {
            let change = EtcdChange(key: Array("e/\(1_000_000 + position)".utf8))
            store.rows[format.change(EtcdPlace(3, UInt32(position)))] = change.encoded(value: [])
        }
        while hub.revision < 4 { hub.feed(try store.events(from: hub.revision + 1), compacted: -1) }
        let seen = hub.takeMessages().map { [Int64($0.stream), ProtobufFields($0.bytes).number(5)] }
        #expect(seen == [[0, 0], [1, 4], [0, 0]])
    }
}

import KVBase
import KVRequests
import Testing

@testable import KVShard

/// Scans and the change stream, with strings in pages.
@Suite struct ListedStringTests {
    private let bench = ApplyBench([MemoryRowStore()])

    private func write(_ fill: (inout RequestBatch) -> Void) throws {
        let answers = try bench.run { batch in
            batch.strings = StringPolicy(StringRules())
            fill(&batch)
        }
        try #require(answers.allSatisfy { $0.code == nil })
    }

    /// Stores zeros followed by a 1.
    private func store(_ key: String, length: Int) throws {
        try write { batch in
            Array(key.utf8).withUnsafeBytes { key in
                [UInt8(1)].withUnsafeBytes { batch.setRange(key, at: UInt64(length - 1), $0, tag: 0) }
            }
        }
    }

    private func scan(_ request: ScanRequest = ScanRequest()) throws -> ScanPage {
        var clock = ScanClock(now: 0)
        return try ShardScan.page(request, over: [bench.pinned()], clock: &clock)
    }

    @Test func `a scan has strings of up to 16 MiB, and the length of longer ones`() throws {
        try store("a", length: (16 << 20) + 1)
        try store("b", length: 100_000)
        let rows = try scan().rows
        #expect(rows.map(\.omittedValueBytes) == [(16 << 20) + 1, 0])
        #expect(rows.map(\.value) == [[], [UInt8](repeating: 0, count: 99_999) + [1]])
        #expect(try scan(ScanRequest(keysOnly: true)).rows.map(\.omittedValueBytes) == [0, 0])
    }

    @Test func `a string that would overfill a page starts the next one`() throws {
        try store("a", length: 100_000)
        try store("b", length: 16 << 20)
        try store("c", length: 1)
        let (first, second) = (try scan(), try scan(ScanRequest(start: Array("b".utf8))))
        #expect(first.rows.map(\.value.count) == [100_000] && first.hasMore)
        #expect(second.rows.map(\.value.count) == [16 << 20] && second.hasMore)
        #expect(try scan(ScanRequest(keysOnly: true)).rows.count == 3)
    }

    @Test func `an event has strings of up to 16 MiB, and the length of longer ones`() throws {
        try bench.order(.keep)
        try store("a", length: 500 << 20)
        try store("b", length: 100_000)
        let events = try bench.events()
        #expect(events.map(\.omittedValueBytes) == [500 << 20, 0])
        #expect(events.map(\.value) == [nil, [UInt8](repeating: 0, count: 99_999) + [1]])
        #expect(events.allSatisfy { $0.type == .string && !$0.isSuperseded })
    }

    @Test func `an upload is in no scan, count or event`() throws {
        try bench.order(.keep)
        let key = UploadedValue.key(owner: 1, number: 0, in: Slot(key: Array("a".utf8)))
        try write { $0.collection(.upload, [key, Array("0".utf8), [1, 2, 3]], tag: 0) }
        var clock = ScanClock(now: 0)
        #expect(try ShardScan.digest(of: bench.pinned(), group: GroupID(1)).keys == 1)
        #expect(try ShardScan.census(over: [bench.pinned()], clock: &clock).total == 0)
        #expect(try scan().rows.isEmpty)
        #expect(try bench.events().isEmpty)
    }
}

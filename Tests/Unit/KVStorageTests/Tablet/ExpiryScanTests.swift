import KVBase
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

struct ExpiryScanTests {
    private static let flag = TabletMark.Flags(rawValue: 2)
    /// In these tests, a row's value holds its expiry time.
    private static let expiry = RowExpiry(flags: flag) { _, _, value, _ in value.loadUnaligned(as: UInt64.self) }

    private static func configure(_ options: inout TabletOptions) {
        (options.expiry, options.memtableBytes, options.tableBytes) = (expiry, 4 << 20, 1 << 20)
    }

    /// Writes rows with these expiry times; a nil time deletes the row.
    private func write(_ tablet: Tablet, _ rows: [(Int, UInt64?)], flags: TabletMark.Flags = Self.flag) throws {
        var batch = WriteBatch()
        for (number, moment) in rows {
            let key = Array(String(number).utf8)
            if let moment { batch.put(key, withUnsafeBytes(of: moment) { Array($0) }) } else { batch.delete(key) }
        }
        try tablet.write(batch, mark: TabletMark(flags: flags))
    }

    private func scan(_ tablet: Tablet, _ query: ExpiryQuery) -> (rows: Set<Int>, work: Int, hasGaps: Bool) {
        var (scan, rows, work) = (ExpiryScan(tablet, query), Set<Int>(), 0)
        while !scan.isAtEnd {
            work += scan.step { key, _ in rows.insert(Int(String(decoding: key, as: UTF8.self)) ?? -1) }
        }
        return (rows, work, scan.hasGaps)
    }

    private func flush(_ harness: TabletHarness) {
        harness.tablet.flush()
        harness.run()
    }

    @Test func `the work depends on the due rows, not on the others`() throws {
        let harness = try TabletHarness(seed: 1, adjust: Self.configure)
        let moments = (0..<6_000).map { UInt64($0 * 7_919 % 6_000 * 20) }
        try write(harness.tablet, moments.enumerated().map { ($0, $1) })
        for _ in ["in the memtable", "in a table"] {
            for after in stride(from: UInt64(0), through: 121_000, by: 4_999) {
                let found = scan(harness.tablet, ExpiryQuery(after: after, through: after + 200))
                #expect(found.rows == Set(moments.indices.filter { moments[$0] > after && moments[$0] <= after + 200 }))
                #expect(found.work < 30 && !found.hasGaps)
            }
            #expect(scan(harness.tablet, ExpiryQuery(after: 0, through: .max)).rows.count == 5_999)
            flush(harness)
            try harness.restart()
        }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `consecutive scans find exactly the due rows, across flushes and compactions`(seed: UInt64) throws {
        let harness = try TabletHarness(seed: seed) { $0.expiry = Self.expiry }
        let random = harness.randomness
        var (model, time, seen) = ([Int: UInt64](), UInt64(1_000), UInt64(0))
        for _ in 0..<150 {
            // Some rows have already expired when they are written.
            let rows = (0..<20).map { _ -> (Int, UInt64?) in
                let moment = time - 100 + UInt64(random.below(1_000))
                return (random.below(400), [nil, 0, .max, moment, moment, moment][random.below(6)])
            }
            try write(harness.tablet, rows)
            for (number, moment) in rows { model[number] = moment }
            if random.below(2) == 0 { harness.run() }
            let next = time + UInt64(random.below(4) * 21)
            let found = scan(harness.tablet, ExpiryQuery(after: time, through: next, seenSequence: seen)).rows
            (time, seen) = (next, harness.tablet.lastSequence)
            try #require(found == Set(model.filter { (1...time).contains($0.value) }.keys))
            try write(harness.tablet, found.sorted().map { ($0, nil) })
            for number in found { model[number] = nil }
        }
        #expect(harness.tablet.statistics.compactions > 3)
    }

    @Test func `older tables are searchable before any rewrite, and then keep their index`() throws {
        let harness = try TabletHarness(seed: 2) { $0.memtableBytes = 1 << 20 }
        for rows in [(0..<200).map { ($0, UInt64($0 * 100)) }, [(1_000, 0)]] {
            try write(harness.tablet, rows)
            flush(harness)
        }
        harness.adjust = Self.configure
        try harness.restart()
        let query = ExpiryQuery(after: 0, through: 300)
        #expect(scan(harness.tablet, query).hasGaps)
        var number: UInt64 = 0
        while let next = harness.tablet.indexExpiries(ofTableAfter: number) { number = next }
        #expect(scan(harness.tablet, query).rows == [1, 2, 3] && harness.tablet.unindexedTableCount == 2)

        try harness.crash(.random)
        harness.run()
        #expect(harness.tablet.statistics.compactions == 1, "the table without expiries is not rewritten")
        try harness.crash(.random)
        #expect(scan(harness.tablet, query).rows == [1, 2, 3] && harness.tablet.unindexedTableCount == 0)
    }

    @Test func `older tables are not read if nothing has ever expired`() throws {
        let harness = try TabletHarness(seed: 3)
        try write(harness.tablet, [(1, 0)], flags: [])
        flush(harness)
        harness.adjust = Self.configure
        try harness.restart()
        #expect(harness.tablet.unindexedTableCount == 0)
    }

    @Test func `a page that changes after the table was opened is noticed`() throws {
        var builder = ExpiryIndexBuilder()
        builder.add(160, block: 2)
        var bytes = builder.finish().bytes
        #expect(bytes == [10, 1, 2, 0, 2])
        let index = try bytes.withUnsafeBytes { try ExpiryIndex(decoding: $0) }
        #expect(try index.search(0..<11, blockCount: 4) { Array(bytes[$0]) }?.blocks == [2])
        bytes[4] ^= 1
        #expect(try index.search(0..<11, blockCount: 4) { Array(bytes[$0]) } == nil)
    }
}

import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

struct LevelZeroTests {
    /// Writes 2,000 rows of 100 bytes, and then flushes 20 scattered rows 48 times.
    private func overwrite(compactAt: Int, slowAt: Int) throws -> (rewrittenBytes: UInt64, tablesMax: Int) {
        let harness = try TabletHarness(seed: 1) {
            ($0.values, $0.memtableBytes, $0.tableBytes, $0.baseLevelBytes) = (nil, 1 << 20, 32 << 10, 1 << 20)
            ($0.levelZeroCompactAt, $0.levelZeroSlowAt) = (compactAt, slowAt)
        }
        func flush(_ numbers: some Sequence<Int>) throws {
            try harness.write { batch, model in
                for number in numbers {
                    let (key, value) = (Array(String(10_000 + number).utf8), harness.randomness.bytes(count: 100))
                    batch.put(key, value)
                    model[key] = value
                }
            }
            harness.tablet.flush()
            harness.run()
        }
        try flush(0..<2_000)
        harness.tablet.compactAll { _ in }
        harness.run()
        var tablesMax = 0
        for round in 0..<48 {
            try flush(stride(from: round, to: 2_000, by: 100))
            tablesMax = max(tablesMax, harness.tablet.statistics.tablesPerLevel[0])
        }
        #expect(try harness.contents() == harness.model)
        return (harness.tablet.statistics.compactionBytesWritten, tablesMax)
    }

    @Test func `small flushes are merged with each other before they are merged with a large level`() throws {
        // Without room for a fifth table, every fourth flush rewrites the whole level below.
        let (patient, eager) = (try overwrite(compactAt: 4, slowAt: 8), try overwrite(compactAt: 4, slowAt: 5))
        #expect(eager.tablesMax == 3 && eager.rewrittenBytes > 12 * 200_000)
        #expect(patient.tablesMax < 7 && patient.rewrittenBytes < eager.rewrittenBytes / 3)
    }
}

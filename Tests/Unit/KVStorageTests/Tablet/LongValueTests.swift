import KVStorage
import KVTabletHarness
import Testing

struct LongValueTests {
    @Test func `a tablet knows its longest value on disk after a restart, unless all are short`() throws {
        let harness = try TabletHarness(seed: 1)
        for (size, expected) in [(16_383, 0), (40_000, 40_000), (20_000, 40_000)] {
            let (key, value) = (TabletHarness.key(size), [UInt8](repeating: 7, count: size))
            try harness.write { batch, model in
                batch.put(key, value)
                model[key] = value
            }
            harness.tablet.flush()
            harness.run()
            try harness.restart()
            #expect(harness.tablet.longValueBytes == expected)
        }
    }
}

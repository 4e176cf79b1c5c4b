import KVBase
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

struct RowEstimateTests {
    @Test(arguments: UInt64(1)...3)
    func `an estimate leaves out replaced and deleted rows, and those outside its bounds`(seed: UInt64) throws {
        let harness = try TabletHarness(seed: seed) {
            ($0.memtableBytes, $0.tableBytes, $0.baseLevelBytes) = (64 << 10, 32 << 10, 256 << 10)
        }
        var live: Set<[UInt8]> = []
        for round in 0..<200 {
            try harness.write { batch, _ in
                for _ in 0..<100 {
                    let number = harness.randomness.below(10_000)
                    let key = [UInt8(1 + number % 4 / 3)] + Array(String(number).utf8)
                    if harness.randomness.below(4) == 0 {
                        batch.delete(key)
                        live.remove(key)
                    } else {
                        batch.put(key, harness.randomness.bytes(count: 8 + harness.randomness.below(20)))
                        if key[0] == 1 { live.insert(key) }
                    }
                }
            }
            if round % 5 == 0 { harness.run() }
        }
        var (rows, samples) = (0.0, 0)
        try RowEstimate(of: harness.tablet, at: harness.tablet.snapshot(), lower: [1], upper: [2]).run {
            key,
            _,
            count in
            #expect(live.contains(Array(key)))
            (rows, samples) = (rows + count, samples + 1)
        }
        #expect(abs(rows / Double(live.count) - 1) < 0.25 && samples < 500, "\(rows) for \(live.count) rows")
    }
}

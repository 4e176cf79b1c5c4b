import KVBase
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// Indexes and filters in partitions, on a node with little memory for indexes.
struct PartitionTests {
    private static let count = 20_000

    private func key(_ number: Int) -> [UInt8] { Array(String(1_000_000 + 2 * number).utf8) }

    private func load(indexBytesMax: Int) throws -> TabletHarness {
        let harness = try TabletHarness(seed: 1) {
            $0.shared = SharedResources(blockCacheBytes: 0, indexBytesMax: indexBytesMax)
            ($0.memtableBytes, $0.tableBytes, $0.wholeIndexBytesMax, $0.partitionBytes) = (
                4 << 20, 4 << 20, .max, 1_024
            )
        }
        for part in 0..<4 {
            try harness.write { batch, _ in
                for number in part * Self.count / 4..<(part + 1) * Self.count / 4 { batch.put(key(number), [1, 2, 3]) }
            }
            harness.tablet.flush()
            harness.run()
        }
        return harness
    }

    @Test func `tables are partitioned only once whole indexes would not fit`() throws {
        let (roomy, tight) = (try load(indexBytesMax: 1 << 20), try load(indexBytesMax: 24 << 10))
        #expect(roomy.tablet.currentView.version.allTables.allSatisfy { $0.file.metadata.version == 1 })
        let sizes = tight.tablet.currentView.version.allTables.map(\.file.metadata.indexBytes)
        #expect(sizes.map { $0 < sizes[0] / 5 } == [false, false, true, true], "\(sizes)")
        for number in stride(from: 0, to: Self.count, by: 37) {
            #expect(try tight.tablet.get(key(number)) == [1, 2, 3])
            #expect(try tight.tablet.get(key(number) + [0]) == nil)
        }
        #expect(tight.tablet.options.shared.blockCache.filterFalsePositives < 20)
        #expect(TabletInspection.verify(tight.disk, "t").findings == [])
    }

    @Test func `a damaged partition is named, and the rows behind it can be salvaged`() throws {
        let harness = try load(indexBytesMax: 0)
        let table = try #require(ManifestInspection.read(harness.disk, "t").tables.first)
        let partition = try #require(
            try SSTableInspector(harness.disk, path: table.path).blocks.first { $0.kind == .partition }
        )
        harness.disk.flipBit(8 * (Int(partition.offset) + 30), of: table.path)
        #expect(throws: StorageError.self) { try harness.tablet.get(key(0)) }
        #expect(harness.tablet.state.isDamaged)
        let inspector = try SSTableInspector(harness.disk, path: table.path, expected: table)
        #expect(inspector.findings.first?.part == "index partition 0" && inspector.findings.first?.flip != nil)
        #expect(inspector.verify().entries == table.entryCount)
    }
}

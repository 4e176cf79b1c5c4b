import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// Periodic maintenance alone must reclaim the space of deleted rows.
struct ReclaimingTests {
    private func makeHarness(_ seed: UInt64, _ shared: SharedResources) throws -> TabletHarness {
        try TabletHarness(seed: seed) {
            ($0.shared, $0.values) = (shared, nil)
            $0.memtableBytes = 64 << 10
            $0.blockBytes = 1 << 10
            $0.tableBytes = 64 << 10
            $0.baseLevelBytes = 256 << 10
            $0.levelMultiplier = 4
            $0.reclaimBytesMin = 4 << 10
        }
    }

    private func key(_ number: Int) -> [UInt8] { Array(String(1_000_000 + number).utf8) }

    /// Advances time, running maintenance once a second as a node does.
    private func pass(_ seconds: Int, _ harness: TabletHarness) {
        for _ in 0..<seconds {
            harness.world.run(until: harness.world.now + 1_000_000_000)
            harness.tablet.flushIfDue()
            harness.tablet.maintain()
            harness.run()
        }
    }

    private func fill(_ harness: TabletHarness, _ count: Int) throws {
        for start in stride(from: 0, to: count, by: 20) {
            try harness.write { batch, model in
                for number in start..<(start + 20) {
                    let value = (0..<100).map { _ in UInt8(harness.randomness.below(256)) }
                    batch.put(key(number), value)
                    model[key(number)] = value
                }
            }
            if start % 200 == 0 { harness.run() }
        }
        harness.run()
    }

    private func bytesOnDisk(_ harness: TabletHarness) throws -> UInt64 {
        try harness.disk.list("t").filter { SSTableFormat.isTable($0) }
            .reduce(0) { try $0 + harness.disk.size("t/" + $1) }
    }

    @Test func `nine of ten keys deleted, disk and memory follow within a minute`() throws {
        let shared = SharedResources(blockCacheBytes: 64 << 20, tablesOpenMax: 64)
        let harness = try makeHarness(41, shared)
        let count = 20_000
        try fill(harness, count)
        harness.tablet.flush()
        harness.run()
        #expect(try harness.contents().count == count)
        #expect(shared.blockCache.bytes > 1 << 20)
        #expect(try bytesOnDisk(harness) > 2 << 20)

        for start in stride(from: 0, to: count, by: 20) {
            try harness.write { batch, model in
                for number in start..<(start + 20) where number % 10 != 0 {
                    batch.delete(key(number))
                    model[key(number)] = nil
                }
            }
            if start % 1000 == 0 { harness.run() }
        }
        pass(60, harness)
        let live = UInt64(harness.model.reduce(0) { $0 + $1.key.count + $1.value.count })
        let disk = try bytesOnDisk(harness)
        let memory = UInt64(shared.memtableBytes + shared.blockCache.bytes)
        #expect(disk * 10 < live * 13, "\(disk) bytes on the disk for \(live) live ones")
        #expect(memory * 10 < live * 13, "\(memory) bytes in memory for \(live) live ones")
        #expect(try harness.contents() == harness.model)
        // No further compactions may follow.
        let compactions = harness.tablet.statistics.compactions
        pass(60, harness)
        #expect(harness.tablet.statistics.compactions == compactions)
    }

    /// Builds a tablet with one table of 4,000 rows.
    ///
    /// The rows listed in `large` have 100 kB values, and the rest have one byte.
    private func makeMixed(large: [Int] = []) throws -> TabletHarness {
        let harness = try TabletHarness(seed: 45) {
            ($0.memtableBytes, $0.tableBytes, $0.baseLevelBytes, $0.blockBytes) = (4 << 20, 4 << 20, 16 << 20, 1 << 10)
            ($0.upperCodec, $0.bottomCodec) = (.none, .none)
        }
        try set(Array(0..<4_000), toBytes: 1, harness)
        try set(large, toBytes: 100_000, harness)
        harness.tablet.flush()
        harness.tablet.compactAll { _ in }
        pass(15, harness)
        return harness
    }

    private func set(_ numbers: [Int], toBytes count: Int?, _ harness: TabletHarness) throws {
        let value = count.map { [UInt8](repeating: 7, count: $0) }
        try harness.write { batch, model in
            for number in numbers {
                if let value { batch.put(key(number), value) } else { batch.delete(key(number)) }
                model[key(number)] = value
            }
        }
    }

    @Test(arguments: [nil, 3], [false, true])
    func `a few large values give their space back when they go or shrink`(size: Int?, restarts: Bool) throws {
        let large = Array(stride(from: 0, to: 4_000, by: 400))
        let harness = try makeMixed(large: large)
        #expect(try bytesOnDisk(harness) > 1_000_000)
        try set(large, toBytes: size, harness)
        if restarts {
            harness.tablet.flush()
            harness.run()
            try harness.restart()
        }
        pass(25, harness)
        #expect(try bytesOnDisk(harness) < 100_000)
        #expect(try harness.contents() == harness.model)
    }

    @Test func `values that are replaced by equally large ones cause no extra work`() throws {
        let harness = try makeMixed(large: Array(0..<10))
        try set(Array(0..<10), toBytes: 100_000, harness)
        let before = harness.tablet.statistics
        pass(60, harness)
        #expect(harness.tablet.statistics == before)
    }

    @Test(arguments: [550, 3_990]) func `deletions that free little space stop slowing down scans`(count: Int) throws {
        let harness = try makeMixed()
        try set(Array(0..<count), toBytes: nil, harness)
        pass(25, harness)
        let entries = harness.tablet.currentView.version.allTables.reduce(0) { $0 + $1.file.metadata.entryCount }
        #expect(entries == 4_000 - count && harness.tablet.firstUnflushedIndex == nil)
        let before = harness.tablet.statistics
        pass(60, harness)
        #expect(harness.tablet.statistics == before)
    }

    @Test func `a small share of deletions is purged only once scans have paid for it`() {
        var ledger = GarbageLedger()
        for _ in 0..<4 {
            #expect(ledger.purgeSequence == nil)
            ledger.count(deletions: 1_000, entries: 1_000_000, newlySkipped: 250_000, sequence: 9)
        }
        #expect(ledger.purgeSequence == 9)
    }

    @Test func `a range deletion gives its space back as well`() throws {
        let harness = try makeHarness(42, SharedResources(blockCacheBytes: 1 << 20))
        try fill(harness, 4000)
        harness.tablet.flush()
        harness.run()
        try harness.write { batch, model in
            batch.deleteRange(key(100), key(4000))
            model = model.filter { compareKeys($0.key, key(100)) < 0 }
        }
        pass(20, harness)
        let live = UInt64(harness.model.reduce(0) { $0 + $1.key.count + $1.value.count })
        let disk = try bytesOnDisk(harness)
        #expect(disk * 10 < live * 13, "\(disk) bytes on the disk for \(live) live ones")
        #expect(try harness.contents() == harness.model)
    }

    @Test func `what a snapshot held goes after the snapshot`() throws {
        let harness = try makeHarness(43, SharedResources(blockCacheBytes: 1 << 20))
        try fill(harness, 4000)
        harness.tablet.flush()
        harness.run()
        var held: Snapshot? = harness.tablet.snapshot()
        let before = harness.model
        try harness.write { batch, model in
            for number in 0..<3900 {
                batch.delete(key(number))
                model[key(number)] = nil
            }
        }
        pass(30, harness)
        #expect(try harness.contents(held) == before)
        #expect(try bytesOnDisk(harness) > 400 << 10)
        held = nil
        pass(10, harness)
        #expect(held == nil)
        let live = UInt64(harness.model.reduce(0) { $0 + $1.key.count + $1.value.count })
        let disk = try bytesOnDisk(harness)
        #expect(disk * 10 < live * 13, "\(disk) bytes on the disk for \(live) live ones")
        #expect(try harness.contents() == harness.model)
    }

    @Test func `any memtable is flushed when it is old`() throws {
        let harness = try makeHarness(44, SharedResources(blockCacheBytes: 1 << 20))
        harness.adjust = { $0.memtableAgeNanoseconds = 30_000_000_000 }
        try harness.restart()
        try harness.writeRandomly()
        pass(20, harness)
        #expect(harness.tablet.firstUnflushedIndex != nil)
        pass(15, harness)
        #expect(harness.tablet.firstUnflushedIndex == nil)
    }
}

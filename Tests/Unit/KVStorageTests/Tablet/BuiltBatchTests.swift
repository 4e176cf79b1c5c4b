import KVBase
import KVSimulation
import KVStorage
import KVTabletHarness
import Testing

/// The harness builds every batch above `homeWorkBytesMax`, so these tests mix both ways of writing.
struct BuiltBatchTests {
    private func batch(_ keys: some Sequence<UInt8>, _ value: [UInt8]) -> WriteBatch {
        var batch = WriteBatch()
        for key in keys { batch.put([key], value) }
        return batch
    }

    @Test func `a built batch is invisible until it is written, and earlier readers never see it`() throws {
        let harness = try TabletHarness(seed: 1) { $0.memtableBytes = 1 << 20 }
        let tablet = harness.tablet
        try tablet.write(batch(1...3, [1]), mark: TabletHarness.mark(1))
        var large = batch([1, 4], [2])
        large.deleteRange([2], [3])
        let built = tablet.build(large, mark: TabletHarness.mark(2))
        let before: [[UInt8]: [UInt8]] = [[1]: [1], [2]: [1], [3]: [1]]
        #expect(try harness.contents() == before && tablet.mark == TabletHarness.mark(1))
        // A flush between the two steps does no harm.
        tablet.flush()
        let (snapshot, view) = (tablet.snapshot(), tablet.view)
        try tablet.write(built)
        #expect(tablet.mark == TabletHarness.mark(2) && tablet.firstUnflushedIndex == 1)
        #expect(try tablet.get([2], at: view.snapshot) == [1] && tablet.get([4], at: view.snapshot) == nil)
        for _ in ["in memtables", "in tables"] {
            #expect(try harness.contents() == [[1]: [2], [3]: [1], [4]: [2]])
            #expect(try harness.contents(snapshot) == before)
            tablet.flush()
            harness.run()
        }
        #expect(tablet.durableMark == TabletHarness.mark(2))
    }

    @Test(arguments: [1, 2, 3] as [UInt64], CrashSurvival.allCases)
    func `mixed writes agree with the model, through snapshots, rewriting in place and crashes`(
        seed: UInt64,
        survival: CrashSurvival
    ) throws {
        let harness = try TabletHarness(seed: seed) {
            ($0.homeWorkBytesMax, $0.rewrittenPrefix) = (2 << 10, UInt8(ascii: "k"))
        }
        for _ in 0..<4 {
            var held: [(snapshot: Snapshot, rows: [[UInt8]: [UInt8]])] = []
            for step in 1...80 {
                try harness.writeRandomly(keyCount: 20)
                if step.isMultiple(of: 17) { held.append((harness.tablet.snapshot(), harness.model)) }
                if step.isMultiple(of: 23) { harness.run() }
            }
            #expect(try harness.contents() == harness.model)
            for (snapshot, rows) in held { #expect(try harness.contents(snapshot) == rows) }
            held = []
            try harness.crash(survival)
            #expect(harness.tablet.mark.appliedIndex >= harness.durable.index)
            #expect(try harness.contents() == harness.model)
        }
    }

    @Test func `a built batch waits for a flush if too many memtables are sealed`() throws {
        let harness = try TabletHarness(seed: 1) { $0.sealedHardMax = 1 }
        let tablet = harness.tablet
        try tablet.write(batch([1], [1]), mark: TabletHarness.mark(1))
        tablet.flush()
        try tablet.write(batch([2], [2]), mark: TabletHarness.mark(2))
        let built = tablet.build(batch([3], [3]), mark: TabletHarness.mark(3))
        #expect(!tablet.makeRoomForBuiltBatch())
        #expect(throws: StorageError.memtablesFull) { try tablet.write(built) }
        #expect(try tablet.get([3]) == nil && tablet.mark == TabletHarness.mark(2))
        harness.run()
        #expect(tablet.makeRoomForBuiltBatch())
        try tablet.write(built)
        #expect(try harness.contents() == [[1]: [1], [2]: [2], [3]: [3]])
    }

    @Test func `a built batch counts toward the memory budget until it is dropped or flushed`() throws {
        let harness = try TabletHarness(seed: 1)
        let (tablet, large) = (harness.tablet, batch(0..<100, [UInt8](repeating: 7, count: 1_000)))
        let idle = tablet.options.shared.memtableBytes
        withExtendedLifetime(tablet.build(large, mark: TabletHarness.mark(1))) {
            #expect(tablet.options.shared.memtableBytes >= idle + 100_000)
        }
        #expect(tablet.options.shared.memtableBytes == idle)
        try tablet.write(tablet.build(large, mark: TabletHarness.mark(1)))
        harness.run()
        #expect(tablet.options.shared.memtableBytes == idle && tablet.durableMark == TabletHarness.mark(1))
    }

    @Test func `the expiry index finds the rows of a built batch`() throws {
        let flag = TabletMark.Flags(rawValue: 2)
        let harness = try TabletHarness(seed: 1) {
            ($0.expiry, $0.memtableBytes) = (
                RowExpiry(flags: flag) { _, _, value, _ in UInt64(value.load(as: UInt8.self)) }, 1 << 20
            )
        }
        var rows = WriteBatch()
        for key in UInt8(1)...100 { rows.put([key], [key]) }
        try harness.tablet.write(harness.tablet.build(rows, mark: TabletMark(flags: flag)))
        var (scan, found) = (ExpiryScan(harness.tablet, ExpiryQuery(after: 10, through: 20)), Set<UInt8>())
        while !scan.isAtEnd { _ = scan.step { key, _ in found.insert(key[0]) } }
        #expect(found == Set(11...20))
    }

    @Test func `forgetting drops all remembered values`() throws {
        let (tablet, key) = (try TabletHarness(seed: 1).tablet, RememberedKey(family: 1, number: 2))
        tablet.remember([1], as: key)
        tablet.forgetRemembered()
        #expect(tablet.recall(key) == nil)
        tablet.remember([2], as: key)
        #expect(tablet.recall(key) == [2])
    }
}

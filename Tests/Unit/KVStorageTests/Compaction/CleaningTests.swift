import KVBase
import KVEnvironment
import KVSimulation
import KVTabletHarness
import KVTestSupport
import Testing

@testable import KVStorage

struct CleaningTests {
    private static func largeTables(_ options: inout TabletOptions) {
        (options.memtableBytes, options.tableBytes, options.blockBytes) = (16 << 10, 16 << 10, 2 << 10)
        options.baseLevelBytes = 1 << 20
    }

    /// Reads all rows forward, and the rows before a random key backward.
    private func agrees(
        _ bench: SplitBench,
        _ tablet: Tablet,
        at snapshot: Snapshot? = nil,
        with rows: SplitBench.Rows
    ) throws -> Bool {
        let (iterator, last) = (try tablet.makeIterator(snapshot), bench.key(in: 0..<64))
        var keys: Set<[UInt8]> = []
        try iterator.seekForPrevious(last)
        while iterator.isValid {
            keys.insert(Array(iterator.key))
            try iterator.previous()
        }
        return try TabletHarness.contents(tablet, snapshot) == rows
            && keys == Set(rows.keys.filter { !last.lexicographicallyPrecedes($0) })
    }

    /// Writes, splits, cleans and crashes at random; returns the first difference from the model.
    private func runModel(seed: UInt64, bugs: PlantedBugs = []) throws -> String? {
        let bench = try SplitBench(seed: seed) { $0.plantedBugs = bugs }
        let random = bench.random
        var held: [(tablet: Tablet, snapshot: Snapshot, rows: SplitBench.Rows)] = []
        for _ in 0..<40 { try bench.writeRandomly(to: bench.halves[0]) }
        for step in 0..<200 {
            let half = bench.halves[random.below(bench.halves.count)]
            switch random.below(40) {
            case 0..<2 where half.slots.count > 1 && bench.halves.count < 6:
                if random.below(2) == 0 { held.append((half.tablet, half.tablet.snapshot(), half.rows)) }
                try bench.split(half, at: half.slots.lowerBound + 1 + random.below(half.slots.count - 1))
            case 2: held.append((half.tablet, half.tablet.snapshot(), half.rows))
            case 3..<5 where !held.isEmpty:
                let (tablet, snapshot, rows) = held.remove(at: random.below(held.count))
                guard try agrees(bench, tablet, at: snapshot, with: rows) else { return "a snapshot at step \(step)" }
            case 5:
                bench.disk.faults.crashAt = bench.disk.operationCount + 1 + random.below(30)
                bench.pass(random.below(3))
                held = []
                try bench.crash()
            case 6..<9:
                guard try agrees(bench, half.tablet, with: half.rows) else { return "the rows at step \(step)" }
                guard try half.tablet.foreignBytes > 0 || bench.storedForeignEntries(of: half) == 0 else {
                    return "unnoticed foreign rows at step \(step)"
                }
            case 9..<12: bench.maintain()
            case 12..<22: for _ in 0..<random.below(8) { _ = bench.world.step() }
            default: try bench.writeRandomly(to: half)
            }
        }
        held = []
        bench.pass(4)
        for half in bench.halves {
            guard try agrees(bench, half.tablet, with: half.rows) else { return "the rows at the end" }
            guard half.tablet.foreignBytes == 0, try bench.storedForeignEntries(of: half) == 0 else {
                return "foreign rows at the end"
            }
        }
        return nil
    }

    @Test func `the rows under the last prefix stay with their slot, and only the other half cleans them`() throws {
        let bench = try SplitBench {
            Self.largeTables(&$0)
            $0.values = nil
        }
        try bench.fill(kind: 5)
        let lower = bench.halves[0]
        let tables = lower.tablet.currentView.version.allTables.map(\.file.metadata)
        try bench.split(lower, at: 32)
        let upper = bench.halves[1]
        #expect(try TabletHarness.contents(upper.tablet).isEmpty)
        #expect(upper.tablet.foreignBytes >= 256 * 200 && lower.tablet.indivisibleBytes >= 256 * 200)
        bench.pass(60)
        #expect(upper.tablet.currentView.version.allTables.isEmpty)
        #expect(
            lower.tablet.foreignBytes == 0 && lower.tablet.currentView.version.allTables.map(\.file.metadata) == tables
        )
        #expect(try TabletHarness.contents(lower.tablet).count == 256)
    }

    @Test(arguments: 1...UInt64(16))
    func `halves agree with a model through splits, snapshots and crashes`(seed: UInt64) throws {
        #expect(try runModel(seed: seed) == nil)
    }

    @Test(.needsBugPatches) func `the model finds the planted bug of cleaning under a snapshot`() throws {
        #expect(
            try (1...16).contains { try runModel(seed: $0, bugs: [.cleansUnderSnapshot])?.hasPrefix("a snap") == true }
        )
    }

    @Test func `only a snapshot from before the split delays cleaning`() throws {
        let bench = try SplitBench(adjust: Self.largeTables)
        try bench.fill()
        let lower = bench.halves[0]
        var before: Snapshot? = lower.tablet.snapshot()
        try bench.split(lower, at: 16)
        let after = lower.tablet.snapshot()
        bench.pass(3)
        #expect(try TabletHarness.contents(lower.tablet, before).count == 256)
        #expect(lower.tablet.foreignBytes > 0 && bench.halves[1].tablet.foreignBytes == 0)
        before = nil
        bench.pass(2)
        #expect(try lower.tablet.foreignBytes == 0 && TabletHarness.contents(lower.tablet, after).count == 64)
    }

    @Test func `compactions keep all rows until the split is durable`() throws {
        let bench = try SplitBench { $0.compactsAutomatically = false }
        let lower = bench.halves[0]
        for _ in 0..<30 { try bench.writeRandomly(to: lower) }
        let rows = lower.rows
        try bench.split(lower, at: 32)
        lower.tablet.compactAll { _ in }
        bench.world.run(for: .seconds(1))
        #expect(lower.tablet.statistics.compactions > 0)
        try bench.crash()
        #expect(try lower.tablet.mark.slots == nil && TabletHarness.contents(lower.tablet) == rows)
    }

    @Test func `shared tables count by slots, also after a second split and a restart`() throws {
        let bench = try SplitBench(adjust: Self.largeTables)
        try bench.fill()
        let whole = Double(bench.halves[0].tablet.statistics.ownBytes)
        try bench.split(bench.halves[0], at: 16)
        try bench.split(bench.halves[1], at: 56)
        for half in bench.halves { half.tablet.flush() }
        bench.world.run(for: .seconds(1))
        try bench.crash()
        #expect(bench.halves.map { (Double($0.tablet.statistics.ownBytes) / whole * 64).rounded() } == [16, 40, 8])
    }

    @Test func `cleaning takes little space while it runs, and none afterwards`() throws {
        let bench = try SplitBench(adjust: Self.largeTables)
        try bench.fill(count: 20)
        try bench.fill(count: 8, kind: 4)
        try bench.split(bench.halves[0], at: 32)
        bench.halves[0].tablet.flush()
        bench.world.run(for: .seconds(1))
        let before = bench.disk.usedBytes
        var peak = before
        bench.maintain()
        while bench.world.step() { peak = max(peak, bench.disk.usedBytes) }
        #expect(bench.halves.allSatisfy { $0.tablet.foreignBytes == 0 })
        #expect(peak <= before * 11 / 10)
    }

    @Test func `cleaning pauses on a nearly full disk, and resumes when there is room`() throws {
        let bench = try SplitBench(capacityBytes: 1 << 20, adjust: Self.largeTables)
        try bench.fill()
        try bench.split(bench.halves[0], at: 32)
        bench.disk.setContent(Array(repeating: 1, count: (1 << 20) - bench.disk.usedBytes - (60 << 10)), of: "other")
        bench.halves[0].tablet.lookAtDisk()
        bench.pass(3)
        #expect(bench.halves.allSatisfy { $0.tablet.isCleaningPaused && $0.tablet.state == .healthy })
        try bench.disk.remove("other")
        bench.pass(3)
        #expect(bench.halves.allSatisfy { !$0.tablet.isCleaningPaused && $0.tablet.foreignBytes == 0 })
    }

    @Test func `cleaning and compactions both advance under constant writes`() throws {
        let pool = StepPool()
        let bench = try SplitBench {
            Self.largeTables(&$0)
            if $0.directory == "t1" { ($0.flushWorkers, $0.workers) = ($0.workers, pool) }
        }
        try bench.fill(count: 12)
        try bench.split(bench.halves[0], at: 32)
        let upper = bench.halves[1]
        for round in 0..<40 where upper.tablet.foreignBytes > 0 {
            // These rows overlap none of the tables from before the split, and make a compaction due after each job.
            for _ in 0..<4 {
                var batch = WriteBatch()
                batch.put([4, 0, 0, 0], [UInt8(round)])
                try upper.write(batch, giving: [:])
                upper.tablet.flush()
            }
            upper.tablet.maintain()
            _ = bench.world.runUntilIdle()
            pool.step()
            #expect(upper.tablet.statistics.tablesPerLevel[0] <= 4)
        }
        #expect(upper.tablet.foreignBytes == 0)
    }

    @Test func `a tablet that closes passes its turn on`() throws {
        let bench = try SplitBench(adjust: Self.largeTables)
        try bench.fill()
        try bench.split(bench.halves[0], at: 32)
        bench.halves[1].tablet.maintain()
        bench.halves[1].tablet.close()
        bench.halves[0].tablet.flush()
        bench.world.run(for: .seconds(1))
        bench.halves[0].tablet.maintain()
        bench.world.run(for: .seconds(1))
        #expect(bench.halves[0].tablet.foreignBytes == 0)
    }

    @Test func `cleaning takes a tenth of the time`() throws {
        let (queue, bench, tenth) = (CleaningQueue(), try SplitBench(), UInt64(100_000_000))
        var turns = 0
        for now in stride(from: 0, to: 1_000 * tenth, by: Int(tenth)) {
            queue.join(bench.halves[0].tablet)
            guard queue.beginTurn(now: now) != nil else { continue }
            queue.endTurn(work: now..<now + tenth)
            turns += 1
        }
        #expect(turns == 100)
    }

    @Test(arguments: [(true, 4), (false, 40)])
    func `a rewrite rests after each step, and only its work counts`(mayRest: Bool, lastMilliseconds: UInt64) {
        let world = SimulatedWorld(seed: 1)
        var rests: [UInt64] = []
        let pace = WorkPace(timeShare: 5, SimulatedClock(world)) { nanoseconds in
            rests.append(nanoseconds)
            if mayRest { world.run(until: world.now + nanoseconds) }
        }
        for _ in 0..<20 {
            world.run(until: world.now + 500_000)
            pace.wrote(bytes: WorkPace.stepBytes / 2)
        }
        #expect(rests.count == 10 && rests.last == lastMilliseconds * 1_000_000)
        #expect(pace.work.count == 10_000_000)
    }

    @Test func `a split's checkpoint does not wait for the compaction pool`() throws {
        let bench = try SplitBench {
            ($0.flushWorkers, $0.urgentWorkers, $0.workers) = ($0.workers, $0.workers, StepPool())
        }
        try bench.fill()
        try bench.split(bench.halves[0], at: 32)
        #expect(bench.halves.count == 2)
    }

    @Test func `an iterator does not read the blocks of foreign pages`() throws {
        let bench = try SplitBench()
        try bench.fill(count: 8, kind: 3)
        try bench.split(bench.halves[0], at: 63)
        let lookups = { bench.halves[1].tablet.options.shared.blockCache.lookups }
        let before = lookups()
        #expect(try TabletHarness.contents(bench.halves[1].tablet).count == 8)
        #expect(lookups().hits + lookups().misses - before.hits - before.misses < 20)
    }
}

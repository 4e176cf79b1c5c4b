import KVEnvironment
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// Deletions must free space even if a normal compaction does not fit, however often the disk fills.
struct FrugalCompactionTests {
    /// A tablet on a 1 MiB disk, with most data in one level, so that normal compactions are large.
    private struct FullDisk {
        let harness: TabletHarness

        init(_ seed: UInt64) throws {
            let disk = SimulatedFileSystem(seed: seed)
            disk.faults.capacityBytes = 1 << 20
            harness = try TabletHarness(seed: seed, disk: disk) {
                // Create the reserve at each start, as a node does.
                let reserve = try? DiskReserve(disk, directory: "reserve")
                $0.shared = SharedResources(blockCacheBytes: 64 << 10, tablesOpenMax: 8, reserve: reserve)
                $0.memtableBytes = 16 << 10
                $0.blockBytes = 1 << 10
                $0.tableBytes = 16 << 10
                $0.baseLevelBytes = 1 << 20
                $0.levelMultiplier = 4
                $0.reclaimBytesMin = 4 << 10
            }
            disk.setContent([], of: "other")
        }

        /// Simulates another program that uses `bytes` of the disk.
        func takeElsewhere(_ bytes: UInt64) throws {
            let file = try harness.disk.open("other", .readWrite)
            try file.truncate(to: bytes)
            file.close()
        }

        /// Advances time, running maintenance once a second as a node does.
        func pass(_ seconds: Int) {
            for _ in 0..<seconds {
                harness.world.run(until: harness.world.now + 1_000_000_000)
                harness.tablet.flushIfDue()
                harness.tablet.maintain()
                harness.run()
            }
        }

        func key(_ number: Int) -> [UInt8] { Array(String(1_000_000 + number).utf8) }

        /// Writes incompressible values, then simulates another program filling the rest of the disk.
        func fill(_ count: Int) throws {
            try takeElsewhere(0)
            pass(3)
            for number in 0..<count {
                try harness.write { batch, model in
                    let value = (0..<300).map { _ in UInt8(harness.randomness.below(256)) }
                    batch.put(key(number), value)
                    model[key(number)] = value
                }
                if number % 20 == 0 { harness.run() }
            }
            harness.tablet.flush()
            pass(3)
            try takeElsewhere(try harness.disk.freeSpace("t"))
            pass(1)
            try #require(harness.tablet.isDiskFull)
        }

        func bytesOnDisk() throws -> Int {
            try harness.disk.list("t").filter { SSTableFormat.isTable($0) }
                .reduce(0) { try $0 + Int(harness.disk.size("t/" + $1)) }
        }
    }

    @Test(arguments: [UInt64(61), 62])
    func `deletions free their space within the reserve, twice in a row`(_ seed: UInt64) throws {
        let full = try FullDisk(seed)
        for round in 0..<2 {
            try full.fill(1400)
            let before = try full.bytesOnDisk()
            for number in 0..<1400 where number % 5 < 2 {
                try full.harness.write { batch, model in
                    batch.delete(full.key(number))
                    model[full.key(number)] = nil
                }
            }
            full.pass(60)
            let after = try full.bytesOnDisk()
            #expect(after * 10 < before * 7, "\(before) bytes before, \(after) after, in round \(round)")
            #expect(full.harness.tablet.state == .healthy)
            #expect(try full.harness.contents() == full.harness.model)
            try full.harness.crash(.loseAll)
            #expect(try full.harness.contents() == full.harness.model)
        }
    }

    @Test func `a range deletion removes whole tables without room for any`() throws {
        let full = try FullDisk(63)
        try full.fill(1400)
        try full.harness.write { batch, model in
            batch.deleteRange(full.key(0), full.key(1400))
            model = [:]
        }
        full.pass(10)
        #expect(try full.bytesOnDisk() < 20 << 10)
        #expect(full.harness.tablet.state == .healthy)
        #expect(try full.harness.contents() == [:])
    }

    @Test func `a compaction that somebody asks for frees what was replaced`() throws {
        let full = try FullDisk(64)
        full.harness.adjust = { [adjust = full.harness.adjust] in
            adjust(&$0)
            $0.compactsAutomatically = false
        }
        try full.harness.restart()
        try full.fill(700)
        try full.fill(700)
        let before = try full.bytesOnDisk()
        let results = Box<Bool>()
        full.harness.tablet.compactAll { results.values.append((try? $0.get()) != nil) }
        full.harness.run()
        #expect(results.values == [true])
        #expect(try full.bytesOnDisk() * 10 < before * 7)
        #expect(try full.harness.contents() == full.harness.model)
    }

    @Test func `what a snapshot still reads is kept`() throws {
        let full = try FullDisk(65)
        try full.fill(1000)
        let model = full.harness.model
        let snapshot = full.harness.tablet.snapshot()
        try full.harness.write { batch, model in
            batch.deleteRange(full.key(100), full.key(900))
            for number in 0..<50 { batch.delete(full.key(number)) }
            model = model.filter { compareKeys($0.key, full.key(900)) >= 0 || compareKeys($0.key, full.key(100)) < 0 }
            for number in 0..<50 { model[full.key(number)] = nil }
        }
        full.pass(20)
        #expect(try full.harness.contents(snapshot) == model)
        #expect(try full.harness.contents() == full.harness.model)
        withExtendedLifetime(snapshot) {}
    }
}

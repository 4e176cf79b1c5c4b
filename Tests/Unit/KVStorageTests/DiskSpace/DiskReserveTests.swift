import KVEnvironment
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// On a full disk, the reserve lets memtables flush, and writes resume automatically.
struct DiskReserveTests {
    /// Advances time, running maintenance once a second as a node does.
    private func pass(_ seconds: Int, _ harness: TabletHarness) {
        for _ in 0..<seconds {
            harness.world.run(until: harness.world.now + 1_000_000_000)
            harness.tablet.maintain()
            harness.run()
        }
    }

    /// A tablet with a reserve and unflushed writes, on a disk with only one free page.
    private struct FullDisk {
        let harness: TabletHarness
        let reserve: DiskReserve
        let box = Box<TabletState>()
        /// The file that fills the disk; truncate it to free space.
        let other: any File

        init(_ seed: UInt64, memtableBytes: Int = 2 << 10, tableBytes: UInt64 = 2 << 10) throws {
            let disk = SimulatedFileSystem(seed: seed)
            disk.faults.capacityBytes = 1 << 20
            let reserve = try DiskReserve(disk, directory: "reserve")
            let box = box
            harness = try TabletHarness(seed: seed, disk: disk) { options in
                options.shared = SharedResources(
                    blockCacheBytes: 64 << 10,
                    tablesOpenMax: 8,
                    reserve: reserve
                )
                options.memtableBytes = memtableBytes
                options.tableBytes = tableBytes
                options.onStateChange = { box.values.append($0) }
            }
            self.reserve = reserve
            harness.tablet.maintain()
            harness.run()
            disk.setContent([], of: "other")
            other = try disk.open("other", .readWrite)
            try other.truncate(to: try disk.freeSpace("t") - 1000)
            try #require(isWhole)
            for _ in 0..<200 { try harness.writeRandomly(keyCount: 200) }
        }

        var isWhole: Bool { reserve.rules.heldBytes == reserve.rules.wantedBytes }

        func flush() {
            harness.tablet.flush()
            harness.run()
        }
    }

    @Test(arguments: [UInt64(51), 52, 53])
    func `the reserve lets a flush through, and the state ends when there is room for it again`(_ seed: UInt64) throws {
        let full = try FullDisk(seed)
        let harness = full.harness
        full.flush()
        #expect(!full.isWhole)
        #expect(harness.tablet.firstUnflushedIndex == nil, "everything is in tables")
        #expect(harness.durable.index == harness.tablet.mark.appliedIndex)
        #expect(harness.tablet.isDiskFull)
        #expect(full.box.values == [.diskFull])
        // The disk counts as full until the reserve can be refilled, but reads still work.
        pass(20, harness)
        #expect(harness.tablet.isDiskFull)
        #expect(try harness.contents() == harness.model)

        try full.other.truncate(to: 0)
        pass(2, harness)
        #expect(full.isWhole)
        #expect(harness.tablet.state == .healthy)
        #expect(full.box.values == [.diskFull, .healthy])
        for _ in 0..<100 { try harness.writeRandomly(keyCount: 200) }
        full.flush()
        #expect(full.box.values == [.diskFull, .healthy])
        try harness.crash(.loseAll)
        #expect(try harness.contents() == harness.model)
    }

    @Test func `the state ends also where another tablet found the room first and completed the reserve`() throws {
        let full = try FullDisk(56)
        full.flush()
        #expect(full.harness.tablet.isDiskFull)
        try full.other.truncate(to: 0)
        // Refill the reserve, as another tablet would.
        full.reserve.look()
        #expect(full.isWhole)
        pass(2, full.harness)
        #expect(full.harness.tablet.state == .healthy)
        #expect(full.box.values == [.diskFull, .healthy])
    }

    @Test func `a disk that takes no more files counts as full, and flushes use those of the reserve`() throws {
        let full = try FullDisk(54, memtableBytes: 256 << 10)
        let (harness, disk) = (full.harness, full.harness.disk)
        try full.other.truncate(to: 0)
        disk.faults.capacityFiles = disk.allFiles().count
        full.flush()
        #expect(harness.tablet.firstUnflushedIndex == nil, "everything is in tables")
        pass(2, harness)
        #expect(harness.tablet.isDiskFull)
        disk.faults.capacityFiles = nil
        pass(2, harness)
        #expect(harness.tablet.state == .healthy && full.isWhole)
        #expect(try harness.contents() == harness.model)
    }

    @Test func `on a disk without inodes, deleted keys leave no tables behind, however small these are`() throws {
        let full = try FullDisk(58, memtableBytes: 256 << 10, tableBytes: 32 << 10)
        let (harness, disk) = (full.harness, full.harness.disk)
        try full.other.truncate(to: 0)
        full.flush()
        disk.faults.capacityFiles = disk.allFiles().count
        pass(2, harness)
        try harness.write { batch, model in
            for key in model.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) { batch.delete(key) }
            model.removeAll()
        }
        full.flush()
        pass(2, harness)
        #expect(try disk.list("t").filter { SSTableFormat.isTable($0) } == [])
        #expect(try harness.contents().isEmpty)
    }

    @Test func `the reserve is there after a restart, and what was in the making is not`() throws {
        let disk = SimulatedFileSystem(seed: 59)
        disk.faults.capacityBytes = 4 << 20
        let reserve = try DiskReserve(disk, directory: "reserve")
        reserve.look()
        let held = reserve.rules.heldBytes
        #expect(held == 256 << 10 && held == reserve.rules.wantedBytes)
        disk.setContent([1], of: "reserve/99-16384.tmp")
        disk.crash(.loseAll)
        #expect(try DiskReserve(disk, directory: "reserve").rules.heldBytes == held)
        #expect(!disk.exists("reserve/99-16384.tmp"))
    }

    @Test func `files that are removed become part of the reserve while it lacks some, and are never changed`() throws {
        let disk = SimulatedFileSystem(seed: 61)
        disk.faults.capacityBytes = 4 << 20
        let reserve = try DiskReserve(disk, directory: "reserve")
        let table = [UInt8](repeating: 1, count: 300 << 10)
        disk.setContent(table, of: "table")
        // Hard-link the table, as an outgoing snapshot does.
        try disk.link("table", to: "shared")
        #expect(!reserve.keep("table"), "the disk has room")
        disk.faults.capacityBytes = disk.usedBytes
        reserve.look()
        #expect(reserve.keep("table") && !disk.exists("table"))
        #expect(reserve.rules.heldBytes == 300 << 10)
        reserve.look()
        #expect(reserve.rules.heldBytes == 300 << 10)
        #expect(reserve.lend(30 << 10))
        #expect(reserve.rules.heldBytes == 0)
        #expect(disk.content(of: "shared") == table)
    }

    @Test func `no more is lent than is needed`() throws {
        let disk = SimulatedFileSystem(seed: 60)
        disk.faults.capacityBytes = 4 << 20
        let reserve = try DiskReserve(disk, directory: "reserve")
        reserve.look()
        #expect(!reserve.lend(1 << 20), "the disk has room")
        disk.faults.capacityBytes = disk.usedBytes
        #expect(reserve.lend(20 << 10))
        #expect(reserve.rules.heldBytes == (256 - 20) << 10 && reserve.isShort)
        #expect(try disk.freeSpace("") == 20 << 10)
    }

    @Test func `a compaction without room stops writers by name once level 0 is full, and they go on after it`() throws
    {
        let box = Box<TabletState>()
        let harness = try TabletHarness(seed: 57) { options in
            options.levelZeroStopAt = 6
            options.onStateChange = { box.values.append($0) }
        }
        for _ in 0..<400 where harness.tablet.state == .healthy {
            try harness.writeRandomly(keyCount: 400, ranges: false)
            // Enough space for one flush, but not for several tables.
            harness.disk.faults.capacityBytes = harness.disk.usedBytes + 2500
            harness.tablet.flush()
            pass(1, harness)
        }
        #expect(box.values == [.diskFull])
        #expect(harness.tablet.roomOutlook == .never)
        harness.disk.faults.capacityBytes = nil
        pass(10, harness)
        #expect(box.values == [.diskFull, .healthy])
        #expect(harness.tablet.roomOutlook == .now)
        #expect(try harness.contents() == harness.model)
    }

    @Test func `a flush without room that is asked for again and again piles up nothing that writers wait for`() throws
    {
        let harness = try TabletHarness(seed: 58) { $0.memtableBytes = 256 << 10 }
        for _ in 0..<30 { try harness.writeRandomly() }
        harness.disk.faults.capacityBytes = 1
        for _ in 0..<20 {
            harness.tablet.flush(through: try #require(harness.tablet.firstUnflushedIndex))
            pass(1, harness)
            try harness.writeRandomly()
        }
        #expect(harness.tablet.isDiskFull)
        #expect(harness.tablet.pressure < 0.6)
        harness.disk.faults.capacityBytes = nil
        pass(10, harness)
        harness.tablet.flush(through: harness.tablet.mark.appliedIndex)
        harness.run()
        #expect(harness.tablet.firstUnflushedIndex == nil)
        #expect(try harness.contents() == harness.model)
    }

    @Test func `tries come later and later while nothing changes`() throws {
        let harness = try TabletHarness(seed: 55)
        for _ in 0..<30 { try harness.writeRandomly() }
        harness.disk.faults.capacityBytes = 1
        harness.tablet.flush()
        harness.run()
        let before = harness.tablet.statistics.failures
        pass(60, harness)
        let failures = harness.tablet.statistics.failures - before
        #expect((5...12).contains(failures), "\(failures) tries in a minute")
        harness.disk.faults.capacityBytes = nil
        pass(9, harness)
        #expect(harness.tablet.state == .healthy)
    }
}

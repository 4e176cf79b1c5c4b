import KVBase
import KVEnvironment
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// A tablet with incompressible values of 500 bytes, which all go to value files.
struct ValueFileTests {
    private static let valueBytes = 500
    private let harness: TabletHarness

    init() throws {
        harness = try TabletHarness(seed: 1) {
            ($0.memtableBytes, $0.tableBytes, $0.baseLevelBytes, $0.blockBytes) = (
                16 << 10, 32 << 10, 64 << 10, 1 << 10
            )
            $0.reclaimBytesMin = 4 << 10
        }
    }

    private var tablet: Tablet { harness.tablet }

    private func key(_ number: Int) -> [UInt8] { Array(String(1_000_000 + number).utf8) }

    private func put(_ numbers: some Sequence<Int>) throws {
        for (position, number) in numbers.enumerated() {
            let value = harness.randomness.bytes(count: Self.valueBytes)
            try harness.write { batch, model in
                batch.put(key(number), value)
                model[key(number)] = value
            }
            if position % 20 == 19 { harness.run() }
        }
        tablet.flush()
        harness.run()
    }

    private func randomNumbers(_ count: Int, below end: Int) -> [Int] {
        (0..<count).map { _ in harness.randomness.below(end) }
    }

    private func compactAll() {
        tablet.flush()
        tablet.compactAll { _ in }
        harness.run()
    }

    private func valueFiles() throws -> [String] {
        try harness.disk.list("t").filter(SSTableCheck.isValueFile).map { "t/" + $0 }
    }

    private func checkWhole(_ directory: String = "t") {
        #expect(TabletInspection.verify(harness.disk, directory).findings == [])
    }

    @Test func `compactions do not copy values`() throws {
        try put((0..<1_000).map { $0 * 7_919 % 1_000 })
        let statistics = tablet.statistics
        #expect(statistics.compactions > 5 && statistics.valueFileBytes > 500_000)
        #expect(statistics.compactionBytesWritten < statistics.flushedBytes / 2)
        #expect(try harness.contents() == harness.model)
        checkWhole()
    }

    @Test func `overwrites leave a bounded amount of garbage, and a full compaction almost none`() throws {
        try put(0..<400)
        try put(randomNumbers(3_000, below: 400))
        let live = UInt64(400 * Self.valueBytes)
        #expect(tablet.statistics.deadValueBytes <= tablet.statistics.valueFileBytes / 3)
        #expect(tablet.statistics.fileBytes < live * 22 / 10)
        compactAll()
        #expect(tablet.statistics.fileBytes < live * 13 / 10)
        #expect(try valueFiles().count == tablet.statistics.valueFileCount)
        try harness.restart()
        #expect(try harness.contents() == harness.model)
        checkWhole()
    }

    /// Stores 100 random values, each followed by one that is 60 times as long and takes almost no space.
    private func putUnevenValues() throws {
        harness.adjust = { ($0.memtableBytes, $0.tableBytes) = (1 << 20, 1 << 20) }
        try harness.restart()
        for number in 0..<200 {
            let value = number % 2 == 0 ? harness.randomness.bytes(count: 2_000) : Array(repeating: 7, count: 120_000)
            try harness.write { batch, _ in batch.put(key(number), value) }
            harness.run()
        }
    }

    @Test func `deleted values are freed although the others compress far better`() throws {
        try putUnevenValues()
        try harness.write { batch, _ in for number in stride(from: 0, to: 200, by: 2) { batch.delete(key(number)) } }
        compactAll()
        #expect(tablet.statistics.valueFileBytes < 50_000)
        checkWhole()
    }

    @Test func `a rewrite is planned with enough room although the live values compress far worse`() throws {
        try putUnevenValues()
        compactAll()
        try harness.restart()
        let values = tablet.currentView.version.values
        let entry = try #require(values.entries.first)
        let released = [entry.file.metadata.number: entry.valueBytes / 61 * 60]
        let left = try #require(values.applying(removed: [], added: [], released: released).entries.first)
        #expect(left.liveSize < entry.size / 10 && left.liveSizeMax > entry.size * 3 / 4)
    }

    @Test func `deletions bring a distant survey forward`() {
        var ledger = GarbageLedger()
        ledger.nextSurveyNanoseconds = 1_000
        for _ in 0..<2 {
            ledger.hastenSurvey(deletions: 30, nanosecondsEach: 10)
            ledger.count(deletions: 30, entries: 1_000, newlySkipped: 0, sequence: 1)
        }
        #expect(ledger.nextSurveyNanoseconds == 700)
    }

    @Test func `an iterator and a snapshot keep their values while the files are rewritten`() throws {
        try put(0..<200)
        let (before, snapshot, iterator) = (harness.model, tablet.snapshot(), try tablet.makeIterator())
        try put(randomNumbers(1_000, below: 200))
        compactAll()
        var seen: [[UInt8]: [UInt8]] = [:]
        try iterator.seekToLast()
        while iterator.isValid {
            seen[Array(iterator.key)] = Array(iterator.value)
            try iterator.previous()
        }
        #expect(seen == before)
        #expect(try harness.contents(snapshot) == before)
    }

    @Test func `many small flushes do not leave as many files`() throws {
        harness.adjust = { $0.tableBytes = 256 << 10 }
        try harness.restart()
        for number in 0..<200 { try put([number]) }
        #expect(try valueFiles().count < 30)
        #expect(try harness.contents() == harness.model)
        checkWhole()
    }

    @Test func `heads and lengths need no value file`() throws {
        try put(0..<50)
        for path in try valueFiles() { try harness.disk.remove(path) }
        let head = try key(7).withUnsafeBytes { key in
            try tablet.getHead(key) { result, omitted -> [UInt8] in
                guard case .found(let head) = result, head.count + omitted == Self.valueBytes else { return [] }
                return Array(head)
            }
        }
        #expect(head == harness.model[key(7)].map { Array($0.prefix(8)) })
        let iterator = try tablet.makeIterator(readsValues: false)
        var lengths: [Int] = []
        try iterator.seekToFirst()
        while iterator.isValid {
            lengths.append(iterator.valueLength)
            try iterator.next()
        }
        #expect(lengths == Array(repeating: Self.valueBytes, count: 50) && tablet.state == .healthy)
    }

    @Test(arguments: [false, true])
    func `an open file that has lost its name is damage for a check and for a checkpoint`(isCheck: Bool) throws {
        try put(0..<20)
        #expect(try harness.contents() == harness.model)
        try harness.disk.remove(try #require(try valueFiles().first))
        var number: UInt64 = 0
        while isCheck, let checked = tablet.checkTable(after: number) { number = checked.number }
        if !isCheck { tablet.checkpoint(into: "copy") { _ in } }
        harness.run()
        #expect(tablet.state.isDamaged)
    }

    @Test func `as a last resort, even a little garbage is worth a rewrite`() throws {
        try put(0..<400)
        let values = tablet.currentView.version.values
        let number = try #require(values.entries.first).file.metadata.number
        let left = values.applying(removed: [], added: [], released: [number: UInt64(Self.valueBytes)])
        #expect(tablet.picker.planValues(left, allowing: .least, .init()) == nil)
        #expect(tablet.picker.planValues(left, allowing: .lastResort, .init())?.inputs.count == 1)
    }

    enum Harm: CaseIterable {
        case flipped, truncated, missing
    }

    @Test(arguments: Harm.allCases)
    func `a damaged value file is named by a read, by opening or by an inspection`(_ harm: Harm) throws {
        try put(0..<20)
        let path = try #require(try valueFiles().first)
        let content = try #require(harness.disk.content(of: path))
        switch harm {
        case .flipped: harness.disk.flipBit(8 * 200, of: path)
        case .truncated: harness.disk.setContent(Array(content.dropLast(100)), of: path)
        case .missing: try harness.disk.remove(path)
        }
        func isNamed(_ body: () throws -> Void) -> Bool {
            do { try body() } catch StorageError.corruption(let file, _, _, _) { return file == path } catch {}
            return false
        }
        #expect(isNamed { _ = try tablet.get(key(0)) } && tablet.state.isDamaged)
        #expect(TabletInspection.verify(harness.disk, "t").findings.contains { $0.file == path })
        #expect(isNamed { try harness.restart() } == (harm != .flipped))
    }

    @Test func `a merge for the offline tools reads values, and leaves out the keys whose values are lost`() throws {
        try put(0..<20)
        try put(10..<30)
        try harness.disk.remove(try #require(try valueFiles().last))
        let tables = try ManifestInspection.read(harness.disk, "t").tables.map {
            try SSTableInspector(harness.disk, path: $0.path, expected: $0)
        }
        var (merge, found) = (SSTableMerge(tables), [[UInt8]: [UInt8]]())
        while let key = merge.next() { found[key.key] = key.visible?.value }
        #expect(found == harness.model.filter { compareKeys($0.key, key(10)) < 0 })
        #expect(tables.flatMap(\.findings).map(\.part) == ["value"])
    }

    @Test func `a tablet keeps to the old format until it may change, and then converts as it compacts`() throws {
        var versions: Set<Int> { Set(tablet.currentView.version.allTables.map { Int($0.file.metadata.version) }) }
        tablet.options.shared.writesExtendedTables = false
        try put(0..<200)
        #expect(versions == [1] && tablet.statistics.valueFileCount == 0)
        tablet.options.shared.writesExtendedTables = true
        try put([0, 199])
        compactAll()
        #expect(versions == [2] && tablet.statistics.valueFileBytes > 90_000)
        // After a restart, the node does not know its feature level at first.
        tablet.options.shared.writesExtendedTables = false
        try put(randomNumbers(100, below: 200))
        compactAll()
        #expect(try harness.contents() == harness.model)
        checkWhole()
    }

    @Test func `a checkpoint that follows a trail has the files of the previous one, and the newest rows`() throws {
        try put(0..<200)
        let trail = FlushTrail(of: tablet)
        var previous: Set<String> = []
        for round in 0..<3 {
            let directory = "copy\(round)"
            tablet.checkpoint(into: directory, following: trail) { _ in }
            harness.run()
            let names = Set(try harness.disk.list(directory).filter(SSTableCheck.isTable))
            #expect(names.isStrictSuperset(of: previous) && trail.addedBytes(of: tablet) == 0)
            checkWhole(directory)
            #expect(try TabletHarness.contents(TabletHarness.open(harness.disk, directory) { _ in }) == harness.model)
            previous = names
            try harness.write { batch, model in
                batch.deleteRange(key(50), key(60))
                for number in 50..<60 { model[key(number)] = nil }
            }
            try put(randomNumbers(40, below: 200))
            compactAll()
        }
    }

    @Test(arguments: [100, 1_000])
    func `a checkpoint takes the present files if few keys have changed often`(count: Int) throws {
        try put(0..<200)
        let trail = FlushTrail(of: tablet)
        tablet.checkpoint(into: "first", following: trail) { _ in }
        harness.run()
        for _ in 0..<count / 5 { try put(0..<5) }
        #expect(trail.addedBytes(of: tablet) < 30_000)
        tablet.checkpoint(into: "second", following: trail) { _ in }
        harness.run()
        let copy = try TabletHarness.open(harness.disk, "second") { _ in }
        #expect(try TabletHarness.contents(copy) == harness.model && copy.statistics.fileBytes < 160_000)
    }

    @Test func `no rewrite spans the values of a running flush`() throws {
        harness.adjust = { ($0.tableBytes, $0.compactsAutomatically) = (256 << 10, false) }
        try harness.restart()
        for number in 0..<7 { try put([number]) }
        var files = tablet.currentView.version.values.entries.map(\.file)
        var last = files[6].metadata
        (last.number, last.smallest) = (100, [0, 0, 0, 0, 0, 100, 0, 0])
        last.largest = last.smallest
        files.append(SSTableFile(last, tablet.environment))
        let values = ValueFiles().applying(removed: [], added: files, released: [:])
        #expect(tablet.picker.planMerging(values, .init())?.inputs.count == 8)
        #expect(tablet.picker.planMerging(values, .init(flushedOriginMin: 99)) == nil)
    }
}

import KVEnvironment
import KVLog
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// Flips single bits throughout a tablet's files; reads must return correct data or an error, and never trap.
struct BitFlipTests {
    static func makeDisk() throws -> (SimulatedFileSystem, TabletHarness) {
        let harness = try TabletHarness(seed: 11)
        for step in 0..<160 {
            try harness.writeRandomly(keyCount: 80)
            if step % 10 == 9 { harness.run() }
        }
        harness.tablet.flush()
        harness.run()
        return (harness.disk, harness)
    }

    @Test func `a flipped bit gives the right answer or an error`() throws {
        let (disk, harness) = try Self.makeDisk()
        harness.stop()
        disk.crash(.keepAll)
        let model = harness.model
        let mark = harness.tablet.mark
        var refused = 0
        var answered = 0
        for path in disk.allFiles() {
            // Test only the first 64 bytes of the zero padding after a MANIFEST's last edit.
            let content = disk.content(of: path) ?? []
            let bits = min(content.count, 64 + (content.lastIndex { $0 != 0 } ?? 0)) * 8
            // Flip every 9th bit of small files and every 61st bit of tables; the prime stride hits every kind of
            // field.
            let stride = SSTableFormat.isTable(path) ? 61 : 9
            for bit in Swift.stride(from: 0, to: bits, by: stride) {
                let copy = disk.copy(seed: UInt64(bit))
                copy.flipBit(bit, of: path)
                switch try outcome(copy, model, mark) {
                case .right: answered += 1
                case .error: refused += 1
                case .wrong(let what): Issue.record("bit \(bit) of \(path): \(what)")
                }
            }
        }
        #expect(refused > 100)
        #expect(answered > 0)
    }

    @Test func `a look at a table's checksums finds any flipped bit in it, and no error in a whole one`() throws {
        let (disk, harness) = try Self.makeDisk()
        harness.stop()
        disk.crash(.keepAll)
        let tables = disk.allFiles().filter { SSTableCheck.isTable($0) }
        #expect(!tables.isEmpty)
        for path in tables {
            try SSTableCheck.run(disk, path)
            for bit in stride(from: 0, to: (disk.content(of: path)?.count ?? 0) * 8, by: 53) {
                let copy = disk.copy(seed: 1)
                copy.flipBit(bit, of: path)
                #expect(throws: StorageError.self, "bit \(bit) of \(path)") { try SSTableCheck.run(copy, path) }
            }
        }
    }

    @Test func `an inspection finds a whole tablet whole, and any flipped bit in it`() throws {
        let (disk, harness) = try Self.makeDisk()
        harness.stop()
        disk.crash(.keepAll)
        let whole = TabletInspection.verify(disk, "t")
        #expect(whole.findings == [])
        #expect(whole.mark == harness.tablet.mark)
        #expect(whole.tableCount > 0 && whole.entryCount > 0)
        let live = Set(harness.tablet.currentView.version.allFiles.map(\.file.metadata.name))
        for path in disk.allFiles() where live.contains(String(path.split(separator: "/").last ?? "")) {
            let bits = (disk.content(of: path)?.count ?? 0) * 8
            for bit in stride(from: 0, to: bits, by: 53) {
                let copy = disk.copy(seed: 1)
                copy.flipBit(bit, of: path)
                #expect(!TabletInspection.verify(copy, "t").findings.isEmpty, "bit \(bit) of \(path)")
            }
        }
    }

    private enum Outcome {
        case right
        case error
        case wrong(String)
    }

    private func outcome(
        _ disk: SimulatedFileSystem,
        _ model: [[UInt8]: [UInt8]],
        _ mark: TabletMark
    ) throws -> Outcome {
        let world = SimulatedWorld(seed: 1)
        let domain = SimulatedDomain("node")
        let options = TabletHarness.options(
            disk,
            world,
            domain,
            SeededRandomness(seed: 1),
            TabletHarness.Durable()
        ) { $0.compactsAutomatically = false }
        let tablet: Tablet
        do { tablet = try Tablet.open(options) } catch { return .error }
        if tablet.mark != mark { return .wrong("mark \(tablet.mark)") }
        var hadError = false
        for (key, value) in model {
            do {
                if try tablet.get(key) != value { return .wrong("get of \(key)") }
            } catch { hadError = true }
        }
        do {
            let iterator = try tablet.makeIterator()
            try iterator.seekToFirst()
            var count = 0
            while iterator.isValid {
                if model[[UInt8](iterator.key)] != [UInt8](iterator.value) { return .wrong("scan") }
                count += 1
                try iterator.next()
            }
            if count != model.count { return .wrong("scan of \(count) keys of \(model.count)") }
        } catch { hadError = true }
        return hadError ? .error : .right
    }

    @Test func `a compaction that meets a flipped bit leaves its inputs and says that the tablet is damaged`() throws {
        let (disk, harness) = try Self.makeDisk()
        harness.stop()
        disk.crash(.keepAll)
        guard let table = disk.allFiles().first(where: { $0.hasSuffix(".sst") }) else { return }
        disk.flipBit(40 * 8, of: table)
        harness.adjust = { $0.shared = SharedResources(blockCacheBytes: 0) }
        try harness.reopen()
        var result: Result<Void, StorageError>?
        let box = Box<Result<Void, StorageError>>()
        for _ in 0..<20 { try harness.writeRandomly() }
        harness.tablet.flush()
        harness.run()
        harness.tablet.compactAll { box.result = $0 }
        harness.run()
        result = box.result
        guard case .failure(.corruption(let file, let offset, _, _)) = result else {
            Issue.record("\(String(describing: result))")
            return
        }
        #expect("/" + file == table)
        #expect(offset == 32)
        if case .damaged = harness.tablet.state {} else { Issue.record("state \(harness.tablet.state)") }
        #expect(disk.exists(table))
        // Writes and flushes must still work.
        try harness.writeRandomly()
        harness.tablet.flush()
        harness.run()
        #expect(harness.tablet.firstUnflushedIndex == nil)
    }

    @Test func `bytes cut from the end of any file are noticed`() throws {
        let (disk, harness) = try Self.makeDisk()
        harness.stop()
        disk.crash(.keepAll)
        let model = harness.model
        let mark = harness.tablet.mark
        for path in disk.allFiles() {
            guard let content = disk.content(of: path) else { continue }
            for length in Set([0, 1, content.count / 2, content.count - 1]) where length < content.count {
                let copy = disk.copy(seed: 1)
                copy.setContent(Array(content[..<length]), of: path)
                if case .wrong(let what) = try outcome(copy, model, mark) {
                    Issue.record("\(path) cut to \(length): \(what)")
                }
            }
        }
    }

    /// A MANIFEST truncated between two edits would parse as a valid older state.
    @Test(arguments: [false, true])
    func `a MANIFEST that was cut short behind any edit is refused, and its inspection names it`(
        _ isClosed: Bool
    ) throws {
        let (disk, harness) = try Self.makeDisk()
        if isClosed {
            harness.tablet.close()
            harness.run()
        }
        harness.stop()
        disk.crash(.keepAll)
        let path = try #require(disk.allFiles().first { $0.contains("MANIFEST") })
        let whole = try #require(disk.content(of: path))
        let reader = try LogSegmentReader(try disk.open(path, .read))
        var ends: [Int] = []
        while reader.next() { ends.append(Int(reader.endOffset)) }
        #expect(ends.count > 10)
        // Also truncate after the durable-position chunk, and after a closed file's first end-of-file chunk.
        ends += ends.map { $0 + LogFormat.chunkHeaderBytes }
        for end in ends where end < whole.count - (isClosed ? LogFormat.chunkHeaderBytes : 0) {
            let copy = disk.copy(seed: 1)
            copy.setContent(Array(whole[..<end]), of: path)
            let findings = TabletInspection.verify(copy, "t").findings
            #expect(findings.contains { $0.file.hasSuffix(path.drop { $0 == "/" }) }, "cut to \(end): \(findings)")
            guard case .error = try outcome(copy, harness.model, harness.tablet.mark) else {
                Issue.record("cut to \(end) it was opened")
                continue
            }
        }
    }
}

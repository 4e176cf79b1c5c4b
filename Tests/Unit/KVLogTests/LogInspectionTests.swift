import KVBase
import KVEnvironment
import KVLog
import KVSimulation
import Testing

/// Tests the extra checks that offline tools make on a log.
struct LogInspectionTests {
    /// A log with several closed segments, and one in the middle that a crash has torn.
    private static func makeLog() throws -> TestLog {
        let log = TestLog(disk: SimulatedFileSystem(seed: 5), segmentBytes: 1500)
        for life in 0..<4 {
            let (writer, _) = try log.open(prepared: life == 2)
            for number in 0..<8 {
                try writer.append(.batch, bytes(60 + number * 41 % 300, number))
                if number % 2 == 1 { try writer.sync() }
            }
            if life % 2 == 1 { try writer.close() }
        }
        return log
    }

    private func damaged(_ log: TestLog) throws -> Set<String> {
        let reports = try LogInspection.segments(log.disk, directory: "log", identity: log.identity)
        return Set(reports.filter(\.isDamaged).map(\.path))
    }

    @Test func `every flipped byte of a log that was closed shows, in its own file`() throws {
        let log = try Self.makeLog()
        #expect(try damaged(log) == [])
        for path in log.disk.allFiles() where path.hasSuffix(".log") {
            let size = try #require(log.disk.content(of: path)).count
            for byte in 0..<size {
                let bit = byte * 8 + byte % 8
                log.disk.flipBit(bit, of: path)
                defer { log.disk.flipBit(bit, of: path) }
                let found = try damaged(log)
                #expect(found.contains { "/" + $0 == path || $0 == path }, "byte \(byte) of \(path): \(found)")
            }
        }
    }

    @Test func `zeros that block ends are filled with are looked at`() throws {
        let disk = SimulatedFileSystem(seed: 1)
        let writer = try LogWriter.create(disk, path: "f")
        // Size the record so that exactly 7 bytes of the first block remain free.
        let used = Int(writer.fileOffset)
        try writer.append(.batch, bytes(LogFormat.blockBytes - used - LogFormat.chunkHeaderBytes - 1 - 7))
        try writer.append(.batch, [1, 2, 3])
        try writer.close()
        #expect(LogInspection.file(disk, path: "f").isDamaged == false)
        for byte in (LogFormat.blockBytes - 7)..<LogFormat.blockBytes {
            disk.flipBit(byte * 8 + 3, of: "f")
            defer { disk.flipBit(byte * 8 + 3, of: "f") }
            #expect(LogInspection.file(disk, path: "f").isDamaged, "byte \(byte)")
        }
    }

    @Test func `a flipped bit of a chunk is named`() throws {
        let disk = SimulatedFileSystem(seed: 2)
        let writer = try LogWriter.create(disk, path: "f")
        let location = try writer.append(.batch, bytes(500))
        try writer.append(.batch, bytes(100))
        try writer.close()
        for byte in 0..<(LogFormat.chunkHeaderBytes + 501) {
            let bit = (Int(location.offset) + byte) * 8 + byte % 8
            disk.flipBit(bit, of: "f")
            defer { disk.flipBit(bit, of: "f") }
            let diagnosis = try LogInspection.diagnose(disk, path: "f", number: 1, offset: location.offset)
            #expect(diagnosis.flippedByte == location.offset + UInt64(byte), "byte \(byte)")
            #expect(diagnosis.flippedBit == byte % 8)
            #expect(diagnosis.resumesAt == location.offset + UInt64(LogFormat.chunkHeaderBytes + 501))
        }
    }

    @Test func `what stands behind damage is saved, and what is lost is told`() throws {
        let disk = SimulatedFileSystem(seed: 3)
        let writer = try LogWriter.create(disk, path: "f")
        var locations: [LogRecordLocation] = []
        for number in 0..<10 { locations.append(try writer.append(.batch, bytes(200, number))) }
        try writer.close()
        disk.flipBit(Int(locations[3].offset) * 8 + 300, of: "f")
        disk.flipBit(Int(locations[7].offset) * 8 + 40, of: "f")
        var read: [[UInt8]] = []
        let gaps = try LogInspection.salvage(disk, path: "f", number: 1) { read.append(Array($0.payload)) }
        #expect(read == [0, 1, 2, 4, 5, 6, 8, 9].map { bytes(200, $0) })
        #expect(gaps.map(\.offset) == [locations[3].offset, locations[7].offset])
        #expect(gaps.map(\.length) == [221, 221])
    }

    @Test(arguments: [0, 1, 19, 20, 31, 4000])
    func `garbage of any length is a verdict and not a trap`(_ count: Int) throws {
        let disk = SimulatedFileSystem(seed: 4)
        let random = SeededRandomness(seed: UInt64(count))
        disk.setContent((0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }, of: "00000001.log")
        #expect(LogInspection.file(disk, path: "00000001.log").isDamaged)
        var records = 0
        _ = try LogInspection.salvage(disk, path: "00000001.log", number: 1) { _ in records += 1 }
        #expect(records == 0)
        _ = try LogInspection.diagnose(disk, path: "00000001.log", number: 1, offset: 0)
    }
}

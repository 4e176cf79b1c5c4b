import KVEnvironment
import KVLog
import KVSimulation
import Testing

/// Tests the END file of a closed log.
struct LogEndTests {
    private let log = TestLog(disk: SimulatedFileSystem(seed: 3))

    /// Opens the log, appends a few records and closes it.
    private func live(_ count: Int) throws {
        let (writer, _) = try log.open()
        for number in 0..<count { try writer.append(.batch, bytes(900, number)) }
        try writer.close()
        try writer.recordEnd()
    }

    private var segments: [String] {
        get throws { try log.disk.list("log").filter { $0.hasSuffix(".log") }.map { "log/" + $0 } }
    }

    @Test func `a closed log that lost its last segment, or the end of it, is damaged`() throws {
        try live(3)
        try live(5)
        #expect(try log.read().contents.verdict.isUsable)
        let last = try #require(try segments.last)
        let whole = try #require(log.disk.content(of: last))
        let half = whole.count / 2
        for damage in [Array(whole.prefix(half)), whole.prefix(half) + [UInt8](repeating: 0, count: 4000)] {
            log.disk.setContent(damage, of: last)
            // Accept any unusable verdict, because the remaining chunks may reveal the loss even without the END file.
            #expect(try !log.read().contents.verdict.isUsable)
        }
        log.disk.setContent(whole, of: last)
        #expect(try log.read().contents.verdict.isUsable)
        try log.disk.remove(last)
        guard case .corruption(_, _, .lostEnd) = try log.read().contents.verdict else {
            Issue.record("\(try log.read().contents.verdict)")
            return
        }
    }

    @Test func `what comes behind a close and before a crash may have a torn tail as ever`() throws {
        try live(3)
        let (writer, _) = try log.open()
        for number in 0..<4 { try writer.append(.batch, bytes(300, number)) }
        try writer.sync()
        log.disk.crash(.loseAll)
        #expect(try log.read().contents.verdict.isUsable)
        #expect(try log.read().records.count >= 7)
    }

    @Test func `a note that does not read says nothing of the log`() throws {
        try live(3)
        let path = "log/" + LogEnd.name
        let whole = try #require(log.disk.content(of: path))
        #expect(try LogEnd(log.disk, directory: "log") == .through(try log.read().contents.lastSequence))
        for bit in 0..<(whole.count * 8) {
            log.disk.setContent(whole, of: path)
            log.disk.flipBit(bit, of: path)
            #expect(try LogEnd(log.disk, directory: "log") == .damaged)
            #expect(try log.read().contents.verdict.isUsable)
        }
        try log.disk.remove(path)
        #expect(try LogEnd(log.disk, directory: "log") == .unknown)
    }
}

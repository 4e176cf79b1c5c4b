import KVSimulation
import KVStorage
import KVTabletHarness
import Testing

struct DiscardingTests {
    private let harness: TabletHarness

    init() throws {
        harness = try TabletHarness(seed: 1) { $0.compactsAutomatically = false }
        harness.tablet.options.shared.discardsReleased = true
        for _ in 0..<80 { try harness.writeRandomly() }
        harness.run()
    }

    private func release() throws {
        var mark = harness.tablet.mark
        mark.flags = [.frozen, .released]
        try harness.tablet.write(WriteBatch(), mark: mark)
    }

    private func discard() -> Bool {
        _ = harness.tablet.discardIfReleased()
        harness.run()
        return harness.tablet.discardIfReleased()
    }

    private func hasTables(in directory: String) throws -> Bool {
        try harness.disk.list(directory).contains { SSTableCheck.isTable($0) }
    }

    @Test func `a released tablet drops its tables unread and keeps its mark`() throws {
        try release()
        let mark = harness.tablet.mark
        #expect(discard())
        #expect(try !hasTables(in: "t"))
        #expect(harness.tablet.statistics.compactionBytesRead == 0)
        harness.stop()
        harness.disk.crash(.loseAll)
        #expect(try harness.openAndLook().mark == mark)
    }

    @Test func `a tablet that is only frozen keeps its data`() throws {
        try #require(harness.tablet.mark.flags == .frozen)
        #expect(!discard())
        #expect(try harness.contents() == harness.model)
    }

    @Test func `an earlier reader keeps the tables, but a checkpoint omits them`() throws {
        let snapshot = harness.tablet.snapshot()
        try release()
        harness.tablet.checkpoint(into: "copy") { _ in }
        #expect(!discard())
        #expect(try hasTables(in: "t"))
        #expect(try !hasTables(in: "copy"))
        withExtendedLifetime(snapshot) {}
    }
}

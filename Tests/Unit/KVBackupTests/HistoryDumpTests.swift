import KVBackup
import KVBase
import KVInspection
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVStorage
import Testing

/// The history of changes in a restore and in the offline tools.
struct HistoryDumpTests {
    private let saved: SavedBackup

    init() throws { saved = try SavedBackup(hasLog: false) }

    /// Builds the first entry after the backup.
    ///
    /// It turns on the change history for both shards.
    private static func keep() -> Entry {
        var builder = EntryBuilder()
        for shard in 0..<SavedBackup.shards {
            builder.append(HistoryOrder(.keep, generation: 9), shard: ShardID(shard), epoch: Epoch(1))
        }
        let (time, payload) = (UInt64(11_000), builder.payload)
        let checksum = Entry.checksum(group: GroupID(1), kind: .commands, time: time, payload: payload)
        return Entry(index: 11, term: 3, kind: .commands, time: time, checksum: checksum, payload: payload)
    }

    private static let entries = [keep()] + (12...14).map { SavedBackup.entry($0) }

    private func makeTablet() throws -> String {
        let offline = try OfflineTablet(saved.environment, directory: "/node/0", mark: TabletMark(), creates: false)
        let replay = TabletReplay(offline.tablet, shard: ShardID(0), epoch: Epoch(1)) { offline.pool.runAll() }
        for entry in Self.entries { try replay.apply(entry) }
        try offline.finish()
        return "/node/0"
    }

    private func historyLines(_ directory: String) throws -> [String] {
        var (bytes, selection) = ([UInt8](), SSTDump.EntrySelection())
        (selection.showsValues, selection.onlyVisible) = (true, true)
        let output = Output(.table) { bytes += $0 }
        _ = try SSTDump(saved.disk, output).entries([directory], selection)
        output.flush()
        return bytes.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }.filter { $0.contains("history") }
    }

    @Test func `sstdump shows the changes of each row`() throws {
        let lines = try historyLines(makeTablet())
        try #require(lines.count == 2)
        #expect(lines[0].hasPrefix("(history) through revision 6 ") && lines[0].contains(" 1 change at "))
        #expect(lines[0].hasSuffix("  6 set k12") && lines[1].hasSuffix("  7 set k14"))
    }

    @Test func `a salvaged tablet starts its history anew`() throws {
        _ = try SSTDump(saved.disk, Output(.table) { _ in }).salvage([makeTablet()], into: "/saved", saved.environment)
        let history = ShardHistory(ShardID(0), TabletInspection.verify(saved.disk, "/saved").mark)
        #expect(try historyLines("/saved") == [] && history.coverage(after: 6) == .compacted(oldest: 7))
    }

    @Test func `a restore leaves no trace of the history`() throws {
        try saved.log(of: 1).append(from: 11, behind: SavedBackup.index, [SavedBackup.page(Self.entries)])
        #expect(try saved.restore(until: .committed).index == 14)
        #expect(try saved.keys(in: "/new1")?.contains("k14") == true)
        #expect(
            try saved.marks(in: "/new1").allSatisfy { $0.history == HistoryMark() && !$0.flags.contains(.keepsHistory) }
        )
        #expect(try historyLines("/new1/groups/1/0-1-1") == [])
    }
}

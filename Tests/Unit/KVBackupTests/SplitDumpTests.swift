import KVBase
import KVInspection
import KVStorage
import Testing

/// The offline tools on the halves of a split at slot 8,192; the key `b` has slot 3,300, and `a` has 15,495.
struct SplitDumpTests {
    private let saved: SavedBackup

    /// The node stopped before the lower half's new mark was flushed.
    init() throws {
        saved = try SavedBackup(hasLog: false)
        var (mark, batch) = (TabletMark(appliedIndex: 1, epoch: Epoch(1)), WriteBatch())
        let lower = try OfflineTablet(saved.environment, directory: "/g/0-1-1", mark: mark, creates: true)
        for key in ["a", "b"] { batch.put([1] + key.utf8, [0, 1] + "value".utf8) }
        try lower.write(batch, mark: mark)
        (mark.slots, mark.epoch) = (8_192..<16_384, Epoch(2))
        lower.tablet.checkpoint(into: "/g/1-2-1", as: mark) { _ in }
        try lower.finish()
    }

    private func lines(_ run: (SSTDump) throws -> Any) throws -> [String] {
        var bytes: [UInt8] = []
        let output = Output(.table) { bytes += $0 }
        _ = try run(SSTDump(saved.disk, output))
        output.flush()
        return bytes.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `the summary shows the slots, and entries label foreign rows`() throws {
        #expect(try lines { try $0.summary(["/g"]) }.contains("slots: 8192 to 16383; 1 table may hold foreign rows"))
        let entries = try lines { try $0.entries(["/g/1-2-1"], SSTDump.EntrySelection()) }
        #expect(entries.filter { $0.contains("(foreign)") }.map(\.first) == ["b"])
    }

    @Test func `an export has each key once`() throws {
        #expect(try lines { try $0.export(["/g/1-2-1"], saved.environment) }.count == 1)
        #expect(try lines { try $0.export(["/g"], saved.environment) }.count == 2)
    }

    @Test func `get and salvage skip foreign rows`() throws {
        #expect(try lines { try $0.get(["/g/1-2-1"], key: "b") }[0].contains("is absent"))
        #expect(try lines { try $0.salvage(["/g/1-2-1"], into: "/saved", saved.environment) }[0].contains("1 keys"))
    }
}

import KVBase
import KVInspection
import KVStorage
import Testing

struct ValueFileDumpTests {
    @Test func `the summary names a missing value file`() throws {
        let saved = try SavedBackup(hasLog: false)
        var batch = WriteBatch()
        let mark = TabletMark(appliedIndex: 1, epoch: Epoch(1))
        let offline = try OfflineTablet(saved.environment, directory: "/g/0-1-1", mark: mark, creates: true)
        offline.tablet.options.shared.writesExtendedTables = true
        batch.put([1] + "a".utf8, [0, 1] + [UInt8](repeating: 7, count: 8_192))
        try offline.write(batch, mark: mark)
        try offline.finish()
        let path = try #require(saved.disk.allFiles().first { $0.hasPrefix("/g/") && $0.hasSuffix(".blob") })
        func summary() throws -> String {
            var bytes: [UInt8] = []
            let output = Output(.table) { bytes += $0 }
            _ = try SSTDump(saved.disk, output).summary(["/g"])
            output.flush()
            return String(decoding: bytes, as: UTF8.self)
        }
        #expect(try summary().hasPrefix("OK"))
        try saved.disk.remove(path)
        #expect(try !summary().hasPrefix("OK") && summary().contains(path))
    }
}

import KVBase
import KVShard
import KVStorage
import Testing

@testable import KVInspection

struct ValueFileDumpTests {
    @Test func `the summary names a missing value file`() throws {
        let saved = try SavedBackup(hasLog: false)
        let (environment, pool) = (saved.environment, StepPool())
        var options = TabletOptions(
            fileSystem: environment.fileSystem,
            directory: "/g/0-1-1",
            workers: pool,
            clock: environment.clock,
            randomness: environment.randomness,
            shared: SharedResources(blockCacheBytes: 1 << 20, tablesOpenMax: 64)
        )
        (options.values, options.shared.writesExtendedTables) = (TabletRows.values, true)
        var batch = WriteBatch()
        batch.put([1] + "a".utf8, [0, 1] + [UInt8](repeating: 7, count: 8_192))
        let tablet = try Tablet.create(options)
        try tablet.write(batch, mark: TabletMark(appliedIndex: 1, epoch: Epoch(1)))
        tablet.flush()
        pool.runAll()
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

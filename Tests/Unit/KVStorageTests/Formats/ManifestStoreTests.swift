import KVEnvironment
import KVSimulation
import Testing

@testable import KVStorage

@Suite struct ManifestStoreTests {
    @Test func `a state that is longer than any record is written and read whole`() throws {
        let disk = SimulatedFileSystem(seed: 1)
        try disk.createDirectory("t")
        try disk.synchronizeDirectory(parentDirectory(of: "t"))
        var state = VersionEdit()
        state.isSnapshot = true
        state.identity = 7
        state.mark = TabletMark(appliedIndex: 9)
        for number in UInt64(1)...300 {
            let key = [UInt8](repeating: UInt8(number % 251), count: 64 << 10)
            let table = SSTableMetadata(
                number: number,
                uid: number,
                size: 1000,
                smallest: key,
                largest: key + [1],
                largestIsExclusive: false,
                sequenceMin: number,
                sequenceMax: number,
                entryCount: 1,
                tombstoneCount: 0,
                rangeCount: 0
            )
            state.added.append(.init(level: 6, table: table))
        }
        let store = ManifestStore(fileSystem: disk, directory: "t")
        try store.start(number: 1, state: state)
        #expect(!store.needsNewFile, "its length at the start is no reason for another")
        var edit = VersionEdit()
        edit.removed = [300]
        try store.append(edit)
        store.close()
        disk.crash(.loseAll)
        let found = try ManifestStore.load(disk, "t")
        #expect(Set(found.tables.keys) == Set(1...299))
        #expect(found.tables[299] == state.added[298])
        #expect(found.identity == 7 && found.mark == state.mark)
    }
}

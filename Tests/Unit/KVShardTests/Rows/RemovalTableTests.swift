import KVBase
import KVRequests
import Testing

@testable import KVShard

@Suite struct RemovalTableTests {
    private let table = RemovalTable(after: 0)

    private func remove(_ key: String, version: UInt64, slotCount: Int? = nil) {
        let removal = Array(key.utf8).withUnsafeBytes { Removal(of: $0, version: version) }
        table.add([removal], through: version, slotCount: slotCount)
    }

    private func version(_ key: String) -> UInt64 { Array(key.utf8).withUnsafeBytes(table.newestVersion) }

    @Test func `a table stays bounded, and never hides a removal`() {
        // Sweeps bring old versions, so the versions do not only rise.
        let versions = (1...UInt64(40_000)).map { $0.isMultiple(of: 3) ? $0 / 2 : $0 }
        for (number, version) in versions.enumerated() { remove("{t}\(number % 30_000)", version: version) }
        #expect(versions.indices.allSatisfy { version("{t}\($0 % 30_000)") >= versions[$0] })
        #expect(table.cellCount == RemovalTable.cellsMax)
    }

    /// At 1,000 removals a second, the keys are watched for seven seconds.
    @Test(arguments: [0, 30_000] as [UInt64]) func `7,000 removals concern under 1 % of other keys`(before: UInt64) {
        for number in 1...before + 7_000 { remove("{t}gone\(number)", version: number) }
        #expect((0..<10_000).count { version("{t}watched\($0)") > before } < 100)
    }

    @Test func `a small shard has a small table`() {
        for number in 1...UInt64(5_000) { remove("\(number)", version: number, slotCount: 4) }
        #expect(table.cellCount == 2_048)
    }

    @Test func `an entry with more removals than cells concerns all keys`() {
        table.add(Array(repeating: Removal(of: .empty, version: 5), count: RemovalTable.cellsMax + 1), through: 9)
        #expect(version("other") == 9 && table.cellCount == 0)
    }

    @Test func `a flush concerns only its databases`() {
        table.add([Removal(of: DatabaseSet(Database.selectable[3]), version: 7)], through: 8)
        #expect(version("k") == 0)
        #expect(Database.selectable[3].stored("k".utf8).withUnsafeBytes(table.newestVersion) == 7)
    }
}

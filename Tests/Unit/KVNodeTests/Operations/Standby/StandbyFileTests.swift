import KVBase
import KVEnvironment
import KVSimulation
import Testing

@testable import KVOperations

struct StandbyFileTests {
    private let disk = SimulatedFileSystem(seed: 1)
    private let cluster = ClusterID(high: 1, low: 2)
    private let file: StandbyFile

    init() throws {
        try disk.createDurableDirectory("data")
        file = StandbyFile(in: "data", disk)
        try file.write(record(at: 100))
    }

    private func record(at time: UInt64, doubt: String? = nil) -> StandbyRecord {
        StandbyRecord(cluster: cluster, doubt: doubt, point: RecoveryPoint(milliseconds: time, indexes: [:]))
    }

    private func reread() throws -> StandbyRecord? { try StandbyFile(in: "data", disk).read(of: cluster) }

    @Test func `a full disk takes a doubt, and keeps the last point`() throws {
        disk.faults.capacityBytes = 1
        for time in [200, 300] as [UInt64] { try file.write(record(at: time, doubt: "a snapshot")) }
        let found = try #require(try reread())
        #expect(found.doubt != nil && found.point?.milliseconds == 100 && file.record?.point == found.point)
    }

    @Test func `the doubt ends only with a record that is really stored`() throws {
        disk.faults.capacityBytes = 1
        try file.write(record(at: 200, doubt: "a snapshot"))
        #expect(throws: FileError.self) { try file.write(record(at: 300)) }
        #expect(try reread()?.doubt != nil)
        disk.faults.capacityBytes = nil
        try file.write(record(at: 400))
        #expect(try reread() == record(at: 400) && disk.list("data") == ["standby"])
    }

    @Test func `a point that is withdrawn on a full disk does not return`() throws {
        disk.faults.capacityBytes = 1
        try file.write(record(at: 200, doubt: "a snapshot"))
        try file.write(StandbyRecord(cluster: cluster, doubt: "a replica has left"))
        #expect(try reread() == nil && file.record == nil)
    }

    @Test func `another cluster's record is ignored`() throws {
        #expect(try StandbyFile(in: "data", disk).read(of: ClusterID(high: 3, low: 4)) == nil)
    }
}

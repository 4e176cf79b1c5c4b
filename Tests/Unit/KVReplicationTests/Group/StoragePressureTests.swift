import KVBase
import KVRaft
import Testing

@testable import KVReplication

struct StoragePressureTests {
    @Test func `full followers stop writes only when the rest are too few to commit`() {
        let three = Configuration(voters: [ReplicaID(1), ReplicaID(2), ReplicaID(3)])
        var (pressure, disks) = (StoragePressure(), FollowerDisks())
        func isFull(after replica: UInt64, reports isDiskFull: Bool) -> Bool {
            disks.note(ReplicaID(replica), isDiskFull: isDiskFull)
            pressure.measured(StoragePressure.Local(), lacksQuorum: disks.lacksQuorum(in: three))
            return pressure.isFull
        }
        #expect(!isFull(after: 2, reports: true))
        #expect(isFull(after: 3, reports: true))
        #expect(!isFull(after: 2, reports: false))
    }

    @Test(arguments: [true, false]) func `joined writes are accepted or refused together`(fits: Bool) {
        var pressure = StoragePressure()
        #expect(pressure.admitWrite(fits: fits, joinsPrevious: false) == fits)
        #expect(pressure.admitWrite(fits: !fits, joinsPrevious: true) == fits)
    }
}

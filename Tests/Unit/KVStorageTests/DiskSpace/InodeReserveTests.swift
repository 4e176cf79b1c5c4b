import KVEnvironment
import KVSimulation
import KVStorage
import Testing

/// Tests `DiskReserve` on a disk that has plenty of free space but few free inodes.
struct InodeReserveTests {
    private let disk = SimulatedFileSystem(seed: 62)
    private let reserve: DiskReserve

    init() throws {
        disk.faults.capacityBytes = 8 << 20
        reserve = try DiskReserve(disk, directory: "reserve")
    }

    private func leave(inodes: Int) {
        disk.faults.capacityFiles = disk.allFiles().count + inodes
        reserve.look()
    }

    @Test func `each time that inodes run out, 17 tablets can flush and 35 freed inodes end the shortage`() throws {
        reserve.look()
        for round in 1...5 {
            leave(inodes: 0)
            #expect(reserve.isShort)
            for tablet in 0..<17 {
                reserve.lend(1_000)
                try disk.open("table-\(round)-\(tablet)", .createNew).close()
            }
            disk.faults.capacityFiles? += 35
            reserve.look()
            #expect(!reserve.isShort, "round \(round)")
            #expect(reserve.rules.heldBytes == 512 << 10, "round \(round)")
        }
    }

    @Test func `a new reserve holds all its bytes in fewer files if inodes are scarce`() throws {
        leave(inodes: 60)
        #expect(!reserve.isShort && reserve.rules.heldBytes == 512 << 10)
        #expect(try disk.list("reserve").count == 32)
        #expect(try DiskReserve(disk, directory: "reserve").rules.heldBytes == 512 << 10)
        leave(inodes: 1_000)
        #expect(try disk.list("reserve").count == 64)
    }
}

import KVEnvironment
import KVReplication
import KVSimulation
import Testing

struct GroupDirectoryTests {
    private static let files = [
        "/groups/2.lost-log", "/groups/2.quarantined", "/groups/2/0-1-1/1.sst", "/groups/2/MANIFEST",
    ]

    private func makeDisk(seed: UInt64) throws -> (SimulatedFileSystem, GroupDirectory) {
        let original = SimulatedFileSystem()
        try original.createDirectory("/groups/2/0-1-1")
        for path in Self.files { original.setContent([1], of: path) }
        let disk = original.copy(seed: seed)
        disk.resetCounters()
        return (disk, GroupDirectory(disk, "groups/2"))
    }

    private func delete(_ directory: GroupDirectory) throws {
        try directory.markGone()
        try directory.removeData()
        try directory.removeMark()
    }

    @Test func `after a crash at any step a directory is whole, marked or empty`() throws {
        let (counted, directory) = try makeDisk(seed: 0)
        try delete(directory)
        for step in 1...counted.operationCount {
            for seed: UInt64 in 1...20 {
                let (disk, directory) = try makeDisk(seed: seed)
                disk.faults.crashAt = step
                try? delete(directory)
                disk.crash(.random)
                if !directory.isGone {
                    #expect(
                        disk.allFiles().sorted() == (directory.isLive ? Self.files : ["/groups/2.lost-log"]),
                        "step \(step), seed \(seed)"
                    )
                }
                try delete(directory)
                #expect(try disk.list("groups") == ["2.lost-log"])
            }
        }
    }

    @Test func `a directory is deleted on a disk without free bytes or inodes`() throws {
        let (disk, directory) = try makeDisk(seed: 1)
        disk.faults.capacityBytes = 0
        disk.faults.capacityFiles = 0
        try delete(directory)
        #expect(!disk.exists("groups/2"))
    }
}

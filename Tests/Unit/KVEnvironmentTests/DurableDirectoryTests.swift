import KVEnvironment
import KVSimulation
import Testing

struct DurableDirectoryTests {
    @Test func `a new directory and its new parents outlast a power failure`() throws {
        let disk = SimulatedFileSystem(seed: 1)
        try disk.createDurableDirectory("/srv/kv/data")
        disk.crash(.loseAll)
        #expect(disk.exists("/srv/kv/data"))
    }

    @Test func `parents that a process made which ended before it synced them outlast it too`() throws {
        let disk = SimulatedFileSystem(seed: 1)
        var ended = 0
        for last in 1...6 {
            let disk = SimulatedFileSystem(seed: 2)
            disk.faults.failFrom = last
            do {
                try disk.createDurableDirectory("/srv/kv/data")
            } catch { ended += 1 }
            disk.endProcess()
            disk.faults.failFrom = nil
            try disk.createDurableDirectory("/srv/kv/data")
            disk.crash(.loseAll)
            #expect(disk.exists("/srv/kv/data"), "ended in operation \(last)")
        }
        #expect(ended == 6)
        // Relative paths work too.
        try disk.createDurableDirectory("data/n1")
        disk.crash(.loseAll)
        #expect(disk.exists("data/n1"))
    }

    @Test func `a file in the directory's place is an error`() throws {
        let disk = SimulatedFileSystem(seed: 1)
        disk.setContent([1], of: "/srv/kv")
        #expect(throws: FileError(.create, path: "/srv/kv", reason: .exists)) {
            try disk.createDurableDirectory("/srv/kv")
        }
    }
}

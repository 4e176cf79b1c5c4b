import KVSimulation
import KVStorage
import KVTabletHarness
import Testing

struct ResumingTests {
    /// A read-only tablet whose last manifest edit may or may not be on disk, and whose manifest syncs still fail.
    private func makeReadOnly() throws -> TabletHarness {
        let harness = try TabletHarness(seed: 7) { $0.retryNanoseconds = 0 }
        for _ in 0..<30 { try harness.writeRandomly() }
        harness.run()
        harness.disk.observer = { [unowned disk = harness.disk] number, operation, path in
            if path.contains("MANIFEST"), operation == .synchronize { disk.faults.failAt = number }
        }
        try harness.writeRandomly()
        harness.tablet.flush()
        harness.run()
        #expect(throws: StorageError.self) { try harness.writeRandomly() }
        return harness
    }

    @Test func `a read-only tablet resumes once the disk works, and failed attempts leave no files`() throws {
        let harness = try makeReadOnly()
        let files = harness.disk.allFiles()
        harness.tablet.resumeIfReadOnly()
        harness.run()
        #expect(harness.tablet.state != .healthy)
        #expect(harness.disk.allFiles() == files)
        harness.disk.observer = nil
        harness.tablet.resumeIfReadOnly()
        harness.run()
        try harness.writeRandomly()
        harness.tablet.flush()
        harness.run()
        try harness.crash(.loseAll)
        #expect(harness.tablet.mark.appliedIndex == 32)
        #expect(try harness.contents() == harness.model)
    }

    @Test(arguments: CrashSurvival.allCases)
    func `an error and a power loss at any step of resuming lose nothing durable`(survival: CrashSurvival) throws {
        for step in 1...16 {
            let harness = try makeReadOnly()
            harness.disk.observer = nil
            harness.disk.faults.failAt = harness.disk.operationCount + step
            harness.tablet.resumeIfReadOnly()
            harness.run()
            try harness.crash(survival)
            #expect(harness.tablet.mark.appliedIndex >= harness.durable.index)
            #expect(try harness.contents() == harness.model, "step \(step)")
        }
    }

    @Test func `a tablet that closes meanwhile does not resume`() throws {
        let harness = try makeReadOnly()
        harness.disk.observer = nil
        harness.tablet.resumeIfReadOnly()
        harness.tablet.close()
        harness.run()
        #expect(throws: StorageError.closed) { try harness.writeRandomly() }
    }
}

import KVEnvironment
import KVSimulation
import KVStandalone
import KVStorage
import KVTabletHarness
import Testing

/// Crashes and restarts of a tablet with a journal.
struct JournalCrashTests {
    @Test(arguments: CrashSurvival.allCases)
    func `with a log of its own that synchronizes, no crash loses a write that returned`(
        _ survival: CrashSurvival
    ) throws {
        let adjust: (inout TabletOptions) -> Void = {
            $0.journal = JournalOptions(synchronizes: true, segmentBytes: 4 << 10)
        }
        let clean = try TabletHarness(seed: 8, adjust: adjust)
        clean.disk.resetCounters()
        clean.runCrashWorkload()
        let count = clean.disk.operationCount
        for operation in stride(from: 1, through: count, by: 2) {
            let harness = try TabletHarness(seed: 8, adjust: adjust)
            harness.disk.resetCounters()
            harness.disk.faults.crashAt = operation
            harness.runCrashWorkload()
            let promised = harness.history.count - 1
            let model = harness.model
            harness.stop()
            harness.disk.crash(survival)
            let held = try harness.openAndLook()
            // The write that the crash interrupted may or may not have survived.
            #expect(held.mark.appliedIndex >= UInt64(promised), "crash at \(operation)")
            #expect(held.mark.appliedIndex <= UInt64(promised + 1), "crash at \(operation)")
            if held.mark.appliedIndex == UInt64(promised) {
                #expect(try harness.contents() == model, "crash at \(operation)")
            }
        }
    }

    @Test func `with a log of its own a clean restart goes on where it was, and old segments go`() throws {
        let harness = try TabletHarness(seed: 9) {
            $0.journal = JournalOptions(synchronizes: false, segmentBytes: 4 << 10)
        }
        for _ in 0..<6 {
            for _ in 0..<60 { try harness.writeRandomly() }
            try harness.write { _, _ in }
            let count = harness.history.count
            let model = harness.model
            try harness.restart()
            #expect(harness.history.count == count)
            #expect(harness.tablet.mark.appliedIndex == UInt64(count - 1))
            #expect(try harness.contents() == model)
        }
        harness.tablet.flush()
        harness.run()
        #expect(harness.tablet.firstUnflushedIndex == nil)
        #expect(try harness.disk.list("t/log").count <= 3)
    }
}

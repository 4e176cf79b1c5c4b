import KVEnvironment
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// Crashes a small workload at each operation that modifies the disk.
struct CrashSweepTests {
    static func operationCount(_ seed: UInt64) throws -> Int {
        let harness = try TabletHarness(seed: seed)
        harness.disk.resetCounters()
        harness.runCrashWorkload()
        return harness.disk.operationCount
    }

    @Test(arguments: CrashSurvival.allCases, [UInt64(1), 2])
    func `after a crash at any operation the tablet is an exact prefix, not before the last durable mark`(
        _ survival: CrashSurvival,
        _ seed: UInt64
    ) throws {
        let count = try Self.operationCount(seed)
        #expect(count > 60)
        for operation in 1...count {
            let harness = try TabletHarness(seed: seed)
            harness.disk.resetCounters()
            harness.disk.faults.crashAt = operation
            harness.runCrashWorkload()
            try check(harness, survival, operation)
            // The tablet must keep working normally.
            for _ in 0..<20 { try harness.writeRandomly(keyCount: 40) }
            harness.tablet.flush()
            harness.run()
            #expect(try harness.contents() == harness.model)
            #expect(harness.tablet.state == .healthy)
        }
    }

    @Test(arguments: CrashSurvival.allCases)
    func `a crash at any operation of recovery changes nothing`(_ survival: CrashSurvival) throws {
        let base = try TabletHarness(seed: 5)
        for step in 0..<40 {
            try base.writeRandomly(keyCount: 40, valueBytesMax: 120)
            if step % 6 == 5 { base.run() }
        }
        base.stop()
        base.disk.crash(.keepAll)
        let start = base.disk
        start.resetCounters()
        try base.reopen()
        let expected = base.model
        let mark = base.tablet.mark
        let count = start.operationCount
        #expect(count >= 5)
        for operation in 1...count {
            base.stop()
            start.crash(.keepAll)
            start.resetCounters()
            start.faults.crashAt = operation
            do {
                try base.reopen()
            } catch {}
            base.stop()
            start.crash(survival)
            try base.reopen()
            #expect(base.tablet.mark == mark, "crash at \(operation)")
            #expect(try base.contents() == expected, "crash at \(operation)")
        }
    }

    private func check(_ harness: TabletHarness, _ survival: CrashSurvival, _ operation: Int) throws {
        let durable = harness.durable.index
        try harness.crash(survival)
        let mark = harness.tablet.mark
        #expect(mark.appliedIndex >= durable, "crash at \(operation)")
        #expect(
            mark == (mark.appliedIndex == 0 ? TabletMark() : TabletHarness.mark(mark.appliedIndex)),
            "crash at \(operation)"
        )
        #expect(try harness.contents() == harness.model, "crash at \(operation), \(survival)")
        harness.run()
        try checkFiles(harness, operation)
    }

    /// Checks that no files have leaked: only the live tables, the manifest and CURRENT may exist.
    private func checkFiles(_ harness: TabletHarness, _ operation: Int) throws {
        let version = harness.tablet.currentView.version
        let expected = Set(
            version.allFiles.map(\.file.metadata.name)
                + ["CURRENT", ManifestFormat.name(harness.tablet.manifest.number)]
        )
        #expect(Set(try harness.disk.list("t")) == expected, "crash at \(operation)")
    }
}

import KVBackup
import KVBase
import KVEnvironment
import KVInspection
import KVRestore
import KVSimulation
import KVStorage
import KVTestSupport
import Testing

struct ResumedRestoreTests {
    private static let members = [NodeID(1), NodeID(2)]

    private func script(seed: UInt64 = 1) throws -> LogScript {
        let script = try LogScript(seed: seed)
        script.put(11, epoch: 1, in: 1)
        try script.move(1, epoch: 2, from: 1, to: 2)
        script.put(12, epoch: 1, in: 1)
        script.put(13, epoch: 2, in: 2)
        try script.save()
        script.saved.disk.crash(.loseAll)
        return script
    }

    /// Restores with a plan without `versionsFrom`.
    ///
    /// Such a restore advances the revisions by a fixed amount, so a step that ran twice would show.
    @discardableResult
    private func restore(
        _ saved: SavedBackup,
        until end: WALReplay.ReplayEnd = .committed,
        progress: (BackupRestore.Progress) -> Void = { _ in }
    ) throws -> [BackupRestore.Outcome] {
        var plan = SavedBackup.plan
        plan.versionsFrom = 0
        return try BackupRestore(saved.environment, from: SavedBackup.path).restore(
            Self.members,
            of: plan,
            until: end,
            progress: progress
        )
    }

    @Test func `several members share one replay, and each step reports its progress`() throws {
        let saved = try script().saved
        var steps: [BackupRestore.Progress] = []
        try restore(saved) { progress in
            if steps.last?.step == progress.step { steps.removeLast() }
            steps.append(progress)
        }
        #expect(steps.map(\.step) == [.reading, .replaying, .copying] && steps.allSatisfy { $0.done == $0.total })
        #expect(steps[0].total == (try BackupFolder(saved.disk, SavedBackup.path).manifest().totalBytes))
        #expect(steps[1].total == 6)
        #expect(try saved.keys(in: "/new2") == SavedBackup.keys(through: 13))
        #expect(try saved.marks(in: "/new1") == saved.marks(in: "/new2"))
    }

    /// Stops the disk as soon as the second member's copies begin.
    private func interrupted() throws -> SavedBackup {
        let saved = try script().saved
        #expect(throws: BackupError.self) {
            try restore(saved) { if $0.step == .copying { saved.disk.faults.failFrom = 1 } }
        }
        saved.disk.crash(.loseAll)
        saved.disk.faults = DiskFaults()
        return saved
    }

    @Test func `finished shards are kept`() throws {
        let saved = try interrupted()
        try saved.disk.removeTree(SavedBackup.path + "/data")
        #expect(try restore(saved).map(\.keptShards) == [2, 0])
        #expect(try saved.keys(in: "/new2") == SavedBackup.keys(through: 13))
    }

    @Test func `a restore to another point starts again`() throws {
        let saved = try interrupted()
        #expect(try restore(saved, until: .time(20_000)).map(\.keptShards) == [0, 0])
        for path in ["/new1", "/new2"] { #expect(try saved.keys(in: path) == SavedBackup.keys(through: 11)) }
    }

    @Test func `after a crash, the next run gives the same data`() throws { try crash(.random, atEvery: 7) }

    @Test(.thorough, arguments: CrashSurvival.allCases)
    func `after a crash at any step, the next run gives the same data`(survival: CrashSurvival) throws {
        try crash(survival, atEvery: 1)
    }

    private func crash(_ survival: CrashSurvival, atEvery distance: Int) throws {
        let original = try script().saved
        let model = original.copy(seed: 0)
        try restore(model)
        let (steps, marks) = (model.disk.operationCount, try model.marks(in: "/new1"))
        for step in stride(from: steps, through: 1, by: -distance) {
            let saved = original.copy(seed: UInt64(step))
            saved.disk.faults.crashAt = step
            // Ignore the error from the crash; only the state on disk matters.
            _ = try? restore(saved)
            saved.disk.crash(survival)
            let paths = ["/new1", "/new2"]
            for path in paths where saved.disk.exists(path + "/node.yaml") {
                #expect(try saved.marks(in: path) == marks, "step \(step): only whole data has an identity")
            }
            if paths.contains(where: { saved.disk.exists($0 + "/RESTORING") || !saved.disk.exists($0 + "/node.yaml") })
            {
                try restore(saved)
            }
            for path in paths {
                #expect(try saved.marks(in: path) == marks, "step \(step)")
                #expect(try saved.disk.list(path) == ["LOCK", "groups", "node.yaml"], "step \(step)")
            }
            #expect(try saved.keys(in: "/new2") == SavedBackup.keys(through: 13), "step \(step)")
        }
    }
}

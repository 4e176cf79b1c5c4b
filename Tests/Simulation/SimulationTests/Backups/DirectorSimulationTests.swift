import KVAdminModel
import KVBackup
import KVBase
import KVFakeObjectStore
import KVInspection
import KVNode
import KVSimulation
import KVTestSupport
import Testing

@testable import KVArchive
@testable import KVClusterSimulation

/// Scheduled backups run while nodes and the destination fail; `KV_SIMULATION_FROM=SEED` repeats a failed seed.
struct DirectorSimulationTests {
    @Test(arguments: Seeds.new(2)) func `the times that are reported as restorable have the right data`(
        seed: UInt64
    ) throws {
        try DirectorRun(seed: seed).run(faultCount: 6)
    }

    @Test(.long, arguments: Seeds.new(16)) func `reported times are restorable for many seeds`(seed: UInt64) throws {
        try DirectorRun(seed: seed).run(faultCount: 16)
    }

    @Test func `a seed determines the time of each call to the destination`() throws {
        func callTimes() throws -> [UInt64] {
            let run = try DirectorRun(seed: Seeds.firstNew)
            for _ in 0..<3 { try run.disturb() }
            return run.archive.callTimes
        }
        #expect(try callTimes() == callTimes())
    }

    @Test func `a recovered node leaves the destination alone, and raises the alarm`() throws {
        let run = try DirectorRun(seed: Seeds.firstNew)
        let placed = run.bank.placed
        placed.permitDataLoss()
        for id in placed.running { placed.crash(id) }
        let callCount = run.archive.callTimes.count
        try placed.recover(NodeID(1))
        placed.start(NodeID(1))
        try run.archive.wait("the alarm is raised") { $0.alarm?.contains("belongs to cluster") == true }
        #expect(run.archive.callTimes.count == callCount)
    }
}

/// A bank whose first scheduled backup is complete.
private struct DirectorRun {
    let seed: UInt64
    let bank: TransferBank
    let archive: SimulatedArchive

    init(seed: UInt64) throws {
        self.seed = seed
        bank = try TransferBank(seed: seed, groupCount: 2) { $0.tablet.memtableBytes = 8 << 10 }
        bank.pauseMaxMs = 300
        archive = SimulatedArchive(bank.placed, bank.random.split())
        try archive.schedule(every: 4, keep: 20)
        try archive.wait("the first backup ends") { $0.state == "ok" }
    }

    func run(faultCount: Int) throws {
        for _ in 0..<faultCount { try disturb() }
        archive.condition = .healthy
        let healed = backupTimeText(bank.times.upperBound)
        let status = try archive.wait("the backups catch up") {
            $0.state == "ok" && $0.backups.last?.time ?? "" > healed
        }
        // The cluster is lost, wherever its director is.
        for id in bank.placed.running { bank.placed.crash(id) }
        let survey = try archive.run { [store = archive.store] in
            try await Survey(store, flaws: ObjectFlaws(triesArchived: true))
        }
        let unexplained = survey.problems.filter { problem in !archive.unreadable.contains { problem.hasPrefix($0) } }
        #expect(unexplained == [], "seed \(seed)")
        let spans = survey.timeline.spans
        let latestMs = try #require(spans.last?.upperBound, "seed \(seed)")
        #expect(backupTimeText(latestMs) >= status.restorableUntil ?? "", "seed \(seed)")
        var random = bank.random
        for span in spans {
            for timeMs in [span.lowerBound, .random(in: span, using: &random), span.upperBound] { try restore(timeMs) }
        }
    }

    /// Combines a condition of the destination with one other fault, for a few seconds.
    func disturb() throws {
        let (placed, random) = (bank.placed, bank.random)
        archive.condition = random.pick(SimulatedArchive.Condition.allCases + [.flaky]) ?? .healthy
        let director = try placed.leader(of: .controller)
        let victim = random.chance(0.6) ? director : random.pick(placed.running) ?? director
        switch random.below(6) {
        case 0: placed.crash(victim)
        case 1: placed.pause(victim)
        case 2: placed.isolate([victim])
        case 3:
            try bank.waitForMoves()
            try bank.startMoving()
        case 4:
            archive.unreadable.formUnion(archive.store.objects.keys.filter { $0.hasPrefix(ArchiveFormat.tablesPrefix) })
            archive.store.archived = archive.unreadable
        default: break
        }
        try placed.run(for: .milliseconds(500 + random.below(3_000)))
        placed.heal()
        placed.resume(victim)
        placed.start(victim)
        try placed.run(for: .milliseconds(500 + random.below(1_000)))
    }

    private func restore(_ timeMs: UInt64) throws {
        let backup = SimulatedBackup(emptyFor: bank)
        _ = try archive.run { [store = archive.store, folder = backup.folder] in
            try await ArchiveReader(store).fetch(at: timeMs, into: folder)
        }
        try RestoreAudit(backup: backup, seed: seed).check("a scheduled backup", until: .time(timeMs))
    }
}

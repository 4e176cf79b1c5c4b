import KVBase
import KVClusterSimulation
import KVInspection
import KVSimulation
import KVTestSupport
import Testing

/// Backups are taken during transfers across groups; `KV_SIMULATION_FROM=SEED` repeats a failed seed.
struct BackupSimulationTests {
    @Test(arguments: Seeds.new(4)) func `transfers keep their sum in a backup and at later times`(seed: UInt64) throws {
        try run(seed, timeCount: 2)
    }

    @Test(.long, arguments: Seeds.new(60)) func `transfers keep their sum for many seeds`(seed: UInt64) throws {
        try run(seed, timeCount: 8)
    }

    @Test func `a backup without its tail is found`() {
        #expect(brokenInvariant(.backsUpAcrossRound) == "a backup has whole transfers")
    }

    @Test func `a restore by time alone is found`() {
        #expect(brokenInvariant(.restoresByTimeAlone) == "a restore to a time has whole transfers")
    }

    private func brokenInvariant(_ bug: PlantedBug) -> String? {
        for seed in stride(from: UInt64(0), to: 40, by: 4) {
            do { try run(seed, timeCount: 8, bugs: [bug]) } catch {
                return (error as? SimulationViolation)?.invariant ?? "\(error)"
            }
        }
        return nil
    }

    private func run(_ seed: UInt64, timeCount: Int, bugs: PlantedBugs = []) throws {
        let bank = try TransferBank(seed: seed)
        let backup = try SimulatedBackup(of: bank, bugs: bugs) {
            switch seed % 4 {
            case 1: try bank.restartLeader(of: ShardID(0))
            case 2:
                try bank.startMoving()
                try bank.waitForMoves()
            default: break
            }
        }
        let audit = RestoreAudit(backup: backup, seed: seed)
        try audit.check("a backup", until: nil, nodes: seed % 2 == 0 ? 1 : 4)

        if seed % 4 == 3 { try bank.restartLeader(of: ShardID(0)) }
        try bank.placed.run(for: .milliseconds(400))
        try bank.waitForTransfers(10)
        try backup.saveLog()
        try audit.checkTimes(timeCount)
        if bugs.isEmpty { try audit.check("the whole log", until: .committed) }
    }
}

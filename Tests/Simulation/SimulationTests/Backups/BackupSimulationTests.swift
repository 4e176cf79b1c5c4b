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
        #expect(brokenInvariant(.backsUpAcrossRound) == "a backup keeps the sum")
    }

    @Test func `a restore by time alone is found`() {
        #expect(brokenInvariant(.restoresByTimeAlone) == "a restore to a time keeps the sum")
    }

    private func brokenInvariant(_ bug: PlantedBugs) -> String? {
        for seed in stride(from: UInt64(0), to: 40, by: 4) {
            do { try run(seed, timeCount: 8, bugs: bug) } catch {
                return (error as? SimulationViolation)?.invariant ?? "\(error)"
            }
        }
        return nil
    }

    private func run(_ seed: UInt64, timeCount: Int, bugs: PlantedBugs = []) throws {
        let bank = try TransferBank(seed: seed)
        var acknowledged = bank.acknowledgedCount
        let backup = try SimulatedBackup(of: bank, bugs: bugs) {
            switch seed % 4 {
            case 1: try bank.restartCoordinator()
            case 2:
                try bank.startMoving(ShardID(bank.random.chance(0.5) ? 0 : UInt32(bank.random.below(8))))
                try bank.waitForMoves()
            default: break
            }
        }
        func check(_ subject: String, until end: WALReplay.ReplayEnd?, nodes: Int = 1) throws {
            let audit = try backup.audit(until: end, nodes: nodes)
            guard audit.sum == 0 else {
                throw SimulationViolation("\(subject) keeps the sum", "seed \(seed): \(audit)")
            }
            #expect(audit.transferCount >= acknowledged, "\(subject) has the acknowledged transfers")
            #expect(audit.featureLevel == 8)
        }
        try check("a backup", until: nil, nodes: seed % 2 == 0 ? 1 : 4)

        acknowledged = bank.acknowledgedCount
        let earliest = bank.times[2]
        if seed % 4 == 3 { try bank.restartCoordinator() }
        try bank.placed.run(for: .milliseconds(200))
        try bank.waitForTransfers(10)
        let (latest, acknowledgedAtEnd) = (bank.times[0], bank.acknowledgedCount)
        try backup.saveLog()
        for _ in 0..<timeCount {
            try check("a restore to a time", until: .time(earliest + UInt64(bank.random.below(Int(latest - earliest)))))
        }
        acknowledged = acknowledgedAtEnd
        if bugs.isEmpty { try check("the whole log", until: .committed) }
    }
}

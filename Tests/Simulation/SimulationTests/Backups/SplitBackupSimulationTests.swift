import KVAdminModel
import KVBackup
import KVBase
import KVController
import KVInspection
import KVNode
import KVRequests
import KVService
import KVSimulation
import KVTestSupport
import Testing

@testable import KVClusterSimulation

/// Shards split before, during and after a backup; `KV_SIMULATION_FROM=SEED` repeats a failed seed.
struct SplitBackupSimulationTests {
    @Test(arguments: Seeds.new(2)) func `a restore follows both halves of splits`(seed: UInt64) throws {
        try run(seed, stepCount: 2, timeCount: 2)
    }

    @Test(.long, arguments: Seeds.new(12)) func `a restore follows splits for many seeds`(seed: UInt64) throws {
        try run(seed, stepCount: 4, timeCount: 4)
    }

    @Test(arguments: [BackupConsistency.current, .fenced, .stale])
    func `every snapshot during a split has each slot once, even with an old map`(kind: BackupConsistency) throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3)
        try placed.write(keys: 16)
        let source = kind == .fenced ? try placed.leader(of: GroupID(1)) : try placed.nodeWithoutLeaders()
        if kind != .fenced { placed.deafen(source, to: .controller, for: .seconds(5)) }
        try placed.order { $0.split(ShardID(3), isDryRun: false, completion: $1) }
        var manifest: BackupManifest?
        for _ in 0..<500 where manifest?.shardCount != 9 {
            try placed.run(for: .milliseconds(1))
            switch try placed.ask(source, { $0.beginBackup(kind, of: nil, completion: $1) }) {
            case .failure(let error): #expect(error.code == .moving)
            case .success(let held):
                manifest = BackupManifest([held], createdAtMs: 1) { _, _ in [] }
                #expect(manifest?.fault == nil && manifest?.shardCount == held.groups[0].tablets.count)
                try placed.node(source).endBackup(held.id) { _ in }
            }
        }
        #expect(manifest?.shardCount == 9 && manifest?.initialShardCount == 8)
    }

    private func run(_ seed: UInt64, stepCount: Int, timeCount: Int) throws {
        let bank = try TransferBank(seed: seed, skewMaxMs: seed % 4 < 2 ? 0 : 120)
        bank.pauseMaxMs = 30
        if bank.random.chance(0.5) { try bank.startSplitting() }
        let backup = try SimulatedBackup(of: bank, isScheduled: seed % 2 == 0) {
            try splitAndMove(bank)
            try bank.startSplitting()
            if bank.random.chance(0.5) { try bank.waitForSplit() }
        }
        var audit = RestoreAudit(backup: backup, seed: seed)
        try audit.check("a backup", until: nil)
        for _ in 0..<stepCount {
            try splitAndMove(bank)
            if bank.random.chance(0.5) { try backup.saveLog() }
        }
        try bank.placed.run(for: .milliseconds(300))
        // The saved log may end in the middle of this split.
        try bank.startSplitting()
        try backup.saveLog()
        #expect(try backup.folder.verify() == [] && backup.folder.logObstacle() == nil)
        try audit.checkTimes(timeCount)
        audit.splitsAgain = true
        try audit.check("the whole log", until: .committed, nodes: seed % 2 == 0 ? 1 : 4)
    }

    private func splitAndMove(_ bank: TransferBank) throws {
        let lower = try bank.startSplitting()
        if bank.random.chance(0.15) { try bank.restartLeader(of: lower) }
        try bank.waitForSplit()
        for half in [lower, ShardID(UInt32(bank.shardCount - 1))] where bank.random.chance(0.5) {
            try bank.startMoving(half)
            try bank.waitForMoves()
        }
    }
}

extension ScriptedCluster {
    /// A node that leads neither group 0 nor group 1.
    func nodeWithoutLeaders() throws -> NodeID {
        let leaders = [try leader(of: .controller), try leader(of: GroupID(1))]
        return try #require(running.first { !leaders.contains($0) })
    }
}

import KVBackup
import KVBase
import KVController
import KVInspection
import KVNode
import KVReplication
import KVSimulation
import KVTestSupport
import Testing

@testable import KVClusterSimulation

/// Shards move during and after a backup; `KV_SIMULATION_FROM=SEED` repeats a failed seed.
struct MovingBackupSimulationTests {
    @Test(arguments: Seeds.new(2)) func `a restore to a time follows shards through their moves`(seed: UInt64) throws {
        try runMoves(seed, stepCount: 3, timeCount: 2)
    }

    @Test(.long, arguments: Seeds.new(12)) func `a restore follows shards for many seeds`(seed: UInt64) throws {
        try runMoves(seed, stepCount: 8, timeCount: 4)
    }

    @Test(.long, arguments: Seeds.new(2)) func `a restore passes a division onto new hosts`(seed: UInt64) throws {
        let bank = try TransferBank(seed: seed, groupCount: 1) { $0.placement.divide = .auto }
        bank.pauseMaxMs = 60
        let backup = try SimulatedBackup(of: bank, isScheduled: seed % 2 == 0)
        for id: UInt64 in 4...6 { try bank.placed.add(NodeID(id)) }
        try bank.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        // A replica that starts from a snapshot lacks the earlier log, so keep saving the log while the groups move.
        for step in 0..<60 {
            try bank.placed.run(for: .milliseconds(100))
            if step % 25 == 10 { try bank.restartLeader(of: ShardID(0)) }
            try backup.saveLog()
        }
        try #require(bank.groups.count > 1, "the driver has divided the group")
        let audit = RestoreAudit(backup: backup, seed: seed)
        try audit.checkTimes(6)
        try audit.check("the whole log", until: .committed, nodes: 4)
    }

    private func runMoves(_ seed: UInt64, stepCount: Int, timeCount: Int) throws {
        let bank = try TransferBank(seed: seed, skewMaxMs: seed % 4 < 2 ? 0 : 120)
        bank.pauseMaxMs = 20
        let backup = try SimulatedBackup(of: bank, isScheduled: seed % 2 == 0) {
            try bank.startMoving(to: bank.random.chance(0.3) ? bank.addGroup() : nil)
            // Without this wait, the remaining groups are captured while the shard may be frozen.
            if bank.random.chance(0.5) { try bank.waitForMoves() }
        }
        let audit = RestoreAudit(backup: backup, seed: seed)
        try audit.check("a backup", until: nil)
        for _ in 0..<stepCount {
            try bank.waitForMoves()
            try disturb(bank, backup)
            try bank.placed.run(for: .milliseconds(bank.random.below(60)))
            if bank.random.chance(0.5) { try backup.saveLog() }
        }
        try bank.placed.run(for: .milliseconds(300))
        try bank.waitForMoves()
        // The saved log may end in the middle of this move.
        try bank.startMoving()
        try backup.saveLog()
        #expect(try backup.folder.verify() == [] && backup.folder.logObstacle() == nil)
        try audit.checkTimes(timeCount)
        try audit.check("the latest time", until: .time(backup.savedMs))
        try audit.check("the whole log", until: .committed)
    }

    private func disturb(_ bank: TransferBank, _ backup: SimulatedBackup) throws {
        let placed = bank.placed
        switch bank.random.below(7) {
        case 0: try bank.startMoving(to: bank.addGroup())
        case 1:
            try bank.startMoving()
            try placed.run(for: .milliseconds(bank.random.below(40)))
            try bank.restartLeader(of: ShardID(0))
        case 2:
            // The move is aborted if the target has no leader while the shard is frozen.
            try bank.startMoving()
            guard let (shard, move) = placed.state.moves.first else { return }
            let source = try placed.leader(of: bank.owner(of: shard))
            try placed.wait("the shard is frozen, or has moved") {
                placed.state.moves[shard] == nil || placed.isFrozen(shard, in: bank.owner(of: shard), on: source)
            }
            for id in placed.running {
                for group in [move.target, bank.owner(of: shard)] {
                    placed.deafen(id, to: group, for: .milliseconds(2_500))
                }
            }
            try bank.waitForMoves()
        case 3 where bank.groups.count > 2:
            guard let group = bank.random.pick(bank.groups) else { return }
            try bank.order { $0.place(.leave(group), isDryRun: false, completion: $1) }
            try bank.waitForMoves()
            guard placed.state.shardMap?.shards(of: group).isEmpty == true else { return }
            try backup.saveLog()
            try bank.order { $0.changePlacement(.removeGroup(group), isDryRun: false, completion: $1) }
        default: try bank.startMoving()
        }
    }
}

extension ScriptedCluster {
    fileprivate func isFrozen(_ shard: ShardID, in group: GroupID, on id: NodeID) -> Bool {
        (try? node(id))?.hostedReplica(of: group)?.tablet(of: shard)?.isFrozen == true
    }
}

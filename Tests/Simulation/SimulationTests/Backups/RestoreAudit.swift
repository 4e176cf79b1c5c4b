import KVBackup
import KVBase
import KVController
import KVInspection
import KVNode
import KVReplication
import KVRequests
import KVRestore
import KVService
import KVSimulation
import KVStorage

@testable import KVClusterSimulation

/// Restores a backup onto a new cluster, starts that cluster, and compares its keys with the clients' history.
struct RestoreAudit {
    let backup: SimulatedBackup
    let seed: UInt64
    /// Whether the restored cluster splits its last shard before it is read.
    var splitsAgain = false
    private var bank: TransferBank { backup.bank }

    /// Restores and checks the backup; `subject` is the prefix of any violated invariant's name.
    func check(_ subject: String, until end: WALReplay.ReplayEnd?, nodes: Int = 1) throws {
        var (from, to) = (backup.savedMs, UInt64.max)
        if case .time(let timeMs) = end { (from, to) = (timeMs, timeMs) }
        let receipts = bank.history.indices.map { "receipt-\($0)" }
        let values = try restoredValues(of: receipts + TransferBank.accounts, until: end, nodes: nodes)
        let context = "seed \(seed), until \(end.map { "\($0)" } ?? "the backup")"
        var balances = Dictionary(uniqueKeysWithValues: zip(TransferBank.accounts, values.dropFirst(receipts.count)))
        for (operation, count) in zip(bank.history, values) {
            for (account, amount) in operation.changes { balances[account, default: 0] -= amount * count }
        }
        guard balances.values.allSatisfy({ $0 == 0 }), values.prefix(receipts.count).allSatisfy({ $0 <= 1 }) else {
            throw SimulationViolation("\(subject) has whole transfers", "\(context): off by \(balances)")
        }
        for (operation, count) in zip(bank.history, values) {
            guard count == 1 || operation.acknowledgedMs ?? .max >= from else {
                throw SimulationViolation("\(subject) has all earlier writes", "\(context): \(operation)")
            }
            guard count == 0 || operation.sentMs <= to else {
                throw SimulationViolation("\(subject) has no later write", "\(context): \(operation)")
            }
        }
    }

    /// Checks restores to random times at which the backup can be restored.
    func checkTimes(_ count: Int) throws {
        let earliest = try backup.folder.manifest().timeMs
        for _ in 0..<count {
            let timeMs = earliest + UInt64(bank.random.below(Int(backup.savedMs - earliest) + 1))
            try check("a restore to a time", until: .time(timeMs))
        }
    }

    private func restoredValues(of keys: [String], until end: WALReplay.ReplayEnd?, nodes: Int) throws -> [Int] {
        let plain = try ScriptedCluster.plain(seed: bank.random.next(), isStarted: false) { $0.nodes = nodes }
        let members = plain.founders.map {
            ($0, RestorePlan.Member(peer: ScriptedCluster.address($0), directory: "data"))
        }
        let plan = RestorePlan(
            cluster: ClusterID(high: 7, low: 8),
            members: Dictionary(uniqueKeysWithValues: members),
            versionsFrom: bank.times.upperBound * 1_000
        )
        for host in plain.cluster.hosts {
            (host.disk, host.clock.wallOffsetMilliseconds) = (backup.disk.copy(), bank.times.upperBound)
            let environment = ToolEnvironment(fileSystem: host.disk, clock: host.clock, randomness: bank.random)
            _ = try BackupRestore(environment, from: backup.folder.path, bugs: backup.bugs).restore(
                host.id,
                of: plan,
                until: end
            )
            plain.configure(host.id) { $0.shardCount = 8 }
            plain.start(host.id)
        }
        try plain.run(for: .seconds(2))
        try plain.requireReady()
        let node = try plain.node(plain.leader(of: .controller))
        let count = node.controllerState.shardMap?.shardCount ?? 0
        guard node.clusterFeatureLevel == 14 else {
            throw SimulationViolation("a restored cluster has the level of its backup", node.summary)
        }
        if splitsAgain {
            // With more nodes than replicas, the driver may split other shards meanwhile.
            let last = ShardID(UInt32(count - 1))
            var isSplit: Bool { node.controllerState.shardMap?.ranges.isSplit(last, since: count) == true }
            for _ in 0..<20 where !isSplit {
                node.split(last, isDryRun: false) { _ in }
                try plain.run(for: .milliseconds(500))
            }
            guard isSplit else {
                throw SimulationViolation("a restored cluster can split", node.summary)
            }
        }
        return try Values(of: keys, at: node, plain).numbers
    }
}

/// The values of some keys, with 0 for an absent key.
// SENDABLE: the simulator runs in one thread.
private final class Values: ReplySink, @unchecked Sendable {
    private(set) var numbers: [Int]
    private var answerCount = 0

    init(of keys: [String], at node: Node, _ plain: ScriptedCluster) throws {
        numbers = Array(repeating: 0, count: keys.count)
        for start in stride(from: 0, to: keys.count, by: 256) {
            let end = min(start + 256, keys.count)
            var batch = RequestBatch()
            for tag in start..<end {
                Array(keys[tag].utf8).withUnsafeBytes { batch.get($0, tag: UInt64(tag), consistency: .linearizable) }
            }
            node.submit(batch, to: self)
            try plain.run(for: .seconds(2), inStepsOf: .milliseconds(10)) { answerCount >= end }
            guard answerCount == end else { throw SimulationViolation("restored locks end", node.summary) }
        }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.error == nil { answerCount += 1 }
        numbers[Int(tag)] = reply.value.flatMap { Int(String(decoding: $0, as: UTF8.self)) } ?? 0
    }
}

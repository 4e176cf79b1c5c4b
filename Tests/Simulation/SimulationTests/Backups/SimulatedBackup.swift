import KVAdminModel
import KVBackup
import KVBase
import KVInspection
import KVNode
import KVRequests
import KVService
import KVSimulation

@testable import KVClusterSimulation

/// Does the I/O of `kvctl snapshot` in the simulator, with random pauses between its calls.
struct SimulatedBackup {
    /// The contents of a restored cluster.
    struct Audit {
        var sum: Int
        var transferCount: Int
        var featureLevel: UInt32
    }

    private static let groups: [UInt32] = [1, 2, 3]

    let bank: TransferBank
    let bugs: PlantedBugs
    private let disk = SimulatedFileSystem()
    private var folder: BackupFolder { BackupFolder(disk, "/backups/one") }

    /// Saves a backup, and starts again after any setback; `disturb` runs once, between two groups' snapshots.
    init(of bank: TransferBank, bugs: PlantedBugs, disturb: () throws -> Void) throws {
        (self.bank, self.bugs) = (bank, bugs)
        for attempt in 0..<20 {
            do {
                if try save(disturb: { if attempt == 0 { try disturb() } }) { return }
            } catch  where error is ServiceError || error is BackupTail.Interruption {}
            try bank.placed.run(for: .milliseconds(50))
        }
        throw SimulationViolation("liveness", "no backup succeeds")
    }

    private func ask<Value>(
        _ id: NodeID? = nil,
        _ request: @escaping @Sendable (Node, @escaping @Sendable (Result<Value, ServiceError>) -> Void) -> Void
    ) throws -> Value {
        try bank.placed.run(for: .milliseconds(bank.random.below(15)))
        return try bank.placed.ask(id ?? NodeID(UInt64(1 + bank.random.below(3))), request).get()
    }

    private func readLog(_ group: UInt32, from index: LogIndex, bytesMax: Int) throws -> LogPiece {
        try ask { $0.readLog(GroupID(group), from: index, bytesMax: bytesMax, completion: $1) }
    }

    /// Returns false if the snapshots lack a shard.
    private func save(disturb: () throws -> Void) throws -> Bool {
        var (snapshots, random) = ([HeldSnapshot](), bank.random)
        defer { for held in snapshots { try? bank.placed.node(held.source).endBackup(held.id) { _ in } } }
        for group in Self.groups.shuffled(using: &random) {
            snapshots.append(try ask { $0.beginBackup(.current, of: [GroupID(group)], completion: $1) })
            if snapshots.count == 1 { try disturb() }
        }
        let coverage = ShardCoverage(snapshots)
        guard coverage.missing(of: snapshots[0].shardCount).isEmpty else { return false }
        var manifest = BackupManifest(
            cluster: snapshots[0].cluster,
            node: snapshots[0].node,
            incarnation: "",
            shardCount: snapshots[0].shardCount,
            fenced: false,
            createdAtMs: bank.times[0],
            base: nil,
            groups: []
        )
        manifest.replicas = snapshots[0].replicas
        disk.endProcess()
        let writer = try BackupWriter(disk, repository: "/backups", name: "one", base: nil)
        var tail = BackupTail(snapshots, isStale: false, for: writer, bugs: bugs)
        while let (group, index) = tail.nextRead { try tail.add(readLog(group, from: index, bytesMax: 4_096)) }
        manifest.groups = try snapshots.map { try copy($0, coverage, writer) }
        tail.describe(in: &manifest)
        _ = try writer.finish(manifest, tail: tail.files)
        disk.crash(.loseAll)
        return true
    }

    private func copy(
        _ held: HeldSnapshot,
        _ coverage: ShardCoverage,
        _ writer: BackupWriter
    ) throws -> BackupManifest.Group {
        let group = held.groups[0]
        let tablets = try group.tablets.filter { coverage.group(of: $0.shard) == group.group }.map { tablet in
            try writer.begin(group: group.group, shard: tablet.shard)
            let files = try tablet.files.map { file in
                let path = "\(group.group)/\(tablet.shard)/\(file.name)"
                let bytes = try bank.placed.ask(held.source) {
                    $0.readBackup(held.id, path: path, offset: 0, count: 4 << 20, completion: $1)
                }
                let incoming = try writer.incoming(group: group.group, shard: tablet.shard, name: file.name)
                try incoming.add(bytes.get())
                return try incoming.end(file.name)
            }
            return BackupManifest.Tablet(tablet, files: files)
        }
        return .init(group: group.group, index: group.index, term: group.term, tablets: tablets)
    }

    /// Extends the groups' logs in a random order, as an older or interrupted `kvctl snapshot log` might.
    func saveLog() throws {
        var random = bank.random
        for group in try folder.manifest().groups.shuffled(using: &random) {
            let (log, asked) = (RetainedLog(folder, group.group), bank.times[0])
            var (last, goal) = (try log.extent(after: group.index).last, LogIndex.max)
            while last < goal {
                let piece = try readLog(group.group, from: last + 1, bytesMax: 4 << 20)
                try log.append(from: last + 1, behind: group.index, piece.bytes.isEmpty ? [] : [piece.bytes])
                (last, goal) = (piece.last, min(goal, piece.applied))
            }
            try log.reaches(asked)
        }
    }

    /// Restores the backup onto a new cluster, starts it, and reads every account.
    func audit(until end: WALReplay.ReplayEnd?, nodes: Int) throws -> Audit {
        let calm = CalmCluster(seed: bank.random.next(), isStarted: false) { $0.nodes = nodes }
        defer { calm.end() }
        let members = calm.cluster.hosts.map {
            ($0.id, RestorePlan.Member(peer: PlacedCluster.address($0.id), directory: "data"))
        }
        let plan = RestorePlan(
            cluster: ClusterID(high: 7, low: 8),
            members: Dictionary(uniqueKeysWithValues: members),
            versionsFrom: bank.times[2] * 1_000
        )
        for host in calm.cluster.hosts {
            (host.disk, host.clock.wallOffsetMilliseconds) = (disk.copy(), bank.times[2])
            let environment = ToolEnvironment(fileSystem: host.disk, clock: host.clock, randomness: bank.random)
            _ = try BackupRestore(environment, from: folder.path, bugs: bugs).restore(host.id, of: plan, until: end)
            calm.cluster.configure(host) { $0.shardCount = 8 }
            calm.cluster.start(host)
        }
        calm.world.run(for: .seconds(2))
        try calm.requireReady()
        let node = try calm.leader(of: .controller).node
        // Take the level first, because a request could raise it.
        let level = node.clusterFeatureLevel
        return Audit(
            sum: try Total(of: TransferBank.accounts, at: node, calm.world).sum,
            transferCount: try Total(of: TransferBank.counters, at: node, calm.world).sum,
            featureLevel: level
        )
    }
}

/// The sum of some keys' values.
// SENDABLE: the simulator runs in one thread.
private final class Total: ReplySink, @unchecked Sendable {
    private(set) var sum = 0
    private var answerCount = 0

    init(of keys: [String], at node: Node, _ world: SimulatedWorld) throws {
        var batch = RequestBatch()
        for key in keys { Array(key.utf8).withUnsafeBytes { batch.get($0, tag: 0, consistency: .linearizable) } }
        node.submit(batch, to: self)
        for _ in 0..<200 where answerCount < keys.count { world.run(for: .milliseconds(10)) }
        guard answerCount == keys.count else { throw SimulationViolation("restored locks end", node.summary) }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.error == nil { answerCount += 1 }
        sum += reply.value.flatMap { Int(String(decoding: $0, as: UTF8.self)) } ?? 0
    }
}

extension HeldSnapshot {
    fileprivate var source: NodeID { NodeID(UInt64(node) ?? 0) }
}

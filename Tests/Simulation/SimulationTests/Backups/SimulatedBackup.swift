import KVAdminModel
import KVBackup
import KVBase
import KVController
import KVNode
import KVRequests
import KVService
import KVSimulation

@testable import KVClusterSimulation

/// Does the I/O of `kvctl snapshot` or of a scheduled backup in the simulator, with random pauses between its calls.
final class SimulatedBackup {
    /// The state of a scheduled backup, whose log starts before its captures.
    private struct Schedule {
        var indexes: [UInt32: LogIndex] = [:]
        var files: [BackupLogIndex.File] = []
        var captured: (manifest: BackupManifest, snapshots: [HeldSnapshot])?
        var firstMark: LogMark?
    }

    let bank: TransferBank
    let bugs: PlantedBugs
    let disk = SimulatedFileSystem()
    var folder: BackupFolder { BackupFolder(disk, "/backups/one") }
    /// The time at which the last complete save of the backup or its log began.
    private(set) var savedMs: UInt64
    private var schedule: Schedule?

    /// Saves a backup, and starts again after any setback; `disturb` runs once, after the first group's snapshot.
    init(
        of bank: TransferBank,
        isScheduled: Bool = false,
        bugs: PlantedBugs = [],
        disturb: () throws -> Void = {}
    ) throws {
        (self.bank, self.bugs, savedMs) = (bank, bugs, bank.times.lowerBound)
        if isScheduled {
            var indexes: [UInt32: LogIndex] = [:]
            try retry { _ in
                for group in bank.groups { indexes[group.rawValue] = try appliedIndex(of: group.rawValue) }
            }
            schedule = Schedule(indexes: indexes)
        }
        try retry { attempt in try save(disturb: { if attempt == 0 { try disturb() } }) }
        if isScheduled { try saveLog() }
    }

    /// An empty folder, for a download from a destination.
    init(emptyFor bank: TransferBank) { (self.bank, bugs, savedMs) = (bank, [], 0) }

    /// Saves all groups' logs in a random order.
    func saveLog() throws {
        try retry { _ in
            var random = bank.random
            let startedMs = bank.times.lowerBound
            let groups = bank.groups.shuffled(using: &random).map(\.rawValue)
            if schedule == nil { try fetch(groups, startedMs) } else { try ship(groups, startedMs) }
            savedMs = startedMs
        }
    }

    private func retry(_ body: (_ attempt: Int) throws -> Void) throws {
        var failure: (any Error)?
        for attempt in 0..<60 {
            do { return try body(attempt) } catch  where error is ServiceError || error is BackupTail.Interruption {
                failure = error
            }
            try bank.placed.run(for: .milliseconds(50))
        }
        throw SimulationViolation("liveness", "no backup succeeds: \(failure.map { "\($0)" } ?? "")")
    }

    /// Asks a group's replicas in a random order; the error is `notFound` only if all of them say so.
    private func ask<Value>(
        _ group: UInt32,
        _ request: @escaping @Sendable (Node, @escaping @Sendable (Result<Value, ServiceError>) -> Void) -> Void
    ) throws -> Value {
        var random = bank.random
        try bank.placed.run(for: .milliseconds(random.below(15)))
        let holders = bank.placed.running.filter { bank.placed.state.replica(of: GroupID(group), on: $0) != nil }
        var failure: ServiceError?
        for id in holders.shuffled(using: &random) {
            switch try bank.placed.ask(id, request) {
            case .success(let value): return value
            case .failure(let error): if failure == nil || failure?.code == .notFound { failure = error }
            }
        }
        throw failure ?? ServiceError(.unavailable, "no node has group \(group)")
    }

    private func readLog(_ group: UInt32, from index: LogIndex, bytesMax: Int = 1 << 20) throws -> LogPiece {
        try ask(group) { $0.readLog(GroupID(group), from: index, bytesMax: bytesMax, completion: $1) }
    }

    private func appliedIndex(of group: UInt32) throws -> LogIndex { try readLog(group, from: 1 << 40).applied }

    private func save(disturb: () throws -> Void) throws {
        var (snapshots, random) = ([HeldSnapshot](), bank.random)
        defer { for held in snapshots { try? bank.placed.node(held.source).endBackup(held.id) { _ in } } }
        for group in Set(bank.placed.state.shardMap?.owners.map(\.group) ?? []).sorted().shuffled(using: &random) {
            snapshots.append(try ask(group.rawValue) { $0.beginBackup(.current, of: [group], completion: $1) })
            if snapshots.count == 1 { try disturb() }
        }
        let coverage = ShardCoverage(snapshots)
        guard coverage.missing == nil else {
            throw ServiceError(.moving, "a shard is missing")
        }
        let createdAtMs = bank.times.lowerBound
        disk.endProcess()
        let writer = try BackupWriter(disk, repository: "/backups", name: "one", base: nil)
        var tail = BackupTail(snapshots, isStale: false, for: writer, bugs: bugs)
        while schedule == nil, let (group, index) = tail.nextRead {
            try tail.add(readLog(group, from: index, bytesMax: 4_096))
        }
        var files: [UInt32: [BackupManifest.File]] = [:]
        for held in snapshots {
            for tablet in held.groups[0].tablets where coverage.group(of: tablet.shard) == held.groups[0].group {
                files[tablet.shard] = try copy(tablet, of: held, writer)
            }
        }
        var manifest = BackupManifest(snapshots, createdAtMs: createdAtMs) { files[$1] ?? [] }
        if schedule == nil { tail.describe(in: &manifest) }
        schedule?.captured = (manifest, snapshots)
        _ = try writer.finish(manifest, tail: schedule == nil ? tail.files : nil)
        disk.crash(.loseAll)
    }

    private func copy(
        _ tablet: HeldSnapshot.Tablet,
        of held: HeldSnapshot,
        _ writer: BackupWriter
    ) throws -> [BackupManifest.File] {
        let group = held.groups[0].group
        try writer.begin(group: group, shard: tablet.shard)
        return try tablet.files.map { file in
            let path = "\(group)/\(tablet.shard)/\(file.name)"
            let bytes = try bank.placed.ask(held.source) {
                $0.readBackup(held.id, path: path, offset: 0, count: 4 << 20, completion: $1)
            }
            let incoming = try writer.incoming(group: group, shard: tablet.shard, name: file.name)
            try incoming.add(bytes.get())
            return try incoming.end(file.name)
        }
    }

    private func fetch(_ groups: [UInt32], _ startedMs: UInt64) throws {
        for group in groups {
            var fetch = try LogFetch(
                group,
                term: 1,
                applied: appliedIndex(of: group),
                into: folder,
                startedMs: startedMs
            )
            while let index = fetch.nextRead { try fetch.add(readLog(group, from: index)) }
        }
        try folder.noteLogsComplete(at: startedMs)
    }

    private func ship(_ groups: [UInt32], _ startedMs: UInt64) throws {
        let assembly = BackupAssembly(disk, folder.path)
        var mark = LogMark(timeMs: startedMs, indexes: [:])
        for group in groups {
            var (last, goal) = (schedule?.indexes[group] ?? 0, LogIndex.max)
            while last < goal {
                let piece = try readLog(group, from: last + 1)
                (last, goal) = (piece.last, min(goal, piece.applied))
                guard !piece.bytes.isEmpty else { continue }
                let file = try assembly.writeLog([piece.bytes], of: group)
                schedule?.files.append(file)
                schedule?.indexes[group] = last
            }
            mark.indexes[group] = goal
        }
        guard let (manifest, snapshots) = schedule?.captured, let files = schedule?.files else { return }
        let first = schedule?.firstMark ?? mark
        schedule?.firstMark = first
        try assembly.finish(manifest, of: snapshots, logs: files, first: first, last: mark)
    }
}

extension HeldSnapshot {
    fileprivate var source: NodeID { NodeID(UInt64(node) ?? 0) }
}

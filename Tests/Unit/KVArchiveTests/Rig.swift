import Foundation
import KVAdminModel
import KVBackup
import KVBase
import KVFakeObjectStore
import KVObjectStore
import KVPosix
import KVService
import Logging
import Testing

@testable import KVArchive

/// A model cluster with a schedule, whose director takes a step only when the test says so.
struct Rig {
    /// A director's activities.
    struct Steps {
        let director: Director
        var shipper: LogShipper
        var keeper: BackupKeeper

        init(_ director: Director) {
            (self.director, shipper, keeper) = (director, LogShipper(director), BackupKeeper(director))
        }

        var report: DirectorReport { director.ledger.withLock { $0.report } }

        mutating func ship() async {
            for _ in 0..<20 where await shipper.shipRound() != .immediately { return }
            Issue.record("the shipper never rests")
        }

        mutating func step() async {
            await ship()
            await keeper.step()
        }
    }

    let model: ModelCluster
    let store: MemoryStore
    let hosts: [ArchiveHost]
    let services: [ArchiveService]
    var reader: ArchiveReader { ArchiveReader(store) }

    /// If `other` is given, node 3 finds that store at the destination instead of `store`.
    init(
        cluster: UInt64 = 7,
        store: MemoryStore = MemoryStore(pieceSize: 150, pageCountMax: 50),
        other: MemoryStore? = nil
    ) {
        let model = ModelCluster(id: cluster)
        (self.model, self.store) = (model, store)
        hosts = ModelCluster.nodes.map { id in
            let node = ModelNode(model, id)
            return ArchiveHost(
                backups: node,
                cluster: node,
                clock: model,
                randomness: SystemRandomness(),
                sleep: { try await Task.sleep(for: $0) },
                log: Logger(label: "") { _ in SwiftLogNoOpLogHandler() },
                dataDirectory: "/data/n\(id)/",
                status: { node.status },
                shards: { $0(.success(node.shards)) },
                open: { _ in id == 3 ? other ?? store : store }
            )
        }
        services = hosts.map { ArchiveService($0, on: nil) }
    }

    /// A cluster that was started from a copy of this cluster's data, and sees the same destination.
    func copy(cluster: UInt64) -> Rig {
        let (other, state) = (Rig(cluster: cluster, store: store), model.state.withLock { $0 })
        other.model.state.withLock { ($0.records, $0.logs, $0.nowMs) = (state.records, state.logs, state.nowMs) }
        other.model.elect(1)
        return other
    }

    var record: ScheduleRecord {
        get throws { try ScheduleRecord(decoding: model.state.withLock { $0.record }, "the schedule") }
    }

    func schedule(every interval: UInt64 = 3_600, keep retention: UInt64 = 50_000) async throws {
        var schedule = BackupSchedule(destination: "/backups")
        (schedule.intervalSeconds, schedule.retentionSeconds, schedule.bytesPerSecond) = (interval, retention, 0)
        _ = try await services[1].setSchedule(schedule)
    }

    /// Starts a director on the current leader.
    func direct(inheriting report: DirectorReport? = nil) throws -> Steps {
        let (leader, term) = model.state.withLock { ($0.leader, $0.term) }
        return Steps(Director(hosts[Int(leader) - 1], try record, term: term, inheriting: report))
    }

    /// Schedules backups, and runs a director until the first one is complete.
    func start(every interval: UInt64 = 3_600, keep retention: UInt64 = 50_000) async throws -> Steps {
        try await schedule(every: interval, keep: retention)
        var steps = try direct()
        await run(&steps, 3)
        try #require(steps.report.timeline.spans.count == 1)
        return steps
    }

    /// Repeats a write and a step.
    func run(_ steps: inout Steps, _ count: Int, secondsApart: UInt64 = 5) async {
        for _ in 0..<count {
            model.write()
            model.advance(seconds: secondsApart)
            await steps.step()
        }
    }

    func status(_ steps: Steps) throws -> BackupScheduleStatus {
        BackupHealth(try record, steps.report, director: "1", nowMs: model.wallMilliseconds, startMs: 0).status
    }

    func names(containing text: String) -> [String] { store.objects.keys.filter { $0.contains(text) }.sorted() }

    /// Runs `body` with a folder that does not exist yet.
    func withFolder<Value>(_ body: (BackupFolder) async throws -> Value) async throws -> Value {
        let path = FileManager.default.temporaryDirectory.appending(path: "kv-archive-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        return try await body(BackupFolder(PosixFileSystem(), path))
    }

    /// Downloads a time, and compares the tables and the logs with the model's.
    @discardableResult
    func check(at timeMs: UInt64?, _ comment: Comment? = nil) async throws -> ArchivePoint {
        try await withFolder { try await check(at: timeMs, in: $0, comment) }
    }

    @discardableResult
    func check(at timeMs: UInt64?, in folder: BackupFolder, _ comment: Comment? = nil) async throws -> ArchivePoint {
        let point = try await reader.fetch(at: timeMs, into: folder)
        let manifest = try folder.manifest()
        #expect(manifest.groups.count == 2 && !manifest.files.isEmpty, comment)
        for (path, _) in manifest.files {
            let expected = ModelCluster.bytes(of: String(path.dropFirst("data/".count)))
            #expect(try Array(Data(contentsOf: URL(filePath: folder.path + "/" + path))) == expected, comment)
        }
        for group in manifest.groups {
            let wanted = model.lastIndex(of: group.group, at: point.untilMs)
            #expect(group.index <= wanted, comment)
            #expect(try folder.logIndex()?.files(of: group.group).last?.last ?? group.index >= wanted, comment)
        }
        return point
    }
}

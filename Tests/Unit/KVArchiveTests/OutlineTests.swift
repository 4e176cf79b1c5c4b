import KVBase
import KVEnvironment
import KVFakeObjectStore
import Testing

@testable import KVArchive
@testable import KVBackup

struct OutlineTests {
    @Test func `an outline has no tables, and a group's log and files follow on demand`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        await rig.run(&steps, 3)
        let timeMs = rig.model.wallMilliseconds - 1_000
        try await rig.withFolder { folder in
            let outline = try await rig.reader.outline(at: timeMs, into: folder)
            #expect(!rig.store.calls.contains { $0.kind == .download && $0.name.hasPrefix("tables/") })
            let target = BackupFolder(folder.fileSystem, folder.path + "/group")
            let log = try #require(try await outline.fetchLog(.shards([1], groups: [2]), into: target))
            #expect(Set(log.map(\.group)) == [2] && log.last?.last == rig.model.lastIndex(of: 2, at: timeMs))
            let path = try #require(try folder.manifest().files.last?.path)
            try await outline.fetchFiles([path], into: target)
            #expect(try target.contents(of: path) == ModelCluster.bytes(of: String(path.dropFirst("data/".count))))

            // A resumed run downloads neither log again.
            let before = rig.store.calls.count
            let again = try await rig.reader.outline(at: timeMs, into: folder)
            #expect(try await again.fetchLog(.shards([1], groups: [2]), into: target) == log)
            #expect(!rig.store.calls[before...].contains { $0.kind == .download && $0.name.contains("_node-") })
        }
    }

    @Test func `an older backup stands in for one whose table turns out to be damaged`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60)
        rig.model.flush()
        await rig.run(&steps, 5, secondsApart: 15)
        let (backups, timeMs) = (steps.report.timeline.backups, rig.model.wallMilliseconds)
        rig.store.objects[try #require(rig.names(containing: "_2.sst").first)]?[0] ^= 1
        try await rig.withFolder { folder in
            let outline = try await rig.reader.outline(at: timeMs, into: folder)
            let paths = Set(try folder.manifest().files.map(\.path))
            let loss = try await #require(throws: ArchiveLoss.self) {
                try await outline.fetchFiles(paths, into: folder)
            }
            _ = try await rig.reader.outline(at: timeMs, into: folder, avoiding: [loss])
            #expect(try folder.manifest().createdAtMs == backups[0].stamp.timeMs)
        }
    }

    @Test func `a backup from just before a flush is passed over, because it may hold the flush`() {
        let backups = [1_000, 9_000].map { (timeMs: UInt64) in
            let name = ArchiveName(Stamp(term: 1, nowMs: timeMs), .backup, of: [])
            return Timeline.Backup(name: name, fromMs: timeMs, untilMs: 20_000)
        }
        let timeline = Timeline(backups: backups)
        let chosen = [2_000, 10_000, 11_000].map { timeline.backup(for: $0, marginMs: 2_000)?.fromMs }
        #expect(chosen == [1_000, 1_000, 9_000] && timeline.backup(for: 10_000)?.fromMs == 9_000)
    }

    @Test func `the advice after a flush names its time and its database`() {
        let fields = ["action": "FLUSHDB ASYNC", "subject": "database 3", "flush_ms": "1800000000058"]
        #expect(
            FlushAdvice(audited: fields)?.text(hasSchedule: true)
                == "To undo it, run 'kvctl undo --before-flush 2027-01-15T08:00:00.058Z --database 3'."
        )
        #expect(FlushAdvice(audited: fields)?.text(hasSchedule: false).hasPrefix("No backups are scheduled.") == true)
        #expect(FlushAdvice(audited: ["action": "FLUSHALL now"]) == nil)
    }
}

import KVBase
import KVEnvironment
import KVFakeObjectStore
import KVObjectStore
import KVService
import Testing

@testable import KVArchive
@testable import KVBackup

struct ReaderTests {
    @Test func `a restore gets the settings of its time`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        var times = [rig.model.wallMilliseconds]
        for level in ["debug", "error"] {
            var settings = StoredSettings()
            settings.set("logging.level", to: level)
            rig.model.state.withLock { [settings] in $0.users.settings = settings.encoded }
            await rig.run(&steps, 2)
            times.append(rig.model.wallMilliseconds)
        }
        var levels: [String?] = []
        try await rig.withFolder { folder in
            for time in times {
                try await rig.check(at: time, in: folder)
                let bytes = try folder.fileSystem.readAll(folder.path + "/" + BackupFolder.clusterStateName)
                levels.append(try BackedUpState(decoding: bytes, "").summary.settings["logging.level"])
            }
        }
        #expect(levels == [nil, "debug", "error"] && rig.names(containing: "_state").count == 3)
    }

    @Test func `a restore to a time between two rounds gets no outdated eviction rules`() async throws {
        let rig = Rig()
        func setLimit(_ limit: UInt64) -> UInt64 {
            rig.model.state.withLock { state in
                state.users.eviction[.general] = EvictionRule(.allKeysLRU, bytesMax: limit)
                (state.rulesSinceMs, state.nowMs) = (state.nowMs, state.nowMs + 1_000)
                return state.nowMs - 1
            }
        }
        _ = setLimit(100)
        var steps = try await rig.start()
        var times = [rig.model.wallMilliseconds - 1, rig.model.wallMilliseconds + 1]
        // The director sees the old rules once more, and then misses a change.
        rig.model.advance(seconds: 1)
        steps.director.ledger.withLock { $0.wantsRound = true }
        await steps.shipper.wait(after: .normally(0))
        times += [setLimit(200), setLimit(300)]
        await rig.run(&steps, 1)
        var limits: [UInt64?] = []
        try await rig.withFolder { folder in
            for time in times {
                try await rig.check(at: time, in: folder)
                let index = try folder.logIndex()
                let history = StateHistory(index?.states ?? [], until: time, replayed: index?.ends ?? [:])
                let state = try history.state(after: folder.clusterState(isExpected: true))
                limits.append(state?.eviction[.general]?.bytesMax)
            }
        }
        #expect(limits == [100, 100, 0, 300])
    }

    @Test func `an interrupted download resumes, and never looks complete`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        await rig.run(&steps, 3)
        try await rig.withFolder { folder in
            rig.store.inject { $0.kind == .download && $0.name.contains("_mark") ? .fail(.unavailable) : nil }
            await #expect(throws: ObjectStoreError.self) { try await rig.reader.fetch(at: nil, into: folder) }
            #expect(throws: BackupError.self) { try folder.manifest() }
            rig.store.inject(nil)
            await rig.run(&steps, 1)
            let before = rig.store.calls.count
            try await rig.check(at: nil, in: folder)
            let read = rig.store.calls[before...].filter { $0.kind == .download }.map(\.name)
            #expect(read.count { $0.hasPrefix("tables/") } == 0 && read.count { $0.contains("_node-") } == 1)
            #expect(!rig.store.calls[before...].contains { $0.isWrite })
        }
    }

    @Test func `an older backup stands in for a damaged one, but nothing stands in for the log`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60)
        rig.model.flush()
        await rig.run(&steps, 5, secondsApart: 15)
        try #require(steps.report.timeline.backups.count == 2)
        rig.store.objects[try #require(rig.names(containing: "_2.sst").first)]?[0] ^= 1
        let point = try await rig.check(at: nil)
        #expect(point.manifest.createdAtMs == steps.report.timeline.backups[0].stamp.timeMs)
        let log = try #require(rig.names(containing: "_node-").last)
        rig.store.objects[log]?[5] ^= 1
        let error = await #expect(throws: BackupError.self) { try await rig.check(at: nil) }
        #expect(error?.kind == .damage)
    }

    @Test func `a folder with other files is not overwritten`() async throws {
        let rig = Rig()
        _ = try await rig.start()
        try await rig.withFolder { folder in
            try folder.fileSystem.createDurableDirectory(folder.path + "/data")
            await #expect(throws: BackupError.self) { try await rig.reader.fetch(at: nil, into: folder) }
            #expect(folder.fileSystem.exists(folder.path + "/data"))
        }
    }

    @Test func `a span's ends are printed to the exact millisecond`() {
        let times = (0..<1_000).map { backupTimeText(1_800_000_000_000 + $0) }
        #expect(Set(times).count == 1_000 && times[58] == "2027-01-15T08:00:00.058Z")
    }

    @Test func `names sort like their stamps, and only kv's own are recognized`() throws {
        let (early, late) = (Stamp(term: 9, nowMs: 1_800_000_000_000), Stamp(term: 10, nowMs: 5))
        let link = ArchiveName.Link(previous: early, isWhole: true, objectCount: 2)
        let mark = ArchiveName(late, .mark(link), size: 70, checksum: 0xab)
        let text =
            "log/000000000010-000000/000000000010-0000000000005_mark-whole-2-000000000009-1800000000000_70_000000ab"
        #expect(mark.description == text && ArchiveName(text) == mark && early.roundPrefix < late.roundPrefix)
        let table = ArchiveName(early, .file(tablet: "a/1/0-1-1@2", name: "a_b.sst"), of: [1])
        #expect(ArchiveName(table.description) == table)
        for other in ["log/notes.txt", "damaged/" + text, text + ".bak", "log/1-1/1-1_state_1_1", ""] {
            #expect(ArchiveName(other) == nil)
        }
    }

    @Test(arguments: [false, true])
    func `a gap is blamed on the destination only if an object is lost`(isLost: Bool) async throws {
        let rig = Rig()
        var steps = try await rig.start()
        await rig.run(&steps, 1)
        if isLost { rig.store.objects[try #require(rig.names(containing: "_node-").last)] = nil }
        // A recovery loses the end of the group's log.
        rig.model.state.withLock { state in
            state.logs[2]?.removeLast(1)
            state.recoveries += 1
        }
        await steps.ship()
        // The next director does not know why the chain has ended.
        rig.model.elect(2)
        steps = try rig.direct()
        for spanCount in 1...2 {
            let contents = try await rig.reader.contents()
            #expect(contents.spans.count == spanCount)
            #expect(contents.gaps.map { $0.reason.contains(isLost ? "missing or damaged" : "recovered") } == [true])
            await rig.run(&steps, 3)
        }
    }
}

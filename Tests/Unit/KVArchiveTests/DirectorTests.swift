import KVAdminModel
import KVBackup
import KVBase
import KVFakeObjectStore
import KVObjectStore
import KVSimulation
import KVTestSupport
import Testing

@testable import KVArchive

struct DirectorTests {
    @Test func `every time from the first backup to the last round can be restored`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        for _ in 0..<8 { rig.model.write() }
        await rig.run(&steps, 3)
        let span = try #require(steps.report.timeline.spans.first)
        #expect(span.upperBound == rig.model.wallMilliseconds)
        for time in [span.lowerBound, span.upperBound - 7_000, span.upperBound] { try await rig.check(at: time) }
        for time in [span.lowerBound - 1, span.upperBound + 1] {
            let error = await #expect(throws: BackupError.self) { try await rig.reader.point(at: time) }
            #expect(error?.description.contains("choose a time from \(backupTimeText(span.lowerBound))") == true)
        }
        #expect(try rig.status(steps).state == "ok")
        #expect(rig.model.state.withLock { $0.snapshots.isEmpty })
    }

    @Test func `a later backup uploads only new tables, also after another node has become the leader`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60)
        rig.model.flush()
        rig.model.elect(2)
        steps = try rig.direct(inheriting: steps.report)
        await rig.run(&steps, 3, secondsApart: 25)
        await rig.run(&steps, 1)
        #expect(steps.report.timeline.backups.map(\.cause.reason) == ["the first backup", "scheduled"])
        #expect(rig.names(containing: "_1.sst").count == 2 && rig.names(containing: "_2.sst").count == 2)
        #expect(steps.report.timeline.spans.count == 1)
    }

    @Test func `a requested full backup shares no table, and is made once`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        #expect(try await rig.services[2].requestBackup(isFull: true).backupRequested)
        steps = try rig.direct(inheriting: steps.report)
        await rig.run(&steps, 6)
        #expect(steps.report.timeline.backups.map(\.cause.reason) == ["the first backup", "requested"])
        #expect(rig.names(containing: "_1.sst").count == 4)
        #expect(try !rig.status(steps).backupRequested)
    }

    @Test func `a backup is spread over time, unless an operator or the span waits for it`() async throws {
        let rig = Rig()
        var ledger = try await rig.start(every: 800).director.ledger.withLock { $0 }
        #expect([1 << 20, 1_000 << 20].map(ledger.uploadRate) == [1 << 20, 10 << 20])
        (ledger.record.schedule.intervalSeconds, ledger.record.schedule.bytesPerSecond) = (86_400, 50 << 20)
        #expect([7_200 << 20, 1 << 40].map(ledger.uploadRate) == [2 << 20, 50 << 20])
        var (requested, broken) = (ledger, ledger)
        requested.record.request = BackupRequest(token: 1, isFull: false)
        broken.noteGap("the log was truncated")
        let first = Ledger(ledger.record, term: 1, inheriting: nil)
        #expect([requested, broken, first].allSatisfy { $0.uploadRate(forBytes: 1 << 20) == 50 << 20 })
    }

    @Test func `a truncated log is shown as a gap, and a new backup ends it`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        let lastGood = rig.model.wallMilliseconds
        rig.model.write()
        rig.model.truncate(2)
        await steps.ship()
        let open = try #require(try rig.status(steps).gaps.first)
        #expect(open.from == backupTimeText(lastGood) && open.until == nil && open.reason.contains("log of group 2"))
        await rig.run(&steps, 3)
        let status = try rig.status(steps)
        #expect(status.spans.count == 2 && status.gaps.map(\.until) == [status.restorableFrom])
        #expect(try await rig.reader.contents().gaps.map(\.reason) == [open.reason])
        try await rig.check(at: lastGood)
        try await rig.check(at: nil)
    }

    @Test(arguments: [ObjectStoreError.Kind.unavailable, .full, .refused])
    func `storage that fails for an hour raises the alarm, and the log then catches up`(
        _ kind: ObjectStoreError.Kind
    ) async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 86_400)
        rig.store.inject { kind != .full || $0.isWrite ? .fail(kind) : nil }
        await rig.run(&steps, 6, secondsApart: 600)
        let behind = try rig.status(steps)
        #expect(behind.state == "behind" && behind.lagSeconds == 3_600)
        #expect(behind.alarm?.contains("injected \(kind)") == true)
        rig.store.inject(nil)
        await rig.run(&steps, 2)
        let status = try rig.status(steps)
        #expect(status.state == "ok" && status.gaps.isEmpty && status.lastError?.resolved == true)
        try await rig.check(at: rig.model.wallMilliseconds - 1_800_000)
    }

    @Test func `an interrupted backup does not upload its tables again`() async throws {
        let rig = Rig()
        try await rig.schedule()
        var steps = try rig.direct()
        rig.store.inject { $0.isWrite && $0.name.hasPrefix("backups/") ? .fail(.unavailable) : nil }
        await rig.run(&steps, 3)
        #expect(try rig.status(steps).restorableUntil == nil)
        rig.store.inject(nil)
        await rig.run(&steps, 3)
        #expect(rig.names(containing: ".sst").count == 2)
        try await rig.check(at: nil)
    }

    @Test func `a new director continues the log without reading or listing old rounds`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        await rig.run(&steps, 40, secondsApart: 0)
        rig.model.elect(3)
        rig.model.state.withLock { $0.down = [1] }
        steps = try rig.direct(inheriting: steps.report)
        let before = rig.store.calls.count
        rig.model.write()
        await steps.ship()
        let reads = rig.store.calls[before...].filter { !$0.isWrite && $0.name.hasPrefix("log/") }
        #expect(reads.map(\.kind) == [.list, .download, .list])
        #expect(steps.report.timeline.spans.map(\.upperBound) == [rig.model.wallMilliseconds])
    }

    @Test func `a deposed director neither writes nor deletes`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 10, keep: 10)
        await rig.run(&steps, 4)
        rig.model.elect(2)
        let before = rig.names(containing: "/")
        await rig.run(&steps, 2, secondsApart: 60)
        #expect(
            rig.names(containing: "/").filter { !$0.hasPrefix("tables/") } == before.filter { !$0.hasPrefix("tables/") }
        )
        #expect(Set(rig.names(containing: "/")).isSuperset(of: before))
    }

    @Test func `retention keeps its whole period restorable, and deletes the rest`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60, keep: 150)
        rig.store.objects["log/notes.txt"] = [1]
        for _ in 0..<12 {
            rig.model.flush()
            await rig.run(&steps, 3, secondsApart: 20)
        }
        let span = try #require(steps.report.timeline.spans.first)
        let age = (rig.model.wallMilliseconds - span.lowerBound) / 1_000
        #expect((150...270).contains(age) && steps.report.timeline.spans.count == 1)
        try await rig.check(at: span.lowerBound)
        #expect(rig.names(containing: "backups/").count <= 5 && rig.names(containing: "_mark").count <= 15)
        #expect(rig.names(containing: "_1.sst").isEmpty && rig.store.objects["log/notes.txt"] == [1])
    }

    @Test func `retention leaves the uploads and objects of other programs and clusters alone`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 10, keep: 10)
        let own = try #require(rig.names(containing: ".sst").first)
        let foreign: Set = ["postgres/base.tar", "tables/orders.csv", "staging/" + own, "tables/staging/" + own]
        rig.store.abandonedUploads = foreign.union([own])
        for name in foreign { rig.store.objects[name] = [1] }
        await rig.run(&steps, 8, secondsApart: 20)
        #expect(rig.store.abandonedUploads == foreign && foreign.isSubset(of: rig.store.objects.keys))
    }

    @Test func `a clock that jumps ahead expires no more backups than an interval does`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60, keep: 300)
        await rig.run(&steps, 18, secondsApart: 20)
        let recent = rig.model.wallMilliseconds - 150_000
        rig.model.advance(seconds: 365 * 86_400)
        await rig.run(&steps, 5)
        #expect(steps.report.timeline.backups.count == 5)
        try await rig.check(at: recent)
    }

    @Test func `a clock that steps back raises the alarm`() async throws {
        let rig = Rig()
        var steps = try await rig.start()
        rig.model.state.withLock { $0.nowMs -= 60_000 }
        #expect(try rig.status(steps).alarm == nil)
        rig.model.state.withLock { $0.nowMs -= 3_600_000 }
        await steps.ship()
        #expect(try rig.status(steps).alarm?.contains("ahead of this node's clock") == true)
    }

    @Test(arguments: [0, 900])
    func `a deleted record is reported until it is back or has expired`(age: UInt64) async throws {
        let rig = Rig()
        var steps = try await rig.start(keep: 600)
        await rig.run(&steps, 1, secondsApart: age)
        let victim = try #require(rig.names(containing: "_backup").first)
        let (bytes, earliest) = (rig.store.objects[victim], steps.report.timeline.spans.first?.lowerBound)
        for object in [nil, bytes, nil] {
            rig.store.objects[victim] = object
            await rig.run(&steps, 4, secondsApart: 31)
            let problems = try rig.status(steps).problems
            #expect(problems == (object == nil ? ["\(victim) is missing"] : []))
            if object != nil { try await rig.check(at: earliest) }
        }
        await rig.run(&steps, 2, secondsApart: 300)
        #expect(try rig.status(steps).problems == [])
    }

    @Test func `the only backup is kept however old it is`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60, keep: 60)
        rig.store.inject { $0.kind == .upload ? .fail(.full) : nil }
        await rig.run(&steps, 5, secondsApart: 86_400)
        #expect(try rig.status(steps).alarm?.hasPrefix("the log is saved, but no backup since") == true)
        try await rig.check(at: steps.report.timeline.spans.first?.lowerBound)
    }

    @Test(arguments: ["_1.sst", "_backup"])
    func `a damaged backup can be repaired until it expires`(_ kind: String) async throws {
        let rig = Rig()
        var steps = try await rig.start(keep: 600)
        let earliest = try #require(steps.report.timeline.spans.first?.lowerBound)
        let victim = try #require(rig.names(containing: kind).first)
        let bytes = rig.store.objects[victim]
        rig.store.objects[victim] = [0]
        await rig.run(&steps, 5, secondsApart: 31)
        #expect(steps.report.timeline.backups.map { $0.span != nil } == [false, true])
        rig.store.objects[victim] = bytes
        try await rig.check(at: earliest)
        rig.store.objects[victim] = [0]
        await rig.run(&steps, 3, secondsApart: 300)
        #expect(rig.store.objects[victim] == nil)
    }

    @Test func `a destination that cannot be listed raises the alarm once a backup is overdue`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60)
        rig.store.inject { $0.kind == .list ? .fail(.refused) : nil }
        await rig.run(&steps, 4, secondsApart: 60)
        #expect(try rig.status(steps).alarm?.hasPrefix("the log is saved, but no backup since") == true)
    }

    @Test func `tables are scrubbed even if the log grows faster than it is read`() async throws {
        let rig = Rig(store: MemoryStore(pageCountMax: 3))
        var steps = try await rig.start()
        let victim = try #require(rig.names(containing: ".sst").first)
        rig.store.objects[victim]?[9] ^= 1
        var scrubber = Scrubber(steps.director)
        for _ in 0..<30 {
            await rig.run(&steps, 1, secondsApart: 0)
            _ = await scrubber.step()
        }
        #expect(rig.store.objects[ArchiveFormat.damagedPrefix + victim] != nil)
    }

    enum Harm: CaseIterable {
        case deleted, truncated, flipped
    }

    @Test(arguments: [".sst", "_backup", "_node-", "_mark"], Harm.allCases)
    func `a lost object shrinks the span, and causes a new backup`(_ kind: String, _ harm: Harm) async throws {
        let rig = Rig()
        var steps = try await rig.start()
        await rig.run(&steps, 1)
        let victim = try #require(rig.names(containing: kind).last)
        await rig.run(&steps, 2)
        let lost = rig.model.wallMilliseconds
        switch harm {
        case .deleted: rig.store.objects[victim] = nil
        case .truncated: rig.store.objects[victim]?.removeLast()
        case .flipped: rig.store.objects[victim]?[9] ^= 1
        }
        let verified = try await rig.reader.verify()
        #expect(verified.spans.last?.until != backupTimeText(lost))
        #expect(verified.problems.count == (kind == "_backup" && harm == .deleted ? 0 : 1))
        var scrubber = Scrubber(steps.director)
        for _ in rig.store.objects { _ = await scrubber.step() }
        await rig.run(&steps, 3, secondsApart: 31)
        #expect(steps.report.timeline.backup(for: lost) == nil)
        #expect(try await rig.check(at: nil).untilMs == rig.model.wallMilliseconds)
    }

    @Test(arguments: UInt64(1)...3) func `random faults never make a time look restorable that is not`(
        _ seed: UInt64
    ) async throws {
        try await simulate(seed)
    }

    @Test(.thorough, arguments: UInt64(4)...20) func `more seeds of random faults`(_ seed: UInt64) async throws {
        try await simulate(seed)
    }

    private func simulate(_ seed: UInt64) async throws {
        let (rig, comment): (Rig, Comment) = (Rig(), "seed \(seed)")
        var random = SeededRandomness(seed: seed)
        var steps = try await rig.start(every: 90, keep: 400)
        var deposed: Rig.Steps?
        for _ in 0..<60 {
            // A fault depends on the call alone, so the order of parallel calls does not matter.
            let salt = UInt32(truncatingIfNeeded: random.next())
            rig.store.inject { call in
                let number = CRC32C.checksum(Array("\(call.kind) \(call.name)".utf8), seed: salt) % 40
                return number == 0 ? .fail(.unavailable) : number == 1 ? .loseAnswer : nil
            }
            switch Int.random(in: 0..<20, using: &random) {
            case 0...3: rig.model.flush()
            case 4: rig.model.truncate(.random(in: 1...2, using: &random))
            case 5, 6:
                let leader = UInt64.random(in: 1...3, using: &random)
                rig.model.elect(leader)
                rig.model.state.withLock { $0.down = leader == 2 ? [3] : [] }
                deposed = steps
                steps = try rig.direct(inheriting: Bool.random(using: &random) ? steps.report : nil)
            case 7: await deposed?.step()
            default: break
            }
            await rig.run(&steps, 1, secondsApart: .random(in: 0...20, using: &random))
        }
        rig.store.inject(nil)
        await rig.run(&steps, 5, secondsApart: 31)
        let contents = try await rig.reader.verify()
        #expect(contents.problems == [] && contents.spans == steps.report.timeline.reportedSpans, comment)
        #expect(steps.report.timeline.spans.last?.upperBound == rig.model.wallMilliseconds, comment)
        for span in steps.report.timeline.spans {
            for time in [span.lowerBound, .random(in: span, using: &random)] { try await rig.check(at: time, comment) }
        }
    }
}

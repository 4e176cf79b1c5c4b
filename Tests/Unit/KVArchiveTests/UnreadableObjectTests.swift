import KVAdminModel
import KVFakeObjectStore
import KVObjectStore
import Testing

@testable import KVArchive

struct UnreadableObjectTests {
    @discardableResult
    private func withhold(_ kind: String, as failure: ObjectStoreError.Kind, in rig: Rig) -> Set<String> {
        let names = Set(rig.names(containing: kind))
        rig.store.inject { $0.kind == .download && names.contains($0.name) ? .fail(failure) : nil }
        return names
    }

    @Test(arguments: [".sst", "_backup", "_node-", "_mark"])
    func `archived objects count as missing until they are readable again`(_ kind: String) async throws {
        let rig = Rig()
        var steps = try await rig.start()
        let earlier = rig.model.wallMilliseconds
        rig.store.archived = withhold(kind, as: .unreadable, in: rig)
        let listed = try await rig.reader.contents()
        #expect(listed.spans.isEmpty && listed.problems.first?.contains("cannot be read") == true)
        await rig.run(&steps, 3, secondsApart: 31)
        #expect(steps.report.timeline.backup(for: earlier) == nil)
        #expect(try await rig.check(at: nil).untilMs == rig.model.wallMilliseconds)
        rig.store.inject(nil)
        #expect(try await rig.reader.contents().problems == [])
        try await rig.check(at: earlier)
    }

    @Test(arguments: [ObjectStoreError.Kind.unreadable, .refused, .unavailable])
    func `a backup shares no table that cannot be read`(_ failure: ObjectStoreError.Kind) async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60)
        withhold(".sst", as: failure, in: rig)
        await rig.run(&steps, 4, secondsApart: 25)
        #expect(try await rig.check(at: nil).untilMs == rig.model.wallMilliseconds)
    }

    @Test func `a backup does not rely on the temporary copy of an archived table`() async throws {
        let rig = Rig()
        var steps = try await rig.start(every: 60)
        rig.store.archived = Set(rig.names(containing: ".sst"))
        await rig.run(&steps, 4, secondsApart: 25)
        #expect(rig.names(containing: ".sst").count == 4)
    }

    @Test(arguments: [ObjectStoreError.Kind.unreadable, .refused])
    func `reading finds the unreadable tables that a listing hides`(_ failure: ObjectStoreError.Kind) async throws {
        let rig = Rig()
        var steps = try await rig.start()
        withhold(".sst", as: failure, in: rig)
        #expect(try await rig.reader.verify().problems.count == 2)
        var scrubber = Scrubber(steps.director)
        for _ in rig.store.objects { _ = await scrubber.step() }
        await rig.run(&steps, 3)
        #expect(steps.report.problems.count == 2)
        try await rig.check(at: nil)
        rig.store.inject(nil)
        await rig.run(&steps, 1, secondsApart: 31)
        #expect(steps.report.problems == [])
    }

    @Test func `wrong credentials are not taken for a lost object`() async throws {
        let rig = Rig()
        _ = try await rig.start()
        let name = try #require(rig.names(containing: ".sst").first.flatMap { ArchiveName($0) })
        rig.store.inject { _ in .fail(.refused) }
        let error = await #expect(throws: ObjectStoreError.self) { try await rig.store.flaw(of: name) }
        #expect(error?.kind == .refused)
    }
}

import KVAdminModel
import KVBackup
import KVFakeObjectStore
import Testing

@testable import KVArchive

/// A copy of the data directories is started without a recovery, so it has the cluster's id.
struct CopyTests {
    @Test(arguments: [0, 3])
    func `a copy that has missed a saved write never changes the destination`(ownWriteCount: Int) async throws {
        let real = Rig()
        var steps = try await real.start()
        let copy = real.copy(cluster: 7)
        await real.run(&steps, 1)
        copy.model.advance(seconds: 6)
        for _ in 0..<ownWriteCount { copy.model.write() }
        let before = real.store.objects
        var stepsOfCopy = try copy.direct()
        await stepsOfCopy.step()
        await copy.run(&stepsOfCopy, 3)
        #expect(real.store.objects == before)
        #expect(try copy.status(stepsOfCopy).alarm?.contains("entries that this cluster lacks") == true)
        await real.run(&steps, 1)
        #expect(try real.status(steps).state == "ok")
        #expect(try await real.check(at: nil).untilMs == real.model.wallMilliseconds)
    }

    @Test func `a cluster does not continue the log that a copy has written meanwhile`() async throws {
        let real = Rig()
        _ = try await real.start()
        let copy = real.copy(cluster: 7)
        var stepsOfCopy = try copy.direct()
        await copy.run(&stepsOfCopy, 1)
        real.model.advance(seconds: 10)
        real.model.elect(1)
        let before = real.store.objects
        var steps = try real.direct()
        await real.run(&steps, 3)
        #expect(try real.status(steps).state == "behind")
        #expect(real.store.objects == before)
    }

    @Test(arguments: [false, true])
    func `if both clusters write, both stop, and only earlier times can be restored`(isSameTerm: Bool) async throws {
        let real = Rig()
        var steps = try await real.start()
        let (copy, lastGoodMs) = (real.copy(cluster: 7), real.model.wallMilliseconds)
        if isSameTerm { copy.model.state.withLock { $0.term = 1 } }
        var stepsOfCopy = try copy.direct()
        await copy.run(&stepsOfCopy, 1)
        await real.run(&steps, 1, secondsApart: 6)
        let before = real.store.objects
        await copy.run(&stepsOfCopy, 2)
        // A director that has inherited no report learns of the fork from the destination.
        real.model.elect(2)
        var later = try real.direct()
        await real.run(&later, 2)
        #expect(real.store.objects == before)
        for director in [steps, stepsOfCopy, later] { #expect(try real.status(director).alarm == Fork.alarm) }

        let contents = try await real.reader.contents()
        #expect(contents.problems.count == 1 && contents.spans.map(\.until) == [backupTimeText(lastGoodMs)])
        for timeMs in [nil, lastGoodMs + 1] {
            let error = await #expect(throws: BackupError.self) { try await real.reader.point(at: timeMs) }
            #expect(error?.description.contains("a copy of the cluster") == true)
        }
        try await real.check(at: lastGoodMs)
    }

    @Test func `a deposed director does not take its successor for a copy`() async throws {
        let rig = Rig()
        var deposed = try await rig.start()
        rig.model.elect(2)
        var steps = try rig.direct(inheriting: deposed.report)
        await rig.run(&steps, 1)
        await deposed.step()
        await rig.run(&steps, 1)
        #expect(deposed.report.conflict == nil && rig.names(containing: ArchiveFormat.forksPrefix).isEmpty)
        #expect(try rig.status(steps).state == "ok")
    }
}

import KVAdminModel
import KVFakeObjectStore
import KVObjectStore
import KVRequests
import Testing

@testable import KVArchive

struct ScheduleTests {
    private func refusal(_ rig: Rig) async -> String {
        await #expect(throws: ServiceError.self) { try await rig.schedule() }?.message ?? ""
    }

    @Test func `repeating a schedule changes nothing`() async throws {
        let rig = Rig()
        try await rig.schedule()
        let (record, objects) = (try rig.record, rig.store.objects)
        rig.model.advance(seconds: 9)
        try await rig.schedule()
        #expect(try rig.record == record && rig.store.objects == objects)
    }

    @Test(arguments: ["/data/n2", "/data/n3/backups", "/data/other/../n1/backups/"])
    func `a folder in the data directory of any node is refused`(_ folder: String) async throws {
        let rig = Rig()
        let error = await #expect(throws: ServiceError.self) {
            try await rig.services[1].setSchedule(BackupSchedule(destination: folder))
        }
        #expect(error?.message.contains("is in the node's data directory") == true)
        #expect(try await rig.services[1].setSchedule(BackupSchedule(destination: "/data/n2-backups")).schedule != nil)
    }

    @Test func `a second cluster is refused, even if the owner's object was deleted`() async throws {
        let first = Rig()
        _ = try await first.start()
        let second = Rig(cluster: 8, store: first.store)
        for _ in 0..<2 {
            let before = first.store.objects
            #expect(await refusal(second).contains("belongs to cluster \(first.model.id)"))
            #expect(first.store.objects == before)
            first.store.objects[ArchiveFormat.ownerName] = nil
        }
    }

    @Test func `a reinstalled cluster with the same id is refused, and the owner can come back`() async throws {
        let first = Rig()
        _ = try await first.start()
        let (objects, owner) = (first.store.objects, try first.record.claim.owner)
        let namesake = Rig(store: first.store)
        for _ in 0..<2 {
            #expect(await refusal(namesake).contains("founded with the same name and members"))
            first.store.objects[ArchiveFormat.ownerName] = nil
        }
        first.store.objects = objects
        _ = try await first.services[0].setSchedule(nil)
        try await first.schedule()
        #expect(try first.record.claim.owner == owner)
    }

    @Test func `nothing is written or deleted once the destination was emptied, or given to another cluster`()
        async throws
    {
        let first = Rig()
        var steps = try await first.start(every: 10, keep: 10)
        first.store.objects = [:]
        await first.run(&steps, 3, secondsApart: 60)
        #expect(first.store.objects.isEmpty)
        #expect(try first.status(steps).alarm?.contains("repeat 'kvctl snapshot schedule'") == true)
        _ = try await Rig(cluster: 8, store: first.store).start()
        let before = first.store.objects
        await first.run(&steps, 3, secondsApart: 60)
        #expect(first.store.objects == before)
    }

    @Test func `a destination that one node does not share is refused, and left unclaimed`() async {
        let rig = Rig(other: MemoryStore())
        #expect(await refusal(rig).hasPrefix("node 3 cannot use the destination"))
        #expect(rig.store.objects.isEmpty && rig.model.state.withLock { $0.record.isEmpty })
    }

    @Test func `a node that is down does not prevent a schedule`() async throws {
        let rig = Rig(other: MemoryStore())
        rig.model.state.withLock { $0.down = [3] }
        try await rig.schedule()
        #expect(try rig.record.schedule.destination == "/backups")
    }

    @Test func `a standby node prevents a schedule by a refusal, but not by silence`() async throws {
        let rig = Rig(other: MemoryStore())
        rig.model.state.withLock { $0.standbyNodes = ["3"] }
        #expect(await refusal(rig).hasSuffix("which needs the destination after a switch of sites"))
        rig.model.state.withLock { $0.handlers[3] = { _, _, reply in reply(.failure(ServiceError(.timeout, "late"))) } }
        try await rig.schedule()
        #expect(try rig.record.schedule.destination == "/backups")
    }

    @Test func `a destination that refuses deletions is refused`() async {
        let rig = Rig()
        rig.store.inject { $0.kind == .delete ? .fail(.refused) : nil }
        #expect(await refusal(rig).contains("injected refused"))
    }

    @Test func `a schedule is normalized, and a wrong one names its fault`() throws {
        #expect(try BackupSchedule(destination: "/a//b/").checked().schedule.destination == "/a/b")
        let edits: [(String, (inout BackupSchedule) -> Void)] = [
            ("relative path", { $0.destination = "backups" }), ("relative path", { $0.keyFile = "key" }),
            ("between 1 second", { $0.intervalSeconds = 0 }), ("100 years", { $0.retentionSeconds = .max }),
            ("keep 20160 backups", { $0.intervalSeconds = 60 }), ("--alarm-after", { $0.alarmAfterSeconds = 5 }),
            ("rate", { $0.bytesPerSecond = 1 }), ("path or virtual", { $0.addressing = "dns" }),
        ]
        for (words, edit) in edits {
            var schedule = BackupSchedule(destination: "/a")
            edit(&schedule)
            let error = #expect(throws: ServiceError.self) { try schedule.checked() }
            #expect(error?.code == .badRequest && error?.message.contains(words) == true, "\(words)")
        }
    }

    @Test func `every node raises the alarm if there is no director`() async throws {
        let rig = Rig()
        try await rig.schedule()
        #expect(await rig.services[2].status().state == "starting")
        rig.model.advance(seconds: 121)
        for service in rig.services { #expect(await service.status().alarm?.contains("leader of group 0") == true) }
        #expect(try await rig.services[0].setSchedule(nil) == BackupScheduleStatus())
        await #expect(throws: ServiceError.self) { try await rig.services[0].requestBackup(isFull: false) }
    }

    @Test func `a recovered copy never touches the destination that it has inherited`() async throws {
        let real = Rig()
        _ = try await real.start(every: 10, keep: 10)
        let copy = real.copy(cluster: 8)
        let callCount = real.store.calls.count
        var steps = try copy.direct()
        await copy.run(&steps, 3, secondsApart: 60)
        let job = ArchiveJob.ship(
            claim: try copy.record.claim,
            round: Stamp(term: 2, nowMs: 0),
            reads: [LogRead(group: 1, after: 0)]
        )
        let shipment: Shipment? = try? await steps.director.order(job, on: "2")
        #expect(shipment == nil && real.store.calls.count == callCount)
        #expect(try copy.status(steps).alarm?.contains("belongs to cluster \(real.model.id)") == true)
    }

    enum Past: CaseIterable { case scheduled, turnedOff, turnedOffAfterUpgrade, takenOver, restored }

    @Test(arguments: Past.allCases) func `a schedule drops the encryption only on request`(_ past: Past) async throws {
        var (rig, encrypted) = (Rig(), BackupSchedule(destination: "/old"))
        encrypted.keyFile = "/key"
        _ = try await rig.services[0].setSchedule(encrypted)
        switch past {
        case .scheduled: break
        case .takenOver: rig = rig.copy(cluster: 8)
        case .turnedOff, .turnedOffAfterUpgrade:
            if past == .turnedOffAfterUpgrade { rig.model.state.withLock { $0.records["backup-destinations"] = nil } }
            for _ in 0..<2 { _ = try await rig.services[0].setSchedule(nil) }
        case .restored:
            let records = try encrypted.checked().destination.inheritedRecords()
            rig = Rig(cluster: 8)
            rig.model.state.withLock { $0.records = records }
        }
        rig.store.objects = [:]
        #expect(await refusal(rig).contains("--unencrypted") && rig.store.objects.isEmpty)
        _ = try await rig.services[2].setSchedule(BackupSchedule(destination: "/backups"), mayDropEncryption: true)
        _ = try await rig.services[0].setSchedule(nil)
        try await rig.schedule()
    }
}

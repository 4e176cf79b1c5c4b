import KVBackup
import KVBase
import KVEnvironment
import KVInspection
import KVReplication
import KVRestore
import KVSimulation
import KVStorage
import Testing

@Suite struct `restoring a backup` {
    @Test func `every member gets the same data under a new identity`() throws {
        let saved = try SavedBackup()
        #expect(try BackupFolder(saved.disk, SavedBackup.path).verify() == [])
        for node: UInt64 in [1, 2] { #expect(try saved.restore(node).index == SavedBackup.index) }
        for directory in ["/new1", "/new2"] {
            #expect(try saved.keys(in: directory) == SavedBackup.keys(through: SavedBackup.index))
            #expect(try saved.disk.list(directory).sorted() == ["LOCK", "groups", "node.yaml"])
        }
        let first = try #require(try IdentityStore.stored(in: "/new1", saved.disk))
        let second = try #require(try IdentityStore.stored(in: "/new2", saved.disk))
        #expect(first.cluster == SavedBackup.plan.cluster && second.cluster == first.cluster)
        #expect(first.cluster != SavedBackup.cluster)
        #expect(first.isNewlyRestored && second.isNewlyRestored)
        let state = try #require(GroupManifestInspection.read(saved.disk, "/new1/groups/1").state)
        #expect(state.truncatedIndex == SavedBackup.index && state.truncatedTerm == 3)
    }

    @Test func `a member that is restored again with the same plan has another incarnation`() throws {
        let saved = try SavedBackup()
        _ = try saved.restore()
        let first = try #require(try IdentityStore.stored(in: "/new1", saved.disk))
        try saved.disk.removeTree("/new1")
        _ = try saved.restore()
        let second = try #require(try IdentityStore.stored(in: "/new1", saved.disk))
        #expect(first.incarnation != second.incarnation)
    }

    /// Versions start from the restore plan's time, so restoring the same backup twice does not reuse versions.
    @Test(arguments: [false, true])
    func `versions go on from the time of the plan, alike on all members`(hasMoved: Bool) throws {
        let saved = try SavedBackup(hasLog: !hasMoved, hasMoved: hasMoved)
        _ = try saved.restore(1)
        _ = try saved.restore(2, until: hasMoved ? nil : .index(SavedBackup.index))
        let revisions = try saved.marks(in: "/new1").map(\.revision)
        #expect(revisions == Array(repeating: SavedBackup.plan.versionsFrom, count: Int(SavedBackup.shards)))
        #expect(try saved.marks(in: "/new1") == saved.marks(in: "/new2"))
    }

    @Test func `with the plan of an earlier release versions jump, alike on all members`() throws {
        let saved = try SavedBackup()
        var plan = SavedBackup.plan
        plan.versionsFrom = 0
        _ = try saved.restore(1, until: .committed, plan: plan)
        _ = try saved.restore(2, until: .committed, plan: plan)
        let marks = try saved.marks(in: "/new1")
        #expect(marks.count == Int(SavedBackup.shards) && marks.allSatisfy { $0.revision > 1 << 40 })
        #expect(try marks == saved.marks(in: "/new2"))
    }

    @Test func `shards that had moved come together in one group, as they were and no later`() throws {
        let saved = try SavedBackup(hasLog: false, hasMoved: true)
        #expect(try saved.restore().index == SavedBackup.index + 7)
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: SavedBackup.index))
        let state = try #require(GroupManifestInspection.read(saved.disk, "/new1/groups/1").state)
        #expect(state.truncatedIndex == SavedBackup.index + 7 && state.truncatedTerm == 5)
        for name in state.tablets {
            let mark = TabletInspection.verify(saved.disk, "/new1/groups/1/" + name.directory).mark
            #expect(mark.epoch == Epoch(1) && mark.appliedIndex == state.truncatedIndex && mark.revision > 0)
        }
    }

    @Test func `shards of several groups come to one later time, each by the log of its group`() throws {
        func saved() throws -> SavedBackup {
            let saved = try SavedBackup(hasLog: false, hasMoved: true)
            try saved.addLog(11...16)
            try saved.addLog(11...14, group: 2)
            return saved
        }
        for (time, last): (UInt64, LogIndex) in [(10_000, 10), (11_000, 11), (13_999, 13), (14_000, 14)] {
            let saved = try saved()
            #expect(try BackupFolder(saved.disk, SavedBackup.path).verify() == [])
            #expect(try saved.restore(until: .time(time)).index == last + 7)
            #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: last))
        }
        let all = try saved()
        #expect(try all.restore(until: .committed).entries == 10)
        #expect(try all.keys(in: "/new1") == SavedBackup.keys(through: 14).union(["k16"]))
    }

    @Test func `what the log of one of several groups does not reach is refused`() throws {
        let saved = try SavedBackup(hasLog: false, hasMoved: true)
        try saved.addLog(11...16)
        func refusal(_ end: WALReplay.ReplayEnd) throws -> String {
            let error = #expect(throws: BackupError.self) { try saved.restore(until: end) }
            #expect(!saved.disk.exists("/new1"))
            return try #require(error).description
        }
        #expect(try refusal(.committed).contains("no log was saved for this backup"))
        #expect(try refusal(.index(18)).contains("in 2 groups, each with a log of its own: give '--until' a time"))
        try saved.addLog(11...14, group: 2)
        #expect(try refusal(.time(14_001)).contains("the saved log of group 2 ends at index 21"))
        // Record that group 2 had no further writes up to this time.
        try saved.log(of: 2).reaches(15_500)
        #expect(try refusal(.time(15_501)).contains("ends at index 21, 1970-01-01T00:00:15.500Z"))
        #expect(try saved.restore(until: .time(15_500)).index == 21)
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: 14))
    }

    @Test func `the log brings also a shard to any later index that had moved and was back`() throws {
        let saved = try SavedBackup(hasReturned: true)
        #expect(try saved.restore(until: .index(13)).entries == 3)
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: 13))
        #expect(try saved.restore(2, until: .committed).index == SavedBackup.last)
        #expect(try saved.keys(in: "/new2") == SavedBackup.keys(through: SavedBackup.last))
    }

    @Test func `the log brings it to any later index`() throws {
        for index in SavedBackup.index...SavedBackup.last {
            let saved = try SavedBackup()
            let outcome = try saved.restore(until: .index(index))
            #expect(outcome.index == index && outcome.entries == index - SavedBackup.index)
            #expect(try saved.keys(in: "/new1")?.sorted() == SavedBackup.keys(through: index).sorted())
        }
    }

    @Test func `the log brings it to any later time`() throws {
        let saved = try SavedBackup()
        #expect(try saved.restore(until: .time(13_999)).index == 13)
        #expect(try saved.keys(in: "/new1")?.sorted() == SavedBackup.keys(through: 13).sorted())
        #expect(try saved.restore(2, until: .committed).index == SavedBackup.last)
    }

    @Test func `a point that is not covered is refused and nothing is made`() throws {
        let saved = try SavedBackup()
        for end: WALReplay.ReplayEnd in [.index(9), .index(17), .time(9_000), .time(16_001)] {
            #expect(throws: BackupError.self) { try saved.restore(until: end) }
            #expect(!saved.disk.exists("/new1"))
        }
    }

    @Test func `the top of a disk counts as empty, and keeps what belongs to the disk`() throws {
        let saved = try SavedBackup()
        try saved.disk.createDirectory("/new1")
        try saved.disk.createDirectory("/new1/lost+found")
        #expect(try saved.restore().index == SavedBackup.index)
        #expect(saved.disk.exists("/new1/lost+found"))
    }

    @Test func `a directory that is not empty is left as it is`() throws {
        let saved = try SavedBackup()
        try saved.disk.createDirectory("/new1")
        try saved.disk.replace("/new1/somebody", with: [1])
        #expect(throws: BackupError.self) { try saved.restore() }
        #expect(try saved.disk.list("/new1") == ["somebody"])
        _ = try saved.restore(2)
        #expect(throws: BackupError.self) { try saved.restore(2) }
        #expect(try saved.keys(in: "/new2") == SavedBackup.keys(through: SavedBackup.index))
    }

    @Test func `two at once into one directory exclude each other, and a node that runs there`() throws {
        let saved = try SavedBackup()
        try saved.disk.createDirectory("/new1")
        let lock = try saved.disk.lock("/new1/LOCK")
        let refusal = #expect(throws: BackupError.self) { try saved.restore() }
        #expect(refusal?.description.contains("in use") == true)
        #expect(try saved.disk.list("/new1") == ["LOCK"])
        lock.release()
        #expect(try saved.restore().index == SavedBackup.index)
    }

    @Test func `the old cluster's own id is refused`() throws {
        let saved = try SavedBackup()
        var plan = SavedBackup.plan
        plan.cluster = SavedBackup.cluster
        #expect(throws: BackupError.self) {
            try BackupRestore(saved.environment, from: SavedBackup.path).restore(NodeID(1), of: plan)
        }
    }

    @Test func `a disk error at any moment is told and the next attempt succeeds`() throws {
        let original = try SavedBackup()
        let sizing = original.copy(seed: 0)
        _ = try sizing.restore()
        for step in 1...sizing.disk.operationCount {
            let saved = original.copy(seed: UInt64(step))
            saved.disk.faults.failAt = step
            do {
                _ = try saved.restore()
            } catch {
                saved.disk.faults = DiskFaults()
                if saved.disk.exists("/new1/node.yaml"), !saved.disk.exists("/new1/RESTORING") { continue }
                _ = try saved.restore()
            }
            #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: SavedBackup.index), "step \(step)")
        }
    }
}

import KVAdminModel
import KVBase
import KVEnvironment
import KVInspection
import KVRequests
import KVSimulation
import KVStorage
import Testing

@testable import KVBackup

/// At the backup, group 1 has both shards.
struct ShardMoveTests {
    private let script: LogScript

    init() throws { script = try LogScript() }

    private func refusal(_ end: WALReplay.ReplayEnd) -> String {
        #expect(throws: BackupError.self) { try script.restoredKeys(until: end) }?.description ?? ""
    }

    @Test func `a shard is followed through new groups and back, to every point on the way`() throws {
        var writes = [script.put(11, epoch: 1, in: 1)]
        try script.move(1, epoch: 2, from: 1, to: 2)
        writes += [script.put(12, epoch: 1, in: 1), script.put(13, epoch: 2, in: 2)]
        try script.save()
        try script.move(0, epoch: 2, from: 1, to: 3)
        try script.move(1, epoch: 3, from: 2, to: 1)
        writes += [script.put(14, epoch: 2, in: 3), script.put(15, epoch: 3, in: 1)]
        try script.save()
        #expect(try script.folder.verify() == [] && script.folder.logObstacle() == nil)
        #expect(try script.folder.servingGroups() == [1, 3])
        for time in stride(from: 10_000, through: script.timeMs, by: 10_000) {
            let expected = zip(LogIndex(11)..., writes).filter { $1.time <= time }.map(\.0)
            #expect(try script.restoredKeys(until: .time(time)) == expected, "\(time)")
            #expect(
                try script.saved.marks(in: "/new1").allSatisfy { $0.epoch == Epoch(1) && !$0.flags.contains(.frozen) }
            )
        }
    }

    @Test func `an aborted move and the repeated steps of an outdated leader change nothing`() throws {
        script.order(.freeze, 1, epoch: 2, in: 1)
        script.put(11, epoch: 1, in: 1, isServed: false)
        script.order(.resume(since: Epoch(1)), 1, epoch: 3, in: 1)
        script.order(.freeze, 1, epoch: 2, in: 1)
        script.put(13, epoch: 3, in: 1)
        try script.move(1, epoch: 4, from: 1, to: 2)
        script.order(.freeze, 1, epoch: 4, in: 1)
        script.order(.resume(since: Epoch(1)), 1, epoch: 3, in: 1)
        script.put(15, epoch: 4, in: 2)
        script.order(.adopt(from: GroupID(1), revision: 0, chainedHash: 0), 1, epoch: 4, in: 2)
        try script.save()
        #expect(try script.restoredKeys(until: .committed) == [13, 15])
    }

    @Test func `a shard that is frozen at the end is restored only if all groups were saved`() throws {
        script.put(11, epoch: 1, in: 1)
        script.order(.freeze, 1, epoch: 2, in: 1)
        let write = script.put(12, epoch: 1, in: 1)
        try script.save()
        #expect(try script.restoredKeys(until: .time(write.time)) == [11, 12])
        try script.folder.updateLogIndex { $0.completeMs = nil }
        #expect(refusal(.time(write.time)).contains("'--until 1970-01-01T00:00:30.000Z' is the latest point"))
    }

    @Test func `a missing log is named, with the last point that can be restored`() throws {
        script.put(11, epoch: 1, in: 1)
        try script.move(1, epoch: 2, from: 1, to: 2)
        script.put(13, epoch: 2, in: 2)
        try script.move(1, epoch: 3, from: 2, to: 1)
        script.put(15, epoch: 3, in: 1)
        try script.save(without: [2])
        let text =
            "shard 1 left group 1 at 1970-01-01T00:00:30.000Z, and no saved log has its arrival in group 2:"
            + " '--until 1970-01-01T00:00:30.000Z' is the latest point that can be restored"
        #expect(try script.folder.logObstacle() == text)
        #expect(refusal(.committed) == text && refusal(.time(30_001)) == text)
        #expect(try script.restoredKeys(until: .time(30_000)) == [11])
    }

    @Test func `a group that was removed with its last entries is noticed in the next group's log`() throws {
        script.put(11, epoch: 1, in: 1)
        try script.save()
        try script.move(1, epoch: 2, from: 1, to: 2)
        try script.save(without: [1])
        #expect(refusal(.committed).hasPrefix("shard 1 left group 1, whose saved log ends before that move"))
        #expect(try script.restoredKeys(until: .time(25_000)) == [11])
    }

    @Test func `data that differs from the adopted data is refused`() throws {
        script.put(11, epoch: 1, in: 1, isServed: false)
        try script.move(1, epoch: 2, from: 1, to: 2)
        try script.save()
        #expect(refusal(.committed).contains("shard 1 differs from the data that group 2 adopted"))
        #expect(try script.saved.keys(in: "/new1") == nil)
    }

    @Test func `an index names a point only until a shard leaves`() throws {
        script.put(11, epoch: 1, in: 1)
        try script.move(1, epoch: 2, from: 1, to: 2)
        try script.save()
        #expect(try script.restoredKeys(until: .index(12)) == [11])
        #expect(refusal(.index(13)).contains("give '--until' a time"))
    }

    @Test func `a replay does not pass a recovery`() throws {
        try script.move(1, epoch: 2, from: 1, to: 2)
        let first = script.append([], in: 2, term: RecoveryTerms.first(after: 5))
        try script.save()
        #expect(refusal(.committed).hasPrefix("group 2 was recovered"))
        #expect(try script.restoredKeys(until: .time(first.time - 1)) == [])
    }

    @Test func `a new group is saved from its oldest entry, once a shard arrives`() throws {
        func fetch(oldest: LogIndex) throws -> LogFetch {
            let entries = script.logs[2, default: []]
            let applied = LogIndex(entries.count)
            var fetch = try LogFetch(2, term: 5, applied: applied, into: script.folder, startedMs: script.timeMs)
            while let index = fetch.nextRead {
                let page = Array(entries.dropFirst(Int(index) - 1).prefix(2))
                let bytes = page.isEmpty ? [] : SavedBackup.page(page, 2)
                try fetch.add(
                    index < oldest ? nil : LogPiece(last: page.last?.index ?? applied, applied: applied, bytes: bytes)
                )
            }
            return fetch
        }
        for _ in 0..<9 { script.append([], in: 2) }
        for oldest: LogIndex in [1, 2, 9, 10] { #expect(try fetch(oldest: oldest).from == nil) }
        #expect(try script.folder.logIndex() == nil)
        try script.move(1, epoch: 2, from: 1, to: 2)
        script.put(11, epoch: 2, in: 2)
        #expect(try fetch(oldest: 10).from == 9)
        script.put(13, epoch: 2, in: 2)
        #expect(try fetch(oldest: 1).from == 11)
        try script.save(without: [2])
        #expect(try script.restoredKeys(until: .committed) == [11, 13])
    }
}

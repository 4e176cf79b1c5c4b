import KVBase
import KVInspection
import KVRequests
import KVShard
import KVSimulation
import Testing

@testable import KVBackup
@testable import KVRestore

/// Group 1 has shard 0 under epoch 1, and group 2 has shard 1 under epoch 4.
struct ConsistentCutTests {
    private static let writes = WriteSet(time: 0, revision: 0, secret: 0)
    private let script: LogScript

    init() throws { script = try LogScript(hasMoved: true) }

    /// Logs a stand-in for a lock; the cut only checks that the lock's index was read, so any entry will do.
    @discardableResult
    private func lock() -> Entry { script.put(11, epoch: 4, in: 2) }

    @discardableResult
    private func decide(_ round: UInt64, after lock: Entry, epoch: UInt64 = 1, in group: UInt32 = 1) -> Entry {
        let share = RoundCommand.Share(shard: ShardID(1), group: GroupID(2), index: lock.index, writes: Self.writes)
        return script.step(round, .decide([share]), 0, epoch: epoch, in: group)
    }

    @discardableResult
    private func finish(_ round: UInt64) -> Entry { script.step(round, .finish(Self.writes), 1, epoch: 4, in: 2) }

    @Test func `a decision waits for its locks in a group whose clock is ahead`() throws {
        script.leadsMs[2] = 11_000
        let locked = lock()
        let decision = decide(1, after: locked)
        try script.save()
        #expect(try script.cut(of: 1, at: .time(decision.time)) == decision.index - 1)
        #expect(try script.cut(of: 1, at: .time(locked.time)) == decision.index)
        let warnings = try BackupRestore(script.saved.environment, from: SavedBackup.path).check(
            SavedBackup.plan,
            until: .time(decision.time)
        )
        #expect(warnings.count == 1 && warnings[0].hasPrefix("group 1 is restored through index 10 instead of 11"))
    }

    @Test func `writes wait for their decision in a group whose clock is ahead`() throws {
        script.leadsMs[1] = 11_000
        let decision = decide(1, after: lock())
        let writes = finish(1)
        try script.save()
        #expect(try script.cut(of: 2, at: .time(writes.time)) == writes.index - 1)
        #expect(try script.cut(of: 2, at: .time(decision.time)) == writes.index)
    }

    @Test func `a decision is left out if its locks are not saved`() throws {
        try script.save()
        let decision = decide(1, after: lock())
        try script.save(without: [2])
        #expect(try script.cut(of: 1, at: .committed) == decision.index - 1)
    }

    @Test func `aborts and repeated steps of earlier rounds wait for nothing`() throws {
        decide(5, after: lock())
        for _ in 0..<2 { finish(5) }
        let abort = script.step(6, .finish(nil), 1, epoch: 4, in: 2)
        let repeated = decide(5, after: Entry(index: 99, term: 5, kind: .empty, time: 0, checksum: 0, payload: []))
        try script.save()
        #expect(try script.cut(of: 1, at: .committed) == repeated.index)
        #expect(try script.cut(of: 2, at: .committed) == abort.index)
    }

    @Test func `a decision that a frozen coordinator refused admits no writes`() throws {
        script.leadsMs[3] = 25_000
        let locked = lock()
        script.order(.freeze, 0, epoch: 2, in: 1)
        decide(1, after: locked)
        try script.adopt(0, epoch: 2, from: 1, in: 3)
        let decision = decide(1, after: locked, epoch: 2, in: 3)
        let writes = finish(1)
        lock()
        lock()
        try script.save()
        #expect(try script.cut(of: 2, at: .time(decision.time - 1)) == writes.index - 1)
        #expect(try script.cut(of: 2, at: .time(decision.time)) == writes.index + 1)
    }

    @Test func `a decision after a freeze that a locked coordinator ignored does not block the logs`() throws {
        let locked = lock()
        script.order(.freeze, 0, epoch: 2, in: 1)
        decide(1, after: locked)
        finish(1)
        script.order(.resume(since: Epoch(1)), 0, epoch: 3, in: 1)
        decide(2, after: lock(), epoch: 3)
        let last = finish(2)
        try script.save()
        #expect(try script.cut(of: 2, at: .committed) == last.index)
    }

    @Test func `an adoption waits for the freeze in a group whose clock is ahead`() throws {
        script.leadsMs[2] = 21_000
        let freeze = script.order(.freeze, 1, epoch: 5, in: 2)
        try script.adopt(1, epoch: 5, from: 2, in: 1)
        let write = script.put(11, epoch: 5, in: 1)
        try script.save()
        #expect(try script.restoredKeys(until: .time(write.time)) == [])
        #expect(try script.restoredKeys(until: .time(freeze.time)) == [11])
    }
}

import KVBase
import KVReplication
import KVRequests
import KVShard
import Testing

@testable import KVBackup

/// Group 1 has shard 0, and group 2 has shard 1; both logs start at index 1.
struct RoundCutTests {
    private static let writes = WriteSet(time: 0, revision: 0, secret: 0)

    private func step(_ round: UInt64, _ step: RoundCommand.Step, shard: UInt32, epoch: UInt64 = 1) -> [UInt8] {
        let batch = RoundCommand(RoundID(generation: 1, counter: round), step).batch(in: .ofCoordinator)
        var builder = EntryBuilder()
        builder.append(batch.items[0], of: batch, shard: ShardID(shard), epoch: Epoch(epoch))
        return builder.payload
    }

    private func decide(_ round: UInt64, lockedAt index: LogIndex, in group: UInt32 = 2, epoch: UInt64 = 1) -> [UInt8] {
        let share = RoundCommand.Share(shard: ShardID(1), group: GroupID(group), index: index, writes: Self.writes)
        return step(round, .decide([share]), shard: 0, epoch: epoch)
    }

    private func finish(_ round: UInt64) -> [UInt8] { step(round, .finish(Self.writes), shard: 1) }

    /// An entry that sets no bound by itself, such as a lock.
    private let other = SavedBackup.entry(1).payload

    private func cut(_ payloads: [[UInt8]]..., wanted: [LogIndex], closed: UInt64 = 0) throws -> [LogIndex?] {
        let logs = [1, 0].map { number in
            let tablet = BackupManifest.Tablet(
                shard: UInt32(number),
                epoch: 1,
                directory: "",
                appliedIndex: 0,
                revision: 0,
                loggedTimeMs: 0,
                chainedHash: "",
                files: []
            )
            let group = BackupManifest.Group(group: tablet.shard + 1, index: 0, term: 1, tablets: [tablet])
            let limit = LogIndex(payloads[number].count)
            return RoundCut.Log(group: group, start: group.earliestCut, wanted: wanted[number], limit: limit)
        }
        let cut = try RoundCut.find(in: logs, closed: RoundID(generation: 1, counter: closed)) { group, _, visit in
            _ = zip(LogIndex(1)..., payloads[Int(group) - 1]).allSatisfy {
                visit(Entry(index: $0, term: 1, kind: .commands, time: 0, checksum: 0, payload: $1))
            }
        }
        return [cut.lastEntries[1]?.index, cut.lastEntries[2]?.index]
    }

    @Test func `a log is extended to the locks of restored decisions, and ends before later writes`() throws {
        let (first, second) = ([decide(1, lockedAt: 1), decide(2, lockedAt: 3)], [other, finish(1), other, finish(2)])
        #expect(try cut(first, second, wanted: [2, 0]) == [2, 3])
        #expect(try cut(first, second, wanted: [0, 4]) == [0, 1])
        #expect(try cut(first, second, wanted: [1, 2]) == [1, 2])
    }

    @Test func `a decision is left out if its locks are missing, behind a move, or in another group`() throws {
        let first = [decide(1, lockedAt: 1), decide(2, lockedAt: 3)]
        #expect(try cut(first, [other, finish(1)], wanted: [2, 2]) == [1, 2])
        #expect(try cut(first, [other, SavedBackup.freeze(2).payload, other], wanted: [2, 0]) == [1, 1])
        #expect(try cut([decide(1, lockedAt: 1, in: 3)], [other], wanted: [1, 1]) == [0, 1])
    }

    @Test func `aborts and repeated steps of earlier rounds set no bound`() throws {
        let second = [finish(5), finish(5), step(6, .finish(nil), shard: 1)]
        #expect(try cut([decide(5, lockedAt: 9)], second, wanted: [1, 3], closed: 5) == [1, 3])
    }

    @Test func `a refused decision neither needs locks nor admits writes`() throws {
        let resolved = [step(1, .resolve(ShardID(1)), shard: 0), decide(1, lockedAt: 9)]
        #expect(try cut(resolved, [other], wanted: [2, 1]) == [2, 1])
        let rerouted = [decide(1, lockedAt: 1, epoch: 7), decide(1, lockedAt: 1)]
        #expect(try cut(rerouted, [other, finish(1)], wanted: [1, 2]) == [1, 1])
    }
}

import KVBase
import Testing

@testable import KVOperations

struct MovingShardsTests {
    private let second: UInt64 = 1_000_000_000

    private func verdicts(_ steps: [(epoch: UInt64, MovingShards.Progress, seconds: UInt64)]) -> [MovingShards.Verdict]
    {
        var moves = MovingShards(frozenNanosecondsMax: 5 * second)
        return steps.map { moves.judge(ShardID(3), Epoch($0.epoch), $0.1, now: $0.seconds * second) }
    }

    @Test func `each attempt at a move has thirty seconds to freeze the shard`() {
        let found = verdicts([(1, .notFrozen, 10), (1, .notFrozen, 40), (1, .notFrozen, 41), (2, .notFrozen, 42)])
        #expect(found == [.wait, .wait, .abortNotFrozen, .wait])
    }

    @Test func `the limit for a frozen shard counts from the freeze`() {
        let found = verdicts([(1, .notFrozen, 0), (1, .frozen, 29), (1, .frozen, 34), (1, .frozen, 35)])
        #expect(found == [.wait, .wait, .wait, .abortFrozenTooLong])
    }

    @Test func `a move that is ready finishes even if it is late`() {
        #expect(verdicts([(1, .frozen, 0), (1, .ready, 99)]) == [.wait, .finish])
    }

    @Test func `moves that run together have their own limits`() {
        var moves = MovingShards(frozenNanosecondsMax: 5 * second)
        let looks: [(shard: UInt32, seconds: UInt64)] = [(1, 0), (2, 3), (1, 6), (2, 6)]
        let found = looks.map { moves.judge(ShardID($0.shard), Epoch(2), .frozen, now: $0.seconds * second) }
        #expect(found == [.wait, .wait, .abortFrozenTooLong, .wait])
    }

    @Test func `settling waits three seconds at most for slow replicas`() {
        var moves = MovingShards(frozenNanosecondsMax: second)
        let looks: [(epoch: UInt64, seconds: UInt64)] = [(2, 10), (2, 13), (2, 14), (3, 15)]
        let found = looks.map {
            moves.maySettle(ShardID(0), Epoch($0.epoch), hasStragglers: true, now: $0.seconds * second)
        }
        #expect(found == [false, false, true, false])
    }

    @Test(arguments: [(7, 3, MovingShards.FlushStep.wait), (8, 1, .done), (7, 4, .done)])
    func `a freeze waits three seconds at most for earlier writes to be flushed`(
        unflushed: LogIndex,
        seconds: UInt64,
        step: MovingShards.FlushStep
    ) {
        var moves = MovingShards(frozenNanosecondsMax: second)
        #expect(moves.flushStep(ShardID(0), Epoch(1), applied: 7, firstUnflushed: 1, now: 0) == .begin)
        #expect(
            moves.flushStep(ShardID(0), Epoch(1), applied: 20, firstUnflushed: unflushed, now: seconds * second) == step
        )
    }
}

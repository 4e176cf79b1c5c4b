import KVBase
import KVShard
import Testing

@testable import KVOperations

@Suite struct `adding up the sizes of a cache` {
    private func report(_ generation: UInt64, _ bytes: [UInt32: UInt64]) -> SizeReport {
        SizeReport(generation: generation, sizes: bytes.map { ShardSize(ShardID($0), .general, ScopeSize(bytes: $1)) })
    }

    @Test func `a shard counts once if two leaders report it`() {
        var board = SizeBoard()
        _ = board.note(report(1, [0: 10, 1: 20]), from: NodeID(1), current: 1, at: 0)
        #expect(board.note(report(1, [1: 25]), from: NodeID(2), current: 1, at: 1).sizes[.general]?.bytes == 35)
    }

    @Test func `a late report from before a split does not count the upper half twice`() throws {
        var board = SizeBoard()
        let splits = try #require(ShardRanges(initialCount: 1, cuts: [8_192, 12_288])).splits
        for sizes: [UInt32: UInt64] in [[0: 40], [0: 20, 1: 10, 2: 10], [0: 40], [0: 20, 1: 20]] {
            let totals = board.note(report(1, sizes), from: NodeID(1), current: 1, splits: splits, at: 0)
            #expect(totals.sizes[.general]?.bytes == 40)
        }
    }

    @Test func `sizes count neither after five seconds nor under other rules`() {
        var board = SizeBoard()
        _ = board.note(report(1, [0: 10]), from: NodeID(1), current: 1, at: 0)
        #expect(
            board.note(report(1, [1: 5]), from: NodeID(2), current: 1, at: 5_000_000_000).sizes[.general]?.bytes == 5
        )
        #expect(board.note(report(1, [1: 5]), from: NodeID(2), current: 2, at: 5_000_000_001).sizes.isEmpty)
        #expect(!board.isFollowed(2, by: [NodeID(2)]) && board.isFollowed(1, by: [NodeID(1), NodeID(2)]))
    }
}

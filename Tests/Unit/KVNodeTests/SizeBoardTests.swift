import KVBase
import KVShard
import Testing

@testable import KVNode

@Suite struct `adding up the sizes of a cache` {
    private func report(_ generation: UInt64, _ bytes: [UInt32: UInt64]) -> SizeReport {
        SizeReport(generation: generation, sizes: bytes.map { ShardSize(ShardID($0), .general, ScopeSize(bytes: $1)) })
    }

    @Test func `a shard counts once if two leaders report it`() {
        var board = SizeBoard()
        _ = board.note(report(1, [0: 10, 1: 20]), from: NodeID(1), current: 1, at: 0)
        #expect(board.note(report(1, [1: 25]), from: NodeID(2), current: 1, at: 1).sizes[.general]?.bytes == 35)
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

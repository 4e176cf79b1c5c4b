import KVBase
import Testing

@testable import KVReplication

struct ExpirySweepTests {
    @Test func `the sweep stays in a shard while it finds many keys there`() {
        var sweep = ExpirySweep()
        let visited = [(16, false), (15, false), (16, true), (0, true)].map { found, isAtEnd in
            let index = sweep.beginRound(shardCount: 3)
            let keys = Array(repeating: Sweeper.Expired(key: [1], version: 1), count: found)
            sweep.endRound(
                in: ShardID(UInt32(index)),
                .init(sweeper: Sweeper(), keys: keys, isAtEnd: isAtEnd, records: [])
            )
            return index
        }
        #expect(visited == [1, 1, 2, 0])
    }
}

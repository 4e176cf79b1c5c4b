import KVBase
import Testing

@testable import KVReplication

struct ShardHandoverTests {
    private let shard = ShardID(4)

    @Test func `data is kept three seconds for a new owner that lags`() {
        var handover = ShardHandover()
        let times: [UInt64] = [1, 3_000_000_000, 3_000_000_001]
        #expect(times.map { handover.mayRelease(shard, newOwner: .awaited, at: $0) } == [false, false, true])
    }

    @Test func `data is never released while the new owner links it`() {
        var handover = ShardHandover()
        #expect([1, UInt64.max].map { handover.mayRelease(shard, newOwner: .underWay, at: $0) } == [false, false])
    }

    @Test func `the index to agree on moves only with an order`() {
        var handover = ShardHandover()
        #expect([7, 8].map { handover.lastOrder(about: shard, applied: $0) } == [7, 7])
        handover.beginEntry(orderAbout: shard)
        #expect([9, 10].map { handover.entryApplied(at: $0) } == [true, false])
        #expect(handover.lastOrder(about: shard, applied: 10) == 9)
    }
}

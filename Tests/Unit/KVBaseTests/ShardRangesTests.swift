import KVBase
import Testing

struct ShardRangesTests {
    @Test(arguments: [1, 3, 1_000], [[], [16_383, 1, 5_000, 4_999]])
    func `each slot is in the range of exactly one shard`(count: Int, cuts: [Int]) throws {
        let ranges = try #require(ShardRanges(initialCount: count, cuts: cuts))
        #expect(ranges.shards.map { ranges.slots(of: $0).count }.reduce(0, +) == Slot.count)
        let strays = (0..<Slot.count).filter {
            !ranges.slots(of: ranges.shard(of: Slot(rawValue: UInt16($0)))).contains($0)
        }
        #expect(strays == [])
    }

    @Test func `the lower half keeps its number, and the upper half takes the next one`() throws {
        let ranges = try #require(ShardRanges(initialCount: 2, cuts: [100, 200]))
        #expect(ranges.shards.map(ranges.markedSlots) == [0..<100, nil, 100..<200, 200..<8_192])
        #expect((0...4).map { ranges.origin(of: ShardID($0))?.shard.rawValue } == [nil, nil, 0, 2, nil])
        #expect([0, 2, 3, 9].map { ranges.isSplit(ShardID(0), since: $0) } == [true, true, false, false])
    }

    @Test func `a tablet matches only with the present slots of a known shard`() throws {
        let ranges = try #require(ShardRanges(initialCount: 2, cuts: [100]))
        #expect([nil, 0..<100, 0..<50].map { ranges.matches($0, of: ShardID(0)) } == [false, true, false])
        #expect(ranges.matches(nil, of: ShardID(1)) && !ranges.matches(50..<100, of: ShardID(3)))
    }

    @Test(arguments: [[-1], [0], [8_192], [16_384], [7, 7]])
    func `a cut must divide a shard`(cuts: [Int]) { #expect(ShardRanges(initialCount: 2, cuts: cuts) == nil) }

    @Test func `the number of shards is limited`() {
        #expect(ShardRanges(initialCount: 4_095, cuts: [1])?.count == 4_096)
        #expect(ShardRanges(initialCount: 4_095, cuts: [1, 2]) == nil && ShardRanges(initialCount: 0) == nil)
    }
}

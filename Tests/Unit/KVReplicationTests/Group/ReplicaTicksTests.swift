import Testing

@testable import KVReplication

struct ReplicaTicksTests {
    @Test func `ticks that the core took early are not taken again`() {
        var ticks = ReplicaTicks()
        #expect([2, 2, 3].map { ticks.catchUp(to: $0) } == [2, 0, 1])
        #expect([5, 5].map { ticks.take($0) } == [2, 5])
    }
}

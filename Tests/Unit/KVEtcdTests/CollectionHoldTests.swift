import KVBase
import KVEtcd
import Testing

@Suite struct CollectionHoldTests {
    private let nodes = [NodeID(1), NodeID(2)]

    /// Revision 9 is compacted, and only node 1 has released it.
    private func hold(afterSeconds seconds: UInt64) -> CollectionHold {
        var hold = CollectionHold()
        for second in 0...seconds { hold.note(compacted: 9, at: second * 1_000_000_000) }
        hold.finishAsking(nodes[0], released: 9)
        return hold
    }

    @Test func `deletion follows the slowest node, which gets one question at a time`() {
        var hold = hold(afterSeconds: 0)
        let asked = (nodes + nodes).filter { hold.startAsking($0) }
        #expect(asked == [nodes[1]])
        hold.finishAsking(nodes[1], released: 5)
        #expect(hold.limit(members: nodes, reachable: nodes) == 5)
    }

    @Test func `a silent node is awaited for 20 seconds`() {
        #expect([19, 20].map { hold(afterSeconds: $0).limit(members: nodes, reachable: [nodes[0]]) } == [0, 9])
    }

    @Test(arguments: [(2, 2, 0), (3, 2, 7), (0, 1, 7)] as [(UInt64, Int, Int64)])
    func `an urgent deletion awaits only connected nodes, for three seconds`(
        seconds: UInt64,
        connected: Int,
        limit: Int64
    ) {
        var hold = hold(afterSeconds: seconds)
        hold.hurry(below: 7)
        #expect(hold.limit(members: nodes, reachable: Array(nodes[..<connected])) == limit)
    }
}

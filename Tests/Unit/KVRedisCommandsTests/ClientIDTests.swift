import KVBase
import Testing

@testable import KVRedisCommands

@Suite struct ClientIDTests {
    private let now: UInt64 = 1_800_000_000_000

    @Test func `the ids of a node grow, also within a millisecond and over a restart`() {
        let source = ClientIDs()
        let ids = (0..<100).map { _ in source.next(at: NodeID(1), now: now) }
        #expect(zip(ids, ids.dropFirst()).allSatisfy { $0 < $1 })
        #expect(ClientIDs().next(at: NodeID(1), now: now + 10) > ids[99])
    }

    @Test func `members whose ids share their low bits hand out different ids`() {
        let members = [1, 2, 1_025, 1_023, 1 << 40 + 1, .max].map { NodeID($0) }
        let ids = members.map { node in
            let source = ClientIDs()
            source.follow(members: members.shuffled())
            let id = source.next(at: node, now: now)
            #expect(source.node(of: id) == node)
            return id
        }
        #expect(Set(ids).count == members.count)
    }

    @Test(arguments: [0, 1 << 39 - 1, 1 << 39, 1_800_000_000_000, 1 << 50] as [UInt64])
    func `an id is positive, and exact as a double`(time: UInt64) {
        #expect((1..<1 << 53).contains(ClientIDs().next(at: NodeID(1_023), now: time)))
    }
}

import KVBase
import KVRaft
import KVReplication
import KVSimulation
import Testing

struct ForgottenGroupTests {
    private let kept = GroupID(1)
    private let gone = GroupID(2)

    /// A log in which the second group voted, filled several segments and was then forgotten.
    private func makeNode(keepsSegments: Bool = true) throws -> LogNode {
        let node = LogNode(seed: 1)
        try node.start()
        if keepsSegments { node.append(1, 1...3) }
        for index: LogIndex in 1...100 {
            node.append(2, index...index, term: 7, state: HardState(term: 7, vote: ReplicaID(4), commit: index))
            node.run()
        }
        try #require(node.log?.segmentCount ?? 0 > 2)
        node.onHome { [gone] log in
            log.append(NodeLogWork(group: gone, entries: [entry(101, term: 7)]) {})
            log.forget(gone) {}
        }
        node.run()
        return node
    }

    @Test func `a restart does not find a forgotten group in old segments`() throws {
        let node = try makeNode()
        node.kill(.loseAll)
        try node.start()
        #expect(node.recovered?.groups.keys.sorted() == [kept])
        #expect(try node.entries(1).count == 3)
    }

    @Test func `a forgotten group pins no segment, even with a write in flight`() throws {
        let node = try makeNode(keepsSegments: false)
        #expect(node.log?.segmentCount == 1)
        #expect(node.log?.lastIndex(gone) == 0)
    }

    @Test func `a group that returns inherits no entry, term or vote`() throws {
        let node = try makeNode()
        node.append(2, 1...2, term: 3)
        node.run()
        node.kill(.loseAll)
        try node.start()
        #expect(node.recovered?.groups[gone]?.hardState == HardState(term: 3, vote: nil, commit: 0))
        #expect(try node.entries(2) == [entry(1, term: 3), entry(2, term: 3)])
    }
}
